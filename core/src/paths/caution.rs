//! Holds searches back on a network that is only slow or lossy.
//!
//! Timeouts are frequent there, and detours would add to the load. So after a direct path has turned out to
//! work, each search first gives the direct path a few tries of its own.

use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::context::Cx;
use crate::time::Instant;

/// Probe intervals for which a false alarm is remembered.
const MEMORY_PROBES: u32 = 20;

/// The direct challenges that precede a search during that time.
const HEAD_START: u8 = 4;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Caution {
    until: Instant,
    round_trip: Duration,
}

impl Caution {
    /// Records that a direct path works after all, and how long a search has waited for that answer.
    pub(super) fn on_false_alarm(&mut self, waited: Option<Duration>, cx: &Cx) {
        if self.until <= cx.now {
            self.round_trip = Duration::ZERO;
        }
        self.until = cx.now + cx.params.probe_interval * MEMORY_PROBES;
        if let Some(waited) = waited {
            // One late answer is more likely a pause than a slow network, so the estimate moves in steps.
            self.round_trip = (self.round_trip + waited.min(cx.params.probe_timeout)) / 2;
        }
    }

    /// Returns the number of direct challenges that precede a new search.
    pub(super) fn head_start(&self, cx: &Cx) -> u8 {
        if cx.now < self.until { HEAD_START } else { 0 }
    }

    /// Returns how long each of them waits.
    pub(super) const fn round_trip(&self) -> Duration {
        self.round_trip
    }
}
