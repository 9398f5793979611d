//! The earliest failure that this node accepts from a peer.
//!
//! A verdict or a dead message that comes early means either that the member refuses connections, or that its
//! sender has a shorter timeout. Only the first may shorten this node's timeout, so it dials the member itself.

use core::time::Duration;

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
    /// Returns the age of a suspicion from which a peer with this node's settings may end it.
    pub(super) fn regular_age(&self, cx: &Cx) -> Duration {
        let (shortest, _) = suspicion_timeouts(&cx.params, Scale::of(self.table.live()));
        if cx.params.suspicion_max_mult > 0 {
            // The timeout depends on the size of the cluster, on which nodes need not agree.
            return shortest / 2;
        }
        shortest - (cx.params.probe_interval * LEAD_PROBES).min(shortest / 2)
    }

    /// Returns `true` if this node's own settings allow a suspect to fail now.
    pub(super) fn is_beyond_tolerance(&self, slot: Slot, cx: &Cx) -> bool {
        let age = self.table.age(slot, cx.now);
        let has_refused = self.pings.refusals.iter().any(|&(suspect, at)| {
            suspect == slot && cx.now.since(at) <= cx.params.probe_interval * REFUSAL_PROBES
        });
        let had_time_to_restart =
            age + cx.params.probe_interval * LEAD_PROBES >= cx.params.refusal_timeout;
        age >= self.regular_age(cx)
            || had_time_to_restart && (has_refused || !self.needs_refusal(slot, cx))
    }

    /// Returns `true` if only a refused connection can end a suspicion now. That is the case with a fixed
    /// detection time, which promises to tolerate a pause.
    pub(crate) fn needs_refusal(&self, slot: Slot, cx: &Cx) -> bool {
        cx.params.suspicion_max_mult == 0 && self.table.age(slot, cx.now) < self.regular_age(cx)
    }

    /// Records that a member has refused a connection from this node.
    pub(crate) fn on_refusal(&mut self, member: &Name, cx: &Cx) {
        if let Some(slot) = self.table.find(member.into()) {
            self.pings.refusals.truncate(MAX_PINGS - 1);
            self.pings.refusals.push_front((slot, cx.now));
        }
    }
}
