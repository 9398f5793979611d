//! Members whose probe the network may have failed, and that get longer to answer before they are suspected.
//!
//! All nodes would otherwise suspect the members behind a link that was down for a second, and those suspicions would fill the
//! link when it returns. The prober keeps pinging such a member, and goes on with its other probes.

use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Detector, Probe};
use crate::context::Cx;
use crate::context::budget::Site;
use crate::context::timers::Timer;
use crate::member::Slot;
use crate::membership::Members;
use crate::membership::accusations::Silent;
use crate::membership::suspicion::are_few;
use crate::membership::table::record::State;
use crate::time::Instant;

/// The pings that are spread over the wait.
const PINGS: u32 = 4;

/// How many times longer the wait is if the network may be at fault. It then outlasts a brief fault and the queue that this leaves.
const SLOWDOWN_IF_IN_DOUBT: u32 = 3;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Overdue {
    slot: Slot,
    /// Its incarnation at the failed probe. A later one shows that it has run since.
    incarnation: u32,
    /// The number of the failed probe, so that a late ack to that counts as well.
    seq: u32,
    /// The time between two of its pings.
    spacing: Duration,
    pings: u32,
    next: Instant,
}

/// Returns `true` if the network may have failed the probe of a member in `site`.
pub(super) fn may_be_network(probe: &Probe, site: Site, cx: &Cx) -> bool {
    let silent_helpers = probe.nacks_expected - probe.nacks;
    // On one network, a single helper may be sick for a reason of its own. Across a link it may be the only one on the far side.
    let lacks_witnesses = silent_helpers > i32::from(!cx.may_cross_link(site));
    // A suspicion and its refutation have to reach every node. Where a full link has lost the pings, they would keep it
    // full and cause the next one. Plain SWIM keeps its pace.
    let is_link_full = cx.params.lifeguard.probe && cx.is_congested(site);
    cx.tree && (lacks_witnesses || is_link_full) || cx.has_just_returned(probe.slot)
}

impl Detector {
    /// Returns the part of a wait before a suspicion that counts towards its timeout.
    pub(super) fn credit_for(&self, wait: Duration, members: &Members) -> Duration {
        // A node in poor health may be the one that is cut off. With many suspects all nodes are, so health says nothing.
        let has_many_suspects = !are_few(members.table().count(State::Suspect));
        match self.health() == 0 || has_many_suspects {
            true => wait,
            false => Duration::ZERO,
        }
    }

    /// Keeps pinging a member whose probe has failed.
    pub(super) fn await_late_ack(&mut self, probe: &Probe, members: &Members, cx: &mut Cx) {
        let wait = members.overdue_time(cx) * SLOWDOWN_IF_IN_DOUBT;
        self.overdue.push(Overdue {
            slot: probe.slot,
            incarnation: probe.incarnation,
            seq: probe.seq,
            spacing: wait.saturating_sub(probe.time_of_repeats(members, cx)) / PINGS,
            pings: 0,
            next: cx.now,
        });
        self.watch_overdue(cx);
    }

    /// Handles an ack. Returns `false` if it is from no overdue member.
    pub(super) fn on_late_ack(&mut self, seq: u32, cx: &mut Cx) -> bool {
        let Some(index) = self.overdue.iter().position(|it| it.seq == seq) else {
            return false;
        };
        self.overdue.remove(index);
        self.watch_overdue(cx);
        cx.counters.probes_answered_late += 1;
        true
    }

    /// Pings the overdue members that are due, until one has used up its time. Returns that member, or
    /// `None` when no more are due.
    pub(crate) fn expire_overdue(&mut self, members: &Members, cx: &mut Cx) -> Option<Silent> {
        while let Some(index) = self.overdue.iter().position(|it| it.next <= cx.now) {
            let mut overdue = self.overdue.remove(index);
            let Some(record) = members.get(overdue.slot) else {
                continue;
            };
            if !record.state().is_live() || record.incarnation != overdue.incarnation {
                continue;
            }
            let site = Site::at(record.profile.position);
            if overdue.pings >= PINGS {
                // The fault is not brief, and the updates about it need the budget to get past the silent members.
                if !cx.has_seen_trouble() && !cx.is_silent(site) {
                    cx.on_queue_drained(site);
                }
                if site != cx.site {
                    self.begin_census(members, cx);
                }
                return Some(Silent {
                    slot: overdue.slot,
                    refused: false,
                    overdue_for: self.credit_for(members.overdue_time(cx), members),
                });
            }
            // If a link is down, it has to find all nodes quiet when it returns.
            if cx.may_cross_link(site) && members.table().count(State::Suspect) == 0 {
                cx.hold_back(site);
            }
            cx.ping(overdue.seq, &record.profile.name, cx.dest(&record.profile));
            overdue.pings += 1;
            overdue.next = cx.now + overdue.spacing;
            self.overdue.push(overdue);
        }
        self.watch_overdue(cx);
        None
    }

    /// Stops waiting for a member that is being erased.
    pub(crate) fn forget(&mut self, slot: Slot) {
        self.overdue.retain(|it| it.slot != slot);
    }

    /// Returns `true` if all overdue members are known, and a timer will ping them.
    pub(crate) fn is_consistent(&self, members: &Members, cx: &Cx) -> bool {
        self.overdue.iter().all(|overdue| {
            let is_watched = !cx.is_running() || cx.timers.at(Timer::Overdue) <= overdue.next;
            is_watched && members.get(overdue.slot).is_some()
        })
    }

    fn watch_overdue(&self, cx: &mut Cx) {
        let first = self.overdue.iter().map(|it| it.next).min();
        cx.timers.set_first(Timer::Overdue, first);
    }
}
