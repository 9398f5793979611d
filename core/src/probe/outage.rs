//! When the detector takes a [census](super::census), and what it does with the result.

use alloc::boxed::Box;
use alloc::vec::Vec;

use super::Detector;
use super::census::{BRIEF_OUTAGE_PROBES, Census};
use crate::context::Cx;
use crate::context::timers::Timer;
use crate::member::{Slot, Status};
use crate::membership::Members;
use crate::membership::table::record::{Record, State};
use crate::reachability::Side;

impl Detector {
    /// Begins a census, because a silent member and its helpers suggest that this node is cut off.
    pub(super) fn begin_census(&mut self, members: &Members, cx: &mut Cx) {
        // A census would count the members behind a full link as silent, and add to their load.
        if cx.may_be_full(cx.site) {
            return;
        }
        // A census ends in suspicions of all silent members, which is safe only if suspicions are verified.
        let is_enabled = cx.batches && cx.params.lifeguard.suspicion;
        if is_enabled && self.census.is_none() && self.next_census <= cx.now {
            self.next_census = cx.now + cx.params.probe_interval * BRIEF_OUTAGE_PROBES;
            self.census = Some(Box::new(Census::begin(self.rng.next_u64(), members, cx)));
            cx.timers.set(Timer::Census, cx.now);
        }
    }

    /// Handles [`Timer::Census`]. Returns the members to suspect.
    pub(crate) fn advance_census(&mut self, members: &Members, cx: &mut Cx) -> Vec<Slot> {
        let Some(mut census) = self.census.take().filter(|_| cx.is_running()) else {
            return Vec::new();
        };
        let suspects = census.end_step(cx);
        if census.is_trusted(cx) {
            // The witnesses show that the failed probes were not this node's fault. Its score would
            // otherwise keep stretching every probe (Lifeguard, section IV.A).
            self.adjust_health(-i32::from(self.health()), cx);
        }
        if census.begin_step(members, cx) {
            self.census = Some(census);
        }
        suspects
    }

    /// Returns the member that has answered, if an ack belongs to the census.
    pub(super) fn on_census_ack(&mut self, seq: u32) -> Option<Slot> {
        let (slot, goes_on) = self.census.as_mut()?.on_ack(seq)?;
        if !goes_on {
            self.census = None;
        }
        Some(slot)
    }

    /// Records that a member has been reached, on any path.
    #[inline]
    pub(crate) fn on_reached(&mut self, slot: Slot) {
        self.census.take_if(|census| census.is_refuted_by(slot));
    }

    /// Returns `true` while a census goes on, or most members are suspects.
    pub(crate) fn may_be_in_minority(&self, members: &Members) -> bool {
        let table = members.table();
        self.census.is_some() || table.count(State::Suspect) > table.count(State::Alive)
    }

    /// Returns how much of the cluster this node seems to reach.
    pub(crate) fn side(&self, members: &Members, cx: &Cx) -> Side {
        if let Some(side) = self.census.as_ref().and_then(|census| census.side(cx)) {
            return side;
        }
        let table = members.table();
        let reached = table.count(State::Alive);
        // A member that died after its leave intent has left.
        let is_missing =
            |record: &Record| record.state() == State::Suspect || record.status() == Status::Failed;
        let may_be_missing = table.count(State::Suspect) + table.count(State::Dead);
        // Failed members that others have replaced are not missing. Counting them would make a
        // healthy cluster look like a minority after most of its hosts were exchanged.
        let missing = || {
            let all = table.iter().filter(|(_, record)| is_missing(record));
            all.count().min(may_be_missing - members.replaced())
        };
        if !cx.is_running() || reached > may_be_missing || reached > missing() {
            Side::Majority
        } else if reached > 1 {
            Side::Minority
        } else {
            Side::CutOff
        }
    }
}
