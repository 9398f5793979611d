//! Tells a large cluster about a delay that only a few of its nodes have measured.
//!
//! A full link drops most acks, and the rest take seconds. Some nodes would thus see no late one before a suspicion
//! ends. A warning counts like the late acks of two peers, so it delays a failure only in an outage, or across a partition
//! that has just healed.

use core::time::Duration;

use super::{MAX_LAG_PROBES, PEER_MEMORY_PROBES};
use crate::context::Cx;

impl Cx {
    /// Returns the lag of which to warn a cluster of `members`, if any. It does so only on a prompt ack, which shows
    /// that this node is not the cause. The late acks that end a pause come all at once, so
    /// those of a full link must have kept coming for a probe timeout.
    #[inline]
    pub(crate) fn take_lag_warning(&mut self, members: usize) -> Option<Duration> {
        let lag = self.lag_at(self.delays.records.shared(self.now));
        if lag.is_zero() || self.delays.prompt_at != self.now || !self.doubts_network() {
            return None;
        }
        if self.delays.records.time_shown() < self.params.probe_timeout {
            return None;
        }
        // The next warning needs time to cross the full link before the current one ends.
        let longest = self.params.probe_interval * MAX_LAG_PROBES;
        let is_known = self.delays.warned.at(self.now + longest) >= lag.min(longest / 2);
        if is_known || !self.may_speak_among(members) {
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
        let memory = interval * PEER_MEMORY_PROBES;
        self.delays.warned.raise(lag, memory, self.now);
    }
}
