//! Tells a large cluster about a delay that only a few of its nodes have measured.
//!
//! A full link drops most acks, and the rest take seconds. Some nodes would thus see no late one before a suspicion
//! ends. A warning counts like the late acks of two peers, so it delays a failure only in an outage, or across a partition
//! that has just healed.

use core::time::Duration;

use serf_derive::Saved;

use super::allowance::Allowance;
use super::{MAX_LAG_PROBES, PEER_MEMORY_PROBES};
use crate::context::Cx;
use crate::time::Instant;

/// Probe intervals after a warning in which no node sends another.
const REPEAT_PROBES: u32 = 5;

#[derive(Debug, Clone, Default, Saved)]
pub(super) struct Warnings {
    pub(super) allowance: Allowance,
    latest: Option<Instant>,
}

impl Cx {
    /// Returns the lag of which to warn a cluster of `members`, if any. It does so only on a prompt ack, which shows
    /// that this node is not the cause.
    #[inline]
    pub(crate) fn take_lag_warning(&mut self, members: usize) -> Option<Duration> {
        let lag = self.lag_at(self.delays.records.shared(self.now));
        if lag.is_zero() || self.delays.prompt_at != self.now || !self.doubts_network() {
            return None;
        }
        let is_recent = |at| self.now.since(at) < self.params.probe_interval * REPEAT_PROBES;
        if self.delays.warnings.latest.is_some_and(is_recent) || !self.may_speak_among(members) {
            return None;
        }
        self.on_lag_warning(lag);
        Some(lag)
    }

    /// Handles a warning of the lag that a member has measured. A queue that is filling will delay acks further.
    pub(crate) fn on_lag_warning(&mut self, lag: Duration) {
        self.on_sign_of_load();
        let interval = self.params.probe_interval;
        let lag = (lag * 2).min(interval * MAX_LAG_PROBES / 2);
        let warnings = &mut self.delays.warnings;
        warnings.latest = Some(self.now);
        warnings
            .allowance
            .raise(lag, interval * PEER_MEMORY_PROBES, self.now);
    }
}
