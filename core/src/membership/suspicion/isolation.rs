//! Tells the failure of one member from a fault of the network, by the other suspects.
//!
//! Only an *isolated* failure may end a suspicion early (compare Rapid, USENIX ATC 2018). At the other extreme, an
//! *outage* lets every suspect share the delay that some peers have shown.

use alloc::collections::BTreeMap;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::FEW_SUSPECTS;
use crate::context::Cx;
use crate::context::delay::MAX_SICK_MEMBERS;
use crate::member::Slot;
use crate::membership::Members;
use crate::membership::table::record::{Record, State};
use crate::time::Instant;
use crate::wire::message::RawName;

/// A failure is still isolated with one other suspect per this many members: a large cluster
/// always has some.
const MEMBERS_PER_UNRELATED_SUSPECT: usize = 200;

/// An outage has more suspects than one in this many members, and than [`MAX_SICK_MEMBERS`].
const MEMBERS_PER_SICK_MEMBER: usize = 8;

/// The members that keep being suspected, each with the time of the latest sign of that.
///
/// A member flaps for `flap_timeout` after it has refuted late, has returned from a failure alone
/// or first, or has declared itself ailing. Its next suspicion is no news about the network.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Flapping(BTreeMap<Slot, Instant>);

impl Flapping {
    fn contains(&self, slot: Slot, cx: &Cx) -> bool {
        let is_recent = |at: &Instant| cx.now.since(*at) < cx.params.flap_timeout;
        self.0.get(&slot).is_some_and(is_recent)
    }

    pub(crate) fn forget(&mut self, slot: Slot) {
        self.0.remove(&slot);
    }
}

impl Members {
    /// Forgets the members that have stopped flapping.
    pub(crate) fn reap_flapping(&mut self, cx: &Cx) {
        let mut flapping = self.flapping.0.clone();
        flapping.retain(|slot, _| self.may_flap(*slot, cx));
        self.flapping.0 = flapping;
    }

    /// Returns `true` if a suspect is one of so few that each can be verified by itself. Members that flap do not count
    /// against one that does not.
    pub(super) fn is_among_few(&self, slot: Slot, cx: &Cx) -> bool {
        self.table.count(State::Suspect) <= FEW_SUSPECTS
            || !self.has_more_steady_suspects(FEW_SUSPECTS) && !self.may_flap(slot, cx)
    }

    /// Returns `true` if more than `limit` suspects do not flap.
    fn has_more_steady_suspects(&self, limit: usize) -> bool {
        let excess = self.table.count(State::Suspect).saturating_sub(limit);
        let is_suspect = |record: &&Record| record.state() == State::Suspect;
        let flapping = self
            .flapping
            .0
            .keys()
            .filter_map(|slot| self.table.get(*slot));
        // The first two tests spare the pass over the flapping members in most cases.
        excess > self.flapping.0.len() || excess > 0 && excess > flapping.filter(is_suspect).count()
    }

    /// Notes that a suspect is about to be cleared by its refutation.
    pub(in crate::membership) fn on_refuted_suspicion(&mut self, slot: Slot, cx: &Cx) {
        // A healthy member refutes at once, so only a late refutation is a sign of flapping. After
        // an outage, thousands refute late through no fault of their own.
        if self.has_lasted(slot, cx) && !self.has_more_steady_suspects(FEW_SUSPECTS) {
            self.flapping.0.insert(slot, cx.now);
        }
    }

    /// Handles a failed member that is alive again.
    pub(crate) fn on_return(&mut self, slot: Slot, has_restarted: bool, cx: &mut Cx) {
        // Many members that return together mark the end of a partition, whose backlog may fill the
        // link. Ailing members fail and return for reasons of their own.
        if !self.is_ailing(slot, cx) {
            cx.on_return(slot, self.table.live());
            if cx.partition.smaller_side()
                > MAX_SICK_MEMBERS.max(self.table.live() / MEMBERS_PER_SICK_MEMBER)
            {
                cx.on_reunion();
            }
        }
        // A member that returns alone, and has not restarted, was running while it was marked as
        // failed. That is likely to happen again.
        if !has_restarted && !cx.partition.has_reunited(cx.params.probe_interval, cx) {
            self.flapping.0.insert(slot, cx.now);
        }
    }

    /// Handles a member's declaration that it is ailing. It is likely to flap.
    pub(crate) fn on_ailing(&mut self, name: RawName<'_>, delay: Duration, cx: &mut Cx) {
        if let Some(slot) = self.table.find(name)
            && let Some(record) = self.table.get(slot)
        {
            cx.on_declaration(record.profile.addr, delay);
            self.flapping.0.insert(slot, cx.now);
        }
    }

    /// Returns `true` if a suspicion is too old to have a prompt refutation in flight.
    fn has_lasted(&self, slot: Slot, cx: &Cx) -> bool {
        self.table.age(slot, cx.now) >= cx.params.probe_timeout
    }

    /// Begins or extends an outage, if the suspects point to the network.
    pub(in crate::membership) fn check_for_outage(&self, cx: &mut Cx) {
        let sick = MAX_SICK_MEMBERS.max(self.table.live() / MEMBERS_PER_SICK_MEMBER);
        // A full link shows in late acks long before an eighth of the members are suspects. Distant members show the same
        // without any harm, and must not delay an isolated failure.
        let may_share_link = || self.has_more_steady_suspects(1) && cx.has_sign_of_full_link();
        // Members that flap do not count as suspects, or a few sick ones would delay every detection.
        if self.has_more_steady_suspects(sick) || may_share_link() {
            cx.on_outage();
        }
    }

    fn is_ailing(&self, slot: Slot, cx: &Cx) -> bool {
        let record = self.table.get(slot);
        record.is_some_and(|record| cx.is_ailing(record.profile.addr))
    }

    fn may_flap(&self, slot: Slot, cx: &Cx) -> bool {
        self.flapping.contains(slot, cx) || self.is_ailing(slot, cx)
    }

    /// Returns `true` if a suspect is the only member in trouble, so that it may fail early.
    ///
    /// Other suspects point to the network, such as a firewall that refuses connections for a whole
    /// zone.
    pub(super) fn is_isolated(&self, slot: Slot, cx: &Cx) -> bool {
        let tolerated = self.table.live() / MEMBERS_PER_UNRELATED_SUSPECT;
        let is_steady = !self.may_flap(slot, cx);
        // A new suspect may be about to refute. One that has outlasted the minimum timeout shows a
        // fault that is old enough to justify a failure anyway. One that flaps is often a suspect,
        // and would keep delaying the failures of steady members.
        let is_related = |&(other, record): &(Slot, &Record)| {
            record.state() == State::Suspect
                && other != slot
                && self.has_lasted(other, cx)
                && self.table.age(other, cx.now) < self.shortest_suspicion(cx)
                && !(is_steady && self.may_flap(other, cx))
        };
        // The count saves the pass over the table in most cases.
        self.is_among_few(slot, cx)
            && (self.table.count(State::Suspect) <= tolerated + 1
                || self
                    .table
                    .iter()
                    .filter(is_related)
                    .nth(tolerated)
                    .is_none())
    }
}
