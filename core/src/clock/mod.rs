//! Lamport clocks (wire-protocol reference, section 8.1).
//!
//! All clocks follow the highest, so one forged time could exhaust the range for the whole cluster.
//! A clock therefore advances by at most [`MAX_LEAP`] at once, and never past [`CEILING`].

pub(crate) mod window;

use core::fmt;

use serde::{Deserialize, Serialize};

/// A logical timestamp. It orders messages but does not measure elapsed time.
#[derive(
    Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub struct LamportTime(u64);

impl LamportTime {
    /// The time before any message.
    pub const ZERO: Self = Self(0);

    /// Creates a timestamp from an integer.
    #[must_use]
    pub const fn new(time: u64) -> Self {
        Self(time)
    }

    /// Returns the timestamp as an integer.
    #[must_use]
    pub const fn get(self) -> u64 {
        self.0
    }

    /// Adds `n`, saturating at the maximum.
    #[must_use]
    pub const fn after(self, n: u64) -> Self {
        Self(self.0.saturating_add(n))
    }

    /// Subtracts `n`, saturating at [`ZERO`](Self::ZERO).
    #[must_use]
    pub const fn before(self, n: u64) -> Self {
        Self(self.0.saturating_sub(n))
    }
}

impl fmt::Display for LamportTime {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(&self.0, f)
    }
}

/// The largest step that a clock takes: 50 days at 1,000 events per second.
pub(crate) const MAX_LEAP: u64 = 1 << 32;

/// How far two wall clocks may differ before one of them counts as wrong, in microseconds.
pub(crate) const MAX_CLOCK_SKEW: u64 = 60_000_000;

/// The highest time. It is half of the range, so that arithmetic on accepted times cannot overflow.
pub(crate) const CEILING: LamportTime = LamportTime(1 << 63);

/// One of the three clocks of a node.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct LamportClock {
    time: LamportTime,
}

impl Default for LamportClock {
    fn default() -> Self {
        Self::new()
    }
}

impl LamportClock {
    /// Creates a clock at 1. Time 0 stands for a member without a known intent.
    pub(crate) const fn new() -> Self {
        Self {
            time: LamportTime(1),
        }
    }

    /// Returns the time of the next message.
    pub(crate) const fn time(&self) -> LamportTime {
        self.time
    }

    /// Advances to a peer's clock. Returns `false` if that is implausible. A `newcomer` allows any leap.
    pub(crate) fn follow(&mut self, peer: LamportTime, newcomer: bool) -> bool {
        match newcomer {
            _ if peer == LamportTime::ZERO => true,
            true => self.adopt(peer.before(1)),
            false => self.witness(peer.before(1)),
        }
    }

    /// Returns the current time, and advances the clock by one.
    pub(crate) fn tick(&mut self) -> LamportTime {
        let now = self.time;
        self.time = now.after(1).min(CEILING);
        now
    }

    /// Advances past a received time. Returns `false` if it is implausibly far ahead, in which case
    /// the message must be dropped.
    #[must_use = "the message must be dropped if this is false"]
    pub(crate) fn witness(&mut self, time: LamportTime) -> bool {
        let plausible = self.is_plausible(time);
        if plausible {
            self.time = self.time.max(time.after(1));
        }
        plausible
    }

    /// Returns `true` if [`witness`](Self::witness) would accept this time.
    pub(crate) fn is_plausible(&self, time: LamportTime) -> bool {
        time < CEILING && time <= self.time.after(MAX_LEAP)
    }

    /// Like [`witness`](Self::witness) without the step limit, for the snapshot and the first join.
    /// A newcomer could otherwise not follow an old, busy cluster.
    #[must_use = "the time was rejected if this is false"]
    pub(crate) fn adopt(&mut self, time: LamportTime) -> bool {
        let possible = time < CEILING;
        if possible {
            self.time = self.time.max(time.after(1));
        }
        possible
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;

    fn at(time: u64) -> LamportClock {
        let mut clock = LamportClock::new();
        assert!(time <= 1 || clock.adopt(LamportTime(time - 1)));
        clock
    }

    #[test]
    fn the_clock_starts_at_one_and_a_tick_returns_the_time_before_it() {
        let mut clock = LamportClock::new();
        assert_eq!(clock.tick(), LamportTime(1));
        assert_eq!(clock.time(), LamportTime(2));
    }

    #[test]
    fn the_clock_advances_past_a_witnessed_time_and_never_goes_back() {
        let mut clock = at(10);
        assert!(clock.witness(LamportTime(9)));
        assert_eq!(clock.time(), LamportTime(10));
        assert!(clock.witness(LamportTime(10)));
        assert_eq!(clock.time(), LamportTime(11));
        assert!(clock.witness(LamportTime(20)));
        assert_eq!(clock.time(), LamportTime(21));
        assert!(clock.witness(LamportTime::ZERO));
        assert_eq!(clock.time(), LamportTime(21));
    }

    #[test]
    fn a_poisoned_time_is_refused_and_leaves_the_clock_alone() {
        let mut clock = at(10);
        for time in [10 + MAX_LEAP + 1, CEILING.0, u64::MAX - 1, u64::MAX] {
            assert!(!clock.witness(LamportTime(time)), "{time}");
            assert_eq!(clock.time(), LamportTime(10));
        }
        assert!(clock.witness(LamportTime(10 + MAX_LEAP)));
        assert_eq!(clock.time(), LamportTime(11 + MAX_LEAP));
    }

    #[test]
    fn a_trusted_time_may_be_far_ahead_but_not_past_the_ceiling() {
        let mut clock = LamportClock::new();
        assert!(!clock.adopt(CEILING));
        assert!(!clock.adopt(LamportTime(u64::MAX)));
        assert_eq!(clock.time(), LamportTime(1));
        assert!(clock.adopt(LamportTime(1 << 50)));
        assert_eq!(clock.time(), LamportTime((1 << 50) + 1));
    }

    #[test]
    fn the_clock_saturates_at_the_ceiling() {
        let mut clock = at(CEILING.0);
        assert_eq!(clock.time(), CEILING);
        clock.tick();
        assert_eq!(clock.time(), CEILING);
        assert!(clock.witness(CEILING.before(1)));
        assert_eq!(clock.time(), CEILING);
    }

    proptest! {
        #[test]
        fn no_input_makes_the_clock_go_back_or_leap(
            start in 1..=CEILING.0,
            times in prop::collection::vec(any::<u64>(), 0..50),
        ) {
            let mut clock = at(start);
            for time in times {
                let before = clock.time();
                let taken = clock.witness(LamportTime(time));
                prop_assert!(clock.time() >= before);
                prop_assert!(clock.time() <= CEILING);
                prop_assert!(clock.time().get() - before.get() <= MAX_LEAP + 1);
                prop_assert_eq!(taken && time < clock.time().get(), taken);
            }
        }
    }
}
