//! A sliding window of Lamport times.

use serde::{Deserialize, Serialize};

use super::LamportTime;

/// The reason why a received event or query is not delivered.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Refused {
    /// It was received before.
    Duplicate,
    /// It is below the window, so it cannot be deduplicated.
    TooOld,
    /// Too many messages have the same time. One that is not stored would be rebroadcast forever.
    Full,
}

/// The most recent times before a clock, above a floor that never falls.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Window {
    size: u64,
    floor: LamportTime,
}

impl Window {
    /// Creates a window of `size` times.
    pub(crate) const fn new(size: u64) -> Self {
        Self {
            size,
            floor: LamportTime::ZERO,
        }
    }

    /// Returns the earliest time in the window.
    pub(crate) const fn floor(&self) -> LamportTime {
        self.floor
    }

    /// Returns the lowest floor for this `clock`.
    pub(crate) const fn reach(&self, clock: LamportTime) -> LamportTime {
        clock.before(self.size)
    }

    /// Raises the floor to `time`.
    pub(crate) fn raise(&mut self, time: LamportTime) {
        self.floor = self.floor.max(time);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn t(time: u64) -> LamportTime {
        LamportTime::new(time)
    }

    #[test]
    fn the_window_ends_at_the_clock() {
        let window = Window::new(4);
        assert_eq!(window.reach(t(1)), t(0));
        assert_eq!(window.reach(t(4)), t(0));
        assert_eq!(window.reach(t(5)), t(1));
        assert_eq!(window.reach(t(u64::MAX)), t(u64::MAX - 4));
    }

    #[test]
    fn the_floor_only_rises() {
        let mut window = Window::new(4);
        window.raise(t(7));
        window.raise(t(3));
        assert_eq!(window.floor(), t(7));
    }
}
