//! Judging what others say of members: announcements, suspicion, death (wire-protocol reference,
//! sections 6.2 to 6.6).

use core::net::SocketAddr;

use super::suspicion::accuser::Accuser;
use super::table::record::{Record, State};
use super::{Change, Members, Transition};
use crate::context::Cx;
use crate::event::{Cause, Event, Exclusion};
use crate::member::{Name, Slot, Status, Versions};
use crate::message::{Accusation, Alive};
use crate::tags::META_LIMIT;

/// An announcement that is this far ahead of what is known is not believed. Incarnations grow by one
/// per refutation or change of tags; one that leaps is damaged or forged, and believing it would leave
/// its subject no number to refute with.
const MAX_LEAP: u32 = 1 << 24;

/// The furthest that an accusation may be ahead: far less, so that the refutation, which is ahead of
/// it, is believed by those who have not heard what it refutes.
const MAX_ACCUSED_LEAP: u32 = MAX_LEAP / 2;

/// Whom an announcement is about, and whether it says anything.
pub(crate) enum Novelty {
    /// What is known already: by far the most frequent case.
    Stale,
    /// A member that is known.
    Member(Slot),
    /// Nobody of that name is known.
    Newcomer,
}

impl Members {
    // Always inlined, like the decoding: most announcements are read and forgotten in registers.
    #[inline(always)]
    pub(crate) fn classify(&self, alive: &Alive<'_>, cx: &Cx) -> Novelty {
        let Some(slot) = self.table.find(alive.name) else {
            return Novelty::Newcomer;
        };
        let old_news = self.table.get(slot).is_none_or(|record| {
            alive.incarnation <= record.incarnation
                && slot != cx.me
                && record.profile.addr == alive.addr
        });
        match old_news {
            true => Novelty::Stale,
            false => Novelty::Member(slot),
        }
    }

    /// A member, or somebody in its name, announces something else than what is known.
    pub(crate) fn on_alive(&mut self, slot: Slot, alive: &Alive<'_>, cx: &mut Cx) -> Change {
        let Some(record) = self.table.get(slot) else {
            return Change::None;
        };
        let moved = !same_endpoint(record.profile.addr, alive.addr);
        if slot == cx.me {
            return self.on_alive_about_self(alive, moved, cx);
        }
        let known = record.incarnation;
        if !moved && alive.incarnation <= known {
            return Change::None;
        }
        if !self.is_plausible(alive, known, cx) {
            return Change::None;
        }
        if moved && !self.may_move(slot, cx) {
            // It has refuted elsewhere what is suspected here. So would the old self, if it were there.
            if alive.incarnation > known {
                self.hasten_suspicion(slot, cx);
            }
            self.table.claim(slot);
            let claimant = alive.addr;
            return Change::Claimed { slot, claimant };
        }
        // Whoever comes back elsewhere, too, is heard once it knows what it has to refute: else what is
        // still about of its old self would declare the new one dead.
        if alive.incarnation <= known {
            return Change::None;
        }
        let Some(record) = self.table.get(slot) else {
            return Change::None;
        };
        let before = record.state();
        let flapping = before == State::Dead && !record.gone_for(cx.params.flap_timeout, cx.now);
        cx.counters.flaps += u64::from(flapping);
        let updated = moved || record.profile.meta() != alive.meta;
        let same_form =
            record.profile.addr == alive.addr && record.profile.versions == alive.versions;
        if updated || !same_form {
            let name = record.profile.name.clone();
            let profile = self.intern(&name, alive);
            self.table.set_profile(slot, profile);
        }
        let incarnation = alive.incarnation;
        self.transition(slot, Transition::Alive { incarnation }, cx);
        Change::Alive {
            slot,
            before: Some(before),
            updated,
        }
    }

    /// The name of a newcomer, if it can be a member here; if not, that is counted.
    pub(crate) fn admissible(&mut self, alive: &Alive<'_>, cx: &mut Cx) -> Option<Name> {
        match Name::try_from(alive.name) {
            Ok(name) => self.is_plausible(alive, 0, cx).then_some(name),
            Err(invalid) => {
                self.exclude(alive, Exclusion::Name(invalid), cx);
                None
            }
        }
    }

    /// Takes in a newcomer that is admissible; there has to be room.
    pub(crate) fn add(&mut self, name: &Name, alive: &Alive<'_>, cx: &mut Cx) -> Change {
        let profile = self.intern(name, alive);
        let record = Record::new(profile, alive.incarnation, State::Alive, cx.now);
        let slot = self.table.insert(record);
        // It may have been heard before the member itself that it leaves.
        if let Some(intent) = self.intents.take(name) {
            self.transition(slot, Transition::Intent(intent), cx);
        }
        Change::Alive {
            slot,
            before: None,
            updated: true,
        }
    }

    /// Somebody repeats what this node said, or something else under its name.
    fn on_alive_about_self(&mut self, alive: &Alive<'_>, moved: bool, cx: &mut Cx) -> Change {
        let Some(record) = self.table.get(cx.me).filter(|_| cx.is_running()) else {
            return Change::None;
        };
        if moved {
            // Whatever its incarnation: the rival may have changed less often.
            let (slot, claimant) = (cx.me, alive.addr);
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
        // From an earlier run of this node, most likely.
        self.refute(alive.incarnation, None, cx)
    }

    /// Announces this node anew, above the incarnation at which it was spoken of.
    fn refute(&mut self, said: u32, accuser: Option<Name>, cx: &mut Cx) -> Change {
        let known = self.table.get(cx.me).map_or(0, |own| own.incarnation);
        let incarnation = known.max(said).saturating_add(1);
        self.transition(cx.me, Transition::Alive { incarnation }, cx);
        Change::RefutedHere { accuser }
    }

    /// Whether an announcement can be true; if not, counts it.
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

    /// A name may move to another address if its holder is gone, and has been for long enough if it
    /// did not say so.
    fn may_move(&self, slot: Slot, cx: &Cx) -> bool {
        let Some(record) = self.table.get(slot) else {
            return false;
        };
        match record.status() {
            Status::Alive | Status::Leaving => false,
            Status::Failed => record.gone_for(cx.params.dead_reclaim, cx.now),
            Status::Left => true,
        }
    }

    /// Somebody suspects a member.
    pub(crate) fn on_suspect(&mut self, suspect: &Accusation<'_>, cx: &mut Cx) -> Change {
        let Some((slot, state, known)) = self.accused(suspect, cx) else {
            return Change::None;
        };
        if slot == cx.me {
            return self.on_accused(suspect, cx);
        }
        if !state.is_live() {
            return Change::None;
        }
        let same = state == State::Suspect && suspect.incarnation == known;
        let record = self.table.get(slot);
        // By far the most frequent end: another copy of what everybody knows by now.
        if same && record.is_some_and(Record::is_confirmed) {
            return Change::None;
        }
        // The refutation that raised the incarnation came from another address: so it is not the member
        // that is suspected here who is accused anew, and that one has no more time for it.
        let claimed = record.is_some_and(Record::is_claimed);
        if claimed && state == State::Suspect && !same {
            return Change::None;
        }
        let Some(by) = self.unknown_names.accuser(suspect.from, &self.table) else {
            cx.counters.dropped_unknown_member += 1;
            return Change::None;
        };
        match same {
            true => self.confirm(slot, by, cx),
            false => self.suspect(slot, suspect.incarnation, by, cx),
        }
    }

    /// The member that is accused, its state and its incarnation; `None` for one that is not
    /// known, and for what was refuted already or cannot be.
    fn accused(&self, accusation: &Accusation<'_>, cx: &mut Cx) -> Option<(Slot, State, u32)> {
        let Some(slot) = self.table.find(accusation.name) else {
            cx.counters.dropped_unknown_member += 1;
            return None;
        };
        let record = self.table.get(slot)?;
        let (state, known) = (record.state(), record.incarnation);
        let current = accusation.incarnation >= known
            && !leaps(accusation.incarnation, known, MAX_ACCUSED_LEAP, cx);
        current.then_some((slot, state, known))
    }

    /// This node's own probe of a member has failed.
    pub(crate) fn on_failed_probe(&mut self, silent: Silent, cx: &mut Cx) -> Change {
        let Silent { slot, refused } = silent;
        let Some(record) = self.table.get(slot) else {
            return Change::None;
        };
        let (incarnation, by) = (record.incarnation, Accuser::member(cx.me));
        let change = match record.state() {
            State::Alive => self.suspect(slot, incarnation, by, cx),
            State::Suspect => self.confirm(slot, by, cx),
            State::Dead | State::Left => return Change::None,
        };
        if refused
            && self.report_dead(slot, cx)
            && let Some(suspicion) = self.suspicions.get(slot).cloned()
        {
            return self.fail(slot, &suspicion, cx);
        }
        change
    }

    /// Begins to suspect a live member.
    fn suspect(&mut self, slot: Slot, incarnation: u32, by: Accuser, cx: &mut Cx) -> Change {
        self.transition(slot, Transition::Suspect { incarnation, by }, cx);
        Change::Suspected { slot, by }
    }

    /// Another member suspects it, too: the more, the sooner it is believed.
    fn confirm(&mut self, slot: Slot, by: Accuser, cx: &mut Cx) -> Change {
        let changed = self.suspicions.confirm(slot, by, &cx.params, cx.now);
        let Some(last) = changed else {
            return Change::None;
        };
        if last {
            self.table.set_confirmed(slot, true);
        }
        self.watch_suspicions(cx);
        Change::Confirmed { slot, by }
    }

    /// A peer holds a member for dead: it has had its time to refute there, so that what it gets here in
    /// all is the shortest, enough to hear of it and answer.
    pub(crate) fn on_reported_dead(&mut self, dead: &Accusation<'_>, cx: &mut Cx) -> Change {
        let change = self.on_suspect(dead, cx);
        let slot = self.table.find(dead.name);
        let meant = |slot: &Slot| {
            let record = self.table.get(*slot);
            record.is_some_and(|record| record.incarnation == dead.incarnation)
        };
        if let Some(slot) = slot.filter(meant) {
            self.hasten_suspicion(slot, cx);
        }
        change
    }

    /// Leaves a member the shortest time to refute since it is suspected, if it is.
    fn hasten_suspicion(&mut self, slot: Slot, cx: &mut Cx) {
        let record = self.table.get(slot);
        if record.is_some_and(|record| record.state() == State::Suspect && !record.is_confirmed()) {
            self.suspicions
                .update(slot, |it| it.hasten(&cx.params, cx.now));
            self.table.set_confirmed(slot, true);
            self.watch_suspicions(cx);
        }
    }

    /// Handles a dead message. In the member's own name it is a departure. Otherwise it makes a
    /// live member a suspect, unless this node has already verified the failure.
    pub(crate) fn on_dead(&mut self, dead: &Accusation<'_>, cx: &mut Cx) -> Change {
        let Some((slot, state, known)) = self.accused(dead, cx) else {
            return Change::None;
        };
        if slot == cx.me {
            return self.on_accused(dead, cx);
        }
        let left = dead.from == dead.name;
        let changed = match state {
            State::Alive | State::Suspect => true,
            State::Dead => left || dead.incarnation > known,
            State::Left => dead.incarnation > known,
        };
        if !changed {
            return Change::None;
        }
        if state.is_live() && !left && cx.params.lifeguard.suspicion {
            let change = self.on_reported_dead(dead, cx);
            if !self.report_dead(slot, cx) {
                return change;
            }
        }
        let by = self.unknown_names.accuser(dead.from, &self.table);
        let name = by.and_then(|by| self.name_of(by));
        let (Some(by), Some(name)) = (by, name) else {
            cx.counters.dropped_unknown_member += 1;
            return Change::None;
        };
        let (state, cause) = match left {
            true => (State::Left, Cause::Departed),
            false => (State::Dead, Cause::Declared { by: name.clone() }),
        };
        self.mark_departed(slot, state, dead.incarnation, by, cause, cx)
    }

    pub(super) fn mark_departed(
        &mut self,
        slot: Slot,
        state: State,
        incarnation: u32,
        by: Accuser,
        cause: Cause,
        cx: &mut Cx,
    ) -> Change {
        let Some(record) = self.table.get(slot) else {
            return Change::None;
        };
        let before = record.status();
        self.transition(slot, Transition::Gone { state, incarnation }, cx);
        Change::Gone {
            slot,
            by,
            before,
            cause,
        }
    }

    /// Somebody says that this node has failed, or left.
    fn on_accused(&mut self, accusation: &Accusation<'_>, cx: &mut Cx) -> Change {
        if !cx.is_running() {
            return Change::None;
        }
        let accuser = Name::try_from(accusation.from).ok();
        self.refute(accusation.incarnation, accuser, cx)
    }

    /// Tells the application that a member is suspected.
    pub(crate) fn report_suspect(&self, slot: Slot, by: Accuser, cx: &mut Cx) {
        if let (Some(by), Some(record)) = (self.name_of(by), self.table.get(slot)) {
            let (by, member) = (by.clone(), record.to_member(cx.params.wires));
            cx.event(Event::Suspected { member, by });
        }
    }
}

/// True, and counted, if `incarnation` is ahead of what is known by more than can be.
fn leaps(incarnation: u32, known: u32, most: u32, cx: &mut Cx) -> bool {
    let leaps = incarnation > known.saturating_add(most);
    cx.counters.dropped_implausible += u64::from(leaps);
    leaps
}

/// The same endpoint, in whichever form the address was written.
pub(crate) fn same_endpoint(a: SocketAddr, b: SocketAddr) -> bool {
    a == b || (a.port() == b.port() && a.ip().to_canonical() == b.ip().to_canonical())
}

/// A member of whom nothing was heard while it was probed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Silent {
    pub(crate) slot: Slot,
    /// Its machine says that there is no such process.
    pub(crate) refused: bool,
}
