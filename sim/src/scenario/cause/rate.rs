//! How often a kept scenario failed, and how many seeds must pass to show that it has stopped.

use std::fmt;

/// A rate is known well enough after this many failures.
const ENOUGH_FAILURES: u64 = 10;

/// The highest probability with which a failure that is as frequent as before may count as fixed.
const RISK: f64 = 0.001;

/// The most seeds that are run to show a fix.
const MAX_RERUNS: u64 = 10_000;

const HEADER: &str = "# Kept by serf-sim ";
const FAILED_WITH: &str = ". It failed with ";

/// The failures among fresh seeds.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Rate {
    failed: u64,
    seeds: u64,
}

impl Rate {
    /// Returns a fresh seed of a scenario: one that is far from its own, and so from those that shrinking has favoured.
    #[must_use]
    pub fn fresh_seed(own: u64, nth: u64) -> u64 {
        own.wrapping_add(1_000 + nth)
    }

    /// Counts one more seed.
    pub fn add(&mut self, has_failed: bool) {
        self.failed += u64::from(has_failed);
        self.seeds += 1;
    }

    /// Returns `true` once enough seeds have failed.
    #[must_use]
    pub fn is_known(self) -> bool {
        self.failed >= ENOUGH_FAILURES
    }

    /// Returns how many seeds must pass in a row, or `None` if the failure is too rare for that.
    ///
    /// This is Fisher's exact test: if nothing has changed, the failures are as likely to be among the later seeds.
    #[must_use]
    pub fn seeds_to_show_a_fix(self) -> Option<u64> {
        let mut all_came_first = 1.0;
        (1..=MAX_RERUNS).find(|more| {
            let seeds = self.seeds.saturating_add(*more) as f64;
            all_came_first *= 1.0 - self.failed as f64 / seeds;
            all_came_first <= RISK
        })
    }

    /// Returns the first line of a kept file.
    #[must_use]
    pub fn header(self) -> String {
        format!("{HEADER}{}{FAILED_WITH}{self}.\n", serf_core::BUILD)
    }

    /// Reads the [header](Self::header) of a file, if it has one.
    #[must_use]
    pub fn of_file(text: &str) -> Option<Self> {
        let line = text.lines().find(|line| line.starts_with(HEADER))?;
        let (failed, rest) = line.split_once(FAILED_WITH)?.1.split_once(" of ")?;
        let rate = Self {
            failed: failed.parse().ok()?,
            seeds: rest.split(' ').next()?.parse().ok()?,
        };
        (rate.failed <= rate.seeds).then_some(rate)
    }
}

impl fmt::Display for Rate {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} of {} fresh seeds", self.failed, self.seeds)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rarer_failure_needs_more_seeds_to_pass() {
        for (failed, seeds, needed) in [
            (10, 10, Some(4)),
            (10, 100, Some(95)),
            (3, 1_000, Some(8_991)),
            (2, 1_000, None),
            (0, 1_000, None),
        ] {
            let rate = Rate { failed, seeds };
            assert_eq!(rate.seeds_to_show_a_fix(), needed, "{rate}");
            assert_eq!(Rate::of_file(&rate.header()), Some(rate));
        }
    }
}
