//! The hybrid logical clock that dates coalesced events.
//!
//! Lamport times cannot order the events of two sides of a partition, and wall clocks can be wrong.
//! An event therefore keeps its send time only where that agrees with the receiver's clock.

use serde::{Deserialize, Serialize};

use crate::clock::MAX_CLOCK_SKEW;
use crate::context::Cx;

/// The latest send time that this node has seen, in microseconds since 1970.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct SendClock(u64);

impl SendClock {
    /// Returns the time of a new event; `None` without a wall clock.
    pub(crate) fn next(&self, cx: &Cx) -> Option<u64> {
        let wall = cx.wall_micros()?;
        Some(wall.max(plausible(self.0, wall) + 1))
    }

    /// Follows a send time, and returns it if it fits an event that is `age` milliseconds old.
    pub(crate) fn witness(&mut self, sent: Option<u64>, age: Option<u32>, cx: &Cx) -> Option<u64> {
        let sent = sent?;
        let wall = cx.wall_micros()?;
        self.0 = plausible(self.0, wall).max(plausible(sent, wall));
        let expected = age.map_or(Some(sent.min(wall)), |it| wall_time_at(it, cx))?;
        (sent.abs_diff(expected) <= MAX_CLOCK_SKEW).then_some(sent)
    }
}

/// Returns the wall time `age` milliseconds ago.
pub(super) fn wall_time_at(age: u32, cx: &Cx) -> Option<u64> {
    Some(cx.wall_micros()?.saturating_sub(u64::from(age) * 1000))
}

/// Returns zero for a time that is too far ahead. A receiver may trust two clocks that err in opposite
/// directions, so a sender follows twice as far.
fn plausible(time: u64, wall: u64) -> u64 {
    time * u64::from(time.saturating_sub(wall) <= 2 * MAX_CLOCK_SKEW)
}
