//! The earliest failure that this node accepts from a peer.
//!
//! A verdict or a dead message that comes early means either that the member refuses connections, or that its
//! sender has a shorter timeout. Only the first may shorten this node's timeout, so it dials the member itself.

use core::time::Duration;

use super::Suspicion;
use super::pings::MAX_PINGS;
use crate::context::Cx;
use crate::member::{Name, Slot};
use crate::membership::Members;
use crate::membership::scaling::{Scale, suspicion_timeouts};

/// Probe intervals for which a member may have been silent before its suspicion reaches this node.
const LEAD_PROBES: u32 = 4;

/// Probe intervals for which a refused connection counts.
const REFUSAL_PROBES: u32 = 2;

impl Members {
    /// Returns the timeout of a suspicion that enough peers confirm.
    pub(super) fn shortest_suspicion(&self, cx: &Cx) -> Duration {
        suspicion_timeouts(&cx.params, Scale::of(self.table.live())).0
    }

    /// Returns how long a prober keeps pinging a member before it announces a suspicion. With the probe itself, that
    /// covers a pause of three probe intervals. Most of the minimum timeout is left for a refutation.
    pub(crate) fn overdue_time(&self, cx: &Cx) -> Duration {
        (cx.params.probe_interval * 9 / 4).min(self.shortest_suspicion(cx) / 3)
    }

    /// Returns the age of a suspicion from which a verdict may end it. With the probe and the wait that precede
    /// a suspicion, its member has then been silent for this node's own minimum timeout.
    pub(super) fn regular_age(&self, cx: &Cx) -> Duration {
        let lead = cx.params.probe_interval + self.overdue_time(cx);
        self.shortest_suspicion(cx).saturating_sub(lead)
    }

    /// Returns `true` if a suspect refuses connections, and has had the time to restart.
    pub(super) fn is_evidently_gone(&self, slot: Slot, cx: &Cx) -> bool {
        let age = self.table.age(slot, cx.now);
        let had_time_to_restart =
            age + cx.params.probe_interval * LEAD_PROBES >= cx.params.refusal_timeout;
        had_time_to_restart && self.has_refused(slot, cx)
    }

    /// Returns `true` if a member has just refused a connection from this node.
    pub(super) fn has_refused(&self, slot: Slot, cx: &Cx) -> bool {
        self.pings.refusals.iter().any(|&(suspect, at)| {
            suspect == slot && cx.now.since(at) <= cx.params.probe_interval * REFUSAL_PROBES
        })
    }

    /// Returns `true` if only a refused connection can let a round that begins now end a suspicion.
    pub(crate) fn needs_refusal(&self, slot: Slot, cx: &Cx) -> bool {
        let is_early = |it: &Suspicion| cx.now < it.last_round(&cx.params);
        self.table.age(slot, cx.now) < self.regular_age(cx)
            || self.suspicions.get(slot).is_some_and(is_early)
    }

    /// Records that a member has refused a connection from this node.
    pub(crate) fn on_refusal(&mut self, member: &Name, cx: &Cx) {
        if let Some(slot) = self.table.find(member.into()) {
            self.pings.refusals.truncate(MAX_PINGS - 1);
            self.pings.refusals.push_front((slot, cx.now));
        }
    }

    /// Begins another round for a member whose refusal has missed that of its verdict, as it does from far away.
    pub(crate) fn on_late_refusal(&mut self, member: &Name, cx: &mut Cx) {
        let Some(slot) = self.table.find(member.into()) else {
            return;
        };
        let verdict = self.verdict_on(slot);
        if self.is_current(verdict)
            && self.suspicions.get(slot).is_none()
            && self.may_fail_early(slot, cx)
        {
            self.rounds.drop_deferred(verdict);
            if !self.is_verifying(verdict) {
                self.verify(alloc::vec![verdict], cx.name.clone(), cx);
            }
        }
    }
}
