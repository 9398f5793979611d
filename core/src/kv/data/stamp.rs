//! Orders the writes to one cluster key: a hybrid logical clock (Kulkarni et al., "Logical Physical
//! Clocks") per key, which contains wrong clocks.
//!
//! A write follows its predecessor's time up to [`MAX_CLOCK_SKEW`] past the wall clock. If the
//! predecessor is further ahead, one of the two clocks is wrong. The write then keeps its own time and
//! wins by starting an epoch, which is numbered by the time that it overrules.
//!
//! An epoch must not beat a later write of a node that never saw it. Such a write is
//! [promoted](Stamp::outlasts) into the epoch when the two meet.

use core::ops::RangeInclusive;

use serde::{Deserialize, Serialize};

use crate::clock::{MAX_CLOCK_SKEW, MAX_LEAP};

/// The epochs that stand for a time, in seconds since 1970. Version 0.1.2 counts epochs from one,
/// and rejects those above [`MAX_LEAP`].
const TIMED_EPOCHS: RangeInclusive<u64> = 1 << 24..=MAX_LEAP - (1 << 24);

/// The position of a write among those to its key.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Stamp {
    pub(crate) epoch: u64,
    /// Microseconds since 1970.
    pub(crate) micros: u64,
}

impl Stamp {
    /// Returns true if the time is too far ahead of `wall` for both clocks to be right.
    pub(crate) fn is_ahead_of(self, wall: Option<u64>) -> bool {
        self.micros.saturating_sub(wall.unwrap_or(u64::MAX / 2)) > MAX_CLOCK_SKEW
    }

    /// Returns the stamp of a write that replaces this one. Without a wall time, it is a Lamport clock.
    ///
    /// `plausible` is the latest write that was not ahead. A delayed copy of it must not be promoted.
    pub(crate) fn next(self, plausible: Self, wall: Option<u64>) -> Self {
        let mut epoch = self.epoch;
        let mut micros = wall.unwrap_or(0);
        if !plausible.is_ahead_of(wall) {
            micros = micros.max(plausible.micros.saturating_add(1));
        }
        if self.is_ahead_of(wall) || (1..*TIMED_EPOCHS.start()).contains(&epoch) {
            epoch = epoch_after(self.micros).max(epoch.saturating_add(1));
        } else {
            micros = micros.max(self.micros.saturating_add(1));
        }
        Self { epoch, micros }
    }

    /// Returns true if this write is later than one of a higher epoch, and is not what that epoch
    /// overruled: either the epoch overruled an earlier time, or one that is still ahead.
    ///
    /// The second test needs `wall`. Pass it only if this write was not ahead when it arrived.
    /// `writes` bounds the writes between the two, of which every second may have incremented the epoch.
    pub(crate) fn outlasts(self, higher: Self, wall: Option<u64>, writes: u64) -> bool {
        let overruled = higher.epoch.saturating_sub(writes / 2);
        // Closer to the overruled time, the wrong clock's earlier writes no longer look wrong.
        let horizon = |now: u64| epoch_after(now.saturating_add(MAX_CLOCK_SKEW)).max(self.epoch);
        let is_future = |now| self.micros <= now && horizon(now) < overruled;
        // An epoch that was merely incremented does not identify the time that it overruled.
        higher.epoch > self.epoch.max(*TIMED_EPOCHS.start()).saturating_add(1)
            && self.micros > higher.micros
            && (epoch_after(self.micros) > higher.epoch || wall.is_some_and(is_future))
    }
}

fn epoch_after(micros: u64) -> u64 {
    (micros / 1_000_000 + 1).clamp(*TIMED_EPOCHS.start(), *TIMED_EPOCHS.end())
}
