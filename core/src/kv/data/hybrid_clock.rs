//! A hybrid logical clock (Kulkarni et al., "Logical Physical Clocks") that contains wrong clocks.
//!
//! The clock follows peers no further than [`MAX_CLOCK_SKEW`] past its own wall time. A write from
//! further ahead is still stored, so that all nodes agree. The next write to that key replaces it by
//! starting a new epoch, in which real time counts again.

use core::time::Duration;

use serde::{Deserialize, Serialize};

/// How far two wall clocks may differ before one of them counts as wrong.
pub(crate) const MAX_CLOCK_SKEW: Duration = Duration::from_secs(60);

/// Orders the writes to one key.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Stamp {
    pub(crate) epoch: u64,
    /// Microseconds since 1970.
    pub(crate) micros: u64,
}

/// Its methods take the wall time in microseconds. Without one, it is a Lamport clock.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct HybridClock {
    latest: u64,
}

impl HybridClock {
    pub(crate) fn witness(&mut self, stamp: Stamp, wall: Option<u64>) {
        if stamp.micros <= horizon(wall) {
            self.latest = self.latest.max(stamp.micros);
        }
    }

    /// Returns the stamp of a write that replaces `previous`.
    pub(crate) fn stamp(&mut self, previous: Stamp, wall: Option<u64>) -> Stamp {
        if self.latest > horizon(wall) {
            // This node's own wall clock was ahead, and has been corrected.
            self.latest = 0;
        }
        self.witness(previous, wall);
        self.latest = self.latest.saturating_add(1).max(wall.unwrap_or(0));
        Stamp {
            epoch: previous
                .epoch
                .saturating_add((previous.micros >= self.latest).into()),
            micros: self.latest,
        }
    }
}

fn horizon(wall: Option<u64>) -> u64 {
    wall.map_or(u64::MAX / 2, |wall| {
        wall.saturating_add(MAX_CLOCK_SKEW.as_micros() as u64)
    })
}
