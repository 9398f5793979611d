//! A host's monotonic clock, which may drift.

use std::time::Duration;

use serf_core::Instant;

/// A piecewise linear clock. It showed `local` at the simulated time `world`, and has run at its
/// own rate since.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Clock {
    world: u64,
    local: u64,
    /// Deviation in parts per million.
    ppm: i32,
    /// What earlier rates have gained or lost, in total.
    drifted: Duration,
}

const MILLION: i128 = 1_000_000;

impl Clock {
    /// The range of drift: from a tenth of the rate to twice the rate.
    pub(crate) const LIMITS: (i32, i32) = (-900_000, 1_000_000);

    /// Converts simulated time to this clock's time.
    pub(crate) fn local(&self, world: Instant) -> Instant {
        let since = world.as_nanos().saturating_sub(self.world);
        if self.ppm == 0 {
            return Instant::from_nanos(self.local.saturating_add(since));
        }
        let shown = i128::from(since) * (MILLION + i128::from(self.ppm)) / MILLION;
        let shown = u64::try_from(shown).unwrap_or(u64::MAX);
        Instant::from_nanos(self.local.saturating_add(shown))
    }

    /// Returns the earliest simulated time at which this clock shows at least `local`.
    pub(crate) fn world(&self, local: Instant) -> Instant {
        let since = local.as_nanos().saturating_sub(self.local);
        if self.ppm == 0 || local == Instant::FAR_FUTURE {
            return Instant::from_nanos(self.world.saturating_add(since));
        }
        let rate = MILLION + i128::from(self.ppm);
        let passes = (i128::from(since) * MILLION + rate - 1) / rate;
        let passes = u64::try_from(passes).unwrap_or(u64::MAX);
        Instant::from_nanos(self.world.saturating_add(passes))
    }

    /// Changes the rate without a jump. The drift is clamped to [`Clock::LIMITS`].
    pub(crate) fn set_rate(&mut self, now: Instant, ppm: i32) {
        *self = Self {
            local: self.local(now).as_nanos(),
            world: now.as_nanos(),
            drifted: self.drift(now),
            ppm: ppm.clamp(Self::LIMITS.0, Self::LIMITS.1),
        };
    }

    /// Returns the sum of the time that the clock has gained and the time that it has lost.
    pub(crate) fn drift(&self, now: Instant) -> Duration {
        self.drifted + now.since(Instant::from_nanos(self.world)) * self.error() / 1_000_000
    }

    /// Returns the absolute drift in parts per million.
    pub(crate) fn error(&self) -> u32 {
        self.ppm.unsigned_abs()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(nanos: u64) -> Instant {
        Instant::from_nanos(nanos)
    }

    #[test]
    fn a_rate_change_does_not_make_the_clock_jump() {
        let mut clock = Clock::default();
        assert_eq!(clock.local(at(500)), at(500));
        clock.set_rate(at(1_000_000), 100_000);
        assert_eq!(clock.local(at(2_000_000)), at(2_100_000));
        clock.set_rate(at(2_000_000), 0);
        assert_eq!(clock.local(at(3_000_000)), at(3_100_000));
        assert_eq!(clock.world(at(3_100_000)), at(3_000_000));
    }

    #[test]
    fn a_deadline_never_comes_before_the_clock_shows_it() {
        let mut clock = Clock::default();
        for ppm in [-900_000, -333, -1, 0, 1, 777, 1_000_000] {
            clock.set_rate(at(10), ppm);
            for deadline in 1_000..1_200 {
                let world = clock.world(at(deadline));
                assert!(clock.local(world) >= at(deadline), "{ppm} {deadline}");
                assert!(
                    clock.local(at(world.as_nanos() - 1)) < at(deadline),
                    "{ppm} {deadline}"
                );
            }
        }
    }
}
