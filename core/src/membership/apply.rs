//! Applies announcements (wire-protocol reference, section 6.2).

use alloc::sync::Arc;
use core::net::SocketAddr;

use super::table::record::{Record, State};
use super::{Change, Members, Transition};
use crate::context::{Cx, Phase};
use crate::event::{Cause, Exclusion};
use crate::member::{Name, Profile, Slot, Status, Versions};
use crate::tags::META_LIMIT;
use crate::wire::message::Alive;
use crate::wire::run_id;

/// The largest plausible step of an incarnation. Incarnations grow by one, so a larger step is
/// corrupt or forged, and could leave the member no number to refute with.
const MAX_LEAP: u32 = 1 << 24;

/// The same limit for accusations. It is lower, so that the refutation is plausible to nodes that
/// missed the accusation.
pub(super) const MAX_ACCUSED_LEAP: u32 = MAX_LEAP / 2;

/// What an announcement adds to the local view.
pub(crate) enum Novelty {
    /// Nothing. This is by far the most frequent case.
    Stale,
    /// An update of a known member.
    Member(Slot),
    /// An unknown member.
    Newcomer,
}

impl Members {
    // Inlined with the decoder, so that stale announcements stay in registers.
    #[inline(always)]
    pub(crate) fn classify(&self, slot: Option<Slot>, alive: &Alive<'_>, cx: &Cx) -> Novelty {
        let Some(slot) = slot else {
            return Novelty::Newcomer;
        };
        let is_stale = self.table.get(slot).is_none_or(|record| {
            alive.incarnation <= record.incarnation
                && slot != cx.me
                && record.profile.addr == alive.addr
        });
        match is_stale {
            true => Novelty::Stale,
            false => Novelty::Member(slot),
        }
    }

    /// Applies an announcement that differs from a known member's record.
    pub(crate) fn on_alive(&mut self, slot: Slot, alive: &Alive<'_>, cx: &mut Cx) -> Change {
        let Some(record) = self.table.get(slot) else {
            return Change::None;
        };
        let moved = !same_endpoint(record.profile.addr, alive.addr);
        let known = record.incarnation;
        if slot == cx.me {
            let phase = cx.phase;
            return match phase {
                Phase::Running => self.on_alive_about_self(alive, moved, cx),
                Phase::Leaving if !moved && self.is_plausible(alive, known, cx) => {
                    self.outbid_earlier_run(alive.incarnation, cx)
                }
                Phase::Leaving | Phase::Stopped => Change::None,
            };
        }
        if !moved && alive.incarnation <= known {
            return Change::None;
        }
        if !self.is_plausible(alive, known, cx) {
            return Change::None;
        }
        if moved && !self.may_move(slot, cx) {
            // A refutation from another address suggests a move: the old process would refute too.
            if alive.incarnation > known {
                self.suspect_former_address(slot, cx);
            }
            self.table.claim(slot);
            let claimant = alive.addr;
            return Change::Claimed { slot, claimant };
        }
        // A moved member must announce a higher incarnation, or pending accusations of its old
        // process would mark it as dead.
        if alive.incarnation <= known {
            return Change::None;
        }
        let Some(record) = self.table.get(slot) else {
            return Change::None;
        };
        let before = record.state();
        let updated = moved || record.profile.meta() != alive.meta;
        let runs = || run_id(record.profile.meta()).zip(run_id(alive.meta));
        let cause = match updated && runs().is_some_and(|(old, new)| old != new) {
            true => Cause::Restarted,
            false => Cause::Announced,
        };
        let same_form =
            record.profile.addr == alive.addr && record.profile.versions == alive.versions;
        if updated || !same_form {
            let name = record.profile.name.clone();
            let profile = self.intern(&name, alive);
            self.table.set_profile(slot, profile);
        }
        self.mark_alive(slot, before, alive.incarnation, cx);
        Change::Alive {
            slot,
            before: Some(before),
            updated,
            cause,
        }
    }

    /// Applies an announcement that has a member's known profile and a higher incarnation.
    pub(crate) fn on_refutation(&mut self, slot: Slot, incarnation: u32, cx: &mut Cx) -> Change {
        let Some(record) = self.table.get(slot) else {
            return Change::None;
        };
        if leaps(incarnation, record.incarnation, MAX_LEAP - 1, cx) {
            return Change::None;
        }
        if slot == cx.me {
            return match cx.phase {
                Phase::Running => self.refute(State::Alive, incarnation, None, cx),
                Phase::Leaving => self.outbid_earlier_run(incarnation, cx),
                Phase::Stopped => Change::None,
            };
        }
        let before = record.state();
        self.mark_alive(slot, before, incarnation, cx);
        Change::Alive {
            slot,
            before: Some(before),
            updated: false,
            cause: Cause::Announced,
        }
    }

    fn mark_alive(&mut self, slot: Slot, before: State, incarnation: u32, cx: &mut Cx) {
        let flapping =
            before == State::Dead && self.table.age(slot, cx.now) < cx.params.flap_timeout;
        cx.counters.flaps += u64::from(flapping);
        self.transition(slot, Transition::Alive { incarnation }, cx);
    }

    /// Validates a newcomer and returns its name. A rejection is counted.
    pub(super) fn admissible(&mut self, alive: &Alive<'_>, cx: &mut Cx) -> Option<Name> {
        match Name::try_from(alive.name) {
            Ok(name) => self.is_plausible(alive, 0, cx).then_some(name),
            Err(invalid) => {
                self.exclude(alive, Exclusion::Name(invalid), cx);
                None
            }
        }
    }

    /// Adds a valid newcomer. The table must not be full.
    pub(crate) fn add(&mut self, name: &Name, alive: &Alive<'_>, cx: &mut Cx) -> Change {
        let profile = self.intern(name, alive);
        let record = Record::new(profile, alive.incarnation, State::Alive);
        let slot = self.table.insert(record);
        self.count_replacement(None, Some(State::Alive));
        // The member's intent may have arrived before its announcement.
        if let Some(intent) = self.intents.take(name) {
            self.transition(slot, Transition::Intent(intent), cx);
        }
        Change::Alive {
            slot,
            before: None,
            updated: true,
            cause: Cause::Announced,
        }
    }

    /// Adds a live member at incarnation 1, without gossip or an event. Returns `false` if it is known or the table
    /// is full.
    pub(crate) fn insert_alive(&mut self, profile: Profile, cx: &Cx) -> bool {
        let has_room = self.table.len() < cx.params.max_members as usize;
        if !has_room || self.named((&profile.name).into()).is_some() {
            return false;
        }
        // Clones share the index of names, so it can be half empty, which shortens their lookups.
        self.reserve(self.table.len());
        self.insert(Record::new(Arc::new(profile), 1, State::Alive));
        true
    }

    /// Handles an announcement with the name of this node, which is running.
    fn on_alive_about_self(&mut self, alive: &Alive<'_>, moved: bool, cx: &mut Cx) -> Change {
        let Some(record) = self.table.get(cx.me) else {
            return Change::None;
        };
        if moved {
            // A conflict does not depend on the incarnation, which may be lower at the claimant.
            let slot = cx.me;
            let claimant = alive.addr;
            return Change::Claimed { slot, claimant };
        }
        let known = record.incarnation;
        if alive.incarnation < known {
            return Change::None;
        }
        let own = alive.incarnation == known
            && record.profile.meta() == alive.meta
            && record.profile.versions == alive.versions;
        if own || !self.is_plausible(alive, known, cx) {
            return Change::None;
        }
        // The announcement is most likely from an earlier run of this node.
        self.refute(State::Alive, alive.incarnation, None, cx)
    }

    /// Returns `true` if a probe should test whether a member whose name is claimed is still at its address. One
    /// that was a suspect before the claim has been probed already.
    pub(crate) fn is_holder_untested(&self, slot: Slot, cx: &Cx) -> bool {
        let is_live = self.get(slot).is_some_and(|it| it.state().is_live());
        is_live && self.table.age(slot, cx.now).is_zero()
    }

    /// Notes that a member has answered a probe at its address, so it has not moved.
    #[inline]
    pub(crate) fn on_probe_answered(&mut self, slot: Slot) {
        self.table.dismiss_claim(slot);
    }

    /// Announces this node with an incarnation above that of an update that lists it as `claimed`.
    pub(super) fn refute(
        &mut self,
        claimed: State,
        incarnation: u32,
        accuser: Option<Name>,
        cx: &mut Cx,
    ) -> Change {
        let known = self.table.get(cx.me).map_or(0, |own| own.incarnation);
        let incarnation = known.max(incarnation).saturating_add(1);
        self.transition(cx.me, Transition::Alive { incarnation }, cx);
        Change::RefutedHere { claimed, accuser }
    }

    /// Returns `true` if an announcement is plausible, and counts it otherwise.
    pub(super) fn is_plausible(&mut self, alive: &Alive<'_>, known: u32, cx: &mut Cx) -> bool {
        let versions_ok = |min: u8, max: u8| min != 0 && min <= max;
        let Versions {
            protocol_min,
            protocol_max,
            ..
        } = alive.versions;
        let valid = versions_ok(protocol_min, protocol_max)
            && alive.meta.len() <= META_LIMIT
            && alive.incarnation > 0
            && alive.addr.port() != 0
            && !alive.addr.ip().is_unspecified();
        if !valid {
            cx.counters.dropped_invalid_member += 1;
        } else if !self.understands(alive, cx) {
            self.exclude(alive, Exclusion::Versions(alive.versions), cx);
            return false;
        }
        valid && !leaps(alive.incarnation, known, MAX_LEAP - 1, cx)
    }

    /// Returns `true` if a name may move to another address: its holder has left, or has been dead
    /// for long enough.
    fn may_move(&self, slot: Slot, cx: &Cx) -> bool {
        let Some(record) = self.table.get(slot) else {
            return false;
        };
        match record.status() {
            Status::Alive | Status::Leaving => false,
            Status::Failed => self.table.gone_for(slot, cx.params.dead_reclaim, cx.now),
            Status::Left => true,
        }
    }
}

/// Returns `true`, and counts it, if `incarnation` is more than `most` ahead of `known`.
pub(super) fn leaps(incarnation: u32, known: u32, most: u32, cx: &mut Cx) -> bool {
    let leaps = incarnation > known.saturating_add(most);
    cx.counters.dropped_implausible += u64::from(leaps);
    leaps
}

/// Compares two addresses, treating IPv4-mapped addresses as IPv4.
pub(crate) fn same_endpoint(a: SocketAddr, b: SocketAddr) -> bool {
    a == b || (a.port() == b.port() && a.ip().to_canonical() == b.ip().to_canonical())
}
