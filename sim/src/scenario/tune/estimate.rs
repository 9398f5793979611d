//! Probabilities of failure with their confidence bounds, from counts or from near misses.

use std::iter::Sum;

use serde::Serialize;

/// The seconds in a week.
pub(super) const WEEK: f64 = 7.0 * 86_400.0;

/// The standard deviations of a two-sided interval with 95 % confidence.
const Z: f64 = 1.96;

/// How many of the smallest margins each fit uses. The most pessimistic fit counts.
const TAILS: [usize; 3] = [10, 30, 100];

/// The least spread of margins, in seconds. Equal margins would make any failure seem impossible.
const LEAST_SPREAD: f64 = 0.005;

/// An estimate with its 95 % confidence interval.
#[derive(Debug, Clone, Copy, Default, PartialEq, Serialize)]
pub struct Bounds {
    /// The lower bound.
    pub low: f64,
    /// The most likely value.
    pub estimate: f64,
    /// The upper bound.
    pub high: f64,
}

/// What an estimate rests on.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Basis {
    /// Failures were counted.
    Counted,
    /// Nothing failed, and the smallest margins were extrapolated to zero.
    Extrapolated,
    /// Nothing failed, and the margins are too few or too small to say more than that.
    Bounded,
}

impl Bounds {
    /// Returns the bounds of a Poisson count, by the approximation of Wilson and Hilferty.
    pub(super) fn of_count(count: u64) -> Self {
        let quantile = |shape: f64, z: f64| {
            let root = 1.0 - 1.0 / (9.0 * shape) + z / (3.0 * libm::sqrt(shape));
            shape * root * root * root
        };
        let estimate = count as f64;
        Self {
            low: if count == 0 {
                0.0
            } else {
                quantile(estimate, -Z)
            },
            estimate,
            high: quantile(estimate + 1.0, Z),
        }
    }

    pub(super) fn scaled(self, factor: f64) -> Self {
        self.times(Self {
            low: factor,
            estimate: factor,
            high: factor,
        })
    }

    pub(super) fn times(self, other: Self) -> Self {
        Self {
            low: self.low * other.low,
            estimate: self.estimate * other.estimate,
            high: self.high * other.high,
        }
    }

    pub(super) fn at_most(self, limit: f64) -> Self {
        Self {
            low: self.low.min(limit),
            estimate: self.estimate.min(limit),
            high: self.high.min(limit),
        }
    }
}

/// Adding the bounds themselves gives a wider interval than necessary, never a narrower one.
impl Sum for Bounds {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), |sum, it| Self {
            low: sum.low + it.low,
            estimate: sum.estimate + it.estimate,
            high: sum.high + it.high,
        })
    }
}

/// How a pause or a suspicion ended. A margin is the seconds that were left until a failure.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) enum Outcome {
    /// The running node was marked as failed.
    Failed,
    /// It refuted a suspicion with this margin.
    Refuted(f64),
    /// No node timed a suspicion. The margin is what the quickest detection would have left.
    Unsuspected(f64),
}

/// The outcomes of trials that are alike.
#[derive(Debug, Clone, Default)]
pub(super) struct Sample {
    pub(super) tried: u64,
    pub(super) failed: u64,
    pub(super) smallest_refutation: Option<f64>,
    margins: Vec<f64>,
}

impl Sample {
    pub(super) fn add(&mut self, outcome: Outcome) {
        self.tried += 1;
        match outcome {
            Outcome::Failed => self.failed += 1,
            Outcome::Refuted(margin) => {
                let smallest = self.smallest_refutation.unwrap_or(margin).min(margin);
                self.smallest_refutation = Some(smallest.max(0.0));
                self.margins.push(margin);
            }
            Outcome::Unsuspected(margin) => self.margins.push(margin),
        }
    }

    pub(super) fn merged(&self, other: &Self) -> Self {
        Self {
            tried: self.tried + other.tried,
            failed: self.failed + other.failed,
            smallest_refutation: None,
            margins: [&self.margins[..], &other.margins].concat(),
        }
    }

    /// Returns the probability that one trial fails.
    ///
    /// A lost packet or a paused forwarder can delay a refutation too rarely to show among the trials. The
    /// upper bound allows for such delays, with a mean of `unseen_delay` seconds.
    pub(super) fn chance(&self, unseen_delay: f64) -> (Bounds, Basis) {
        let counted = Bounds::of_count(self.failed).scaled(1.0 / self.tried.max(1) as f64);
        let counted = counted.at_most(1.0);
        if self.failed > 0 {
            return (counted, Basis::Counted);
        }
        let smallest = self.margins.iter().copied().fold(f64::MAX, f64::min);
        let unseen = counted.high * libm::exp(-smallest / unseen_delay);
        let fit = self.extrapolate().map(|fit| Bounds {
            high: fit.high.max(unseen),
            ..fit
        });
        match fit {
            Some(fit) if fit.high < counted.high => (fit, Basis::Extrapolated),
            _ => (counted, Basis::Bounded),
        }
    }

    /// Assumes that margins below a threshold fall off exponentially, and returns the share below zero.
    fn extrapolate(&self) -> Option<Bounds> {
        let mut margins = self.margins.clone();
        margins.sort_by(f64::total_cmp);
        if *margins.first()? <= 0.0 {
            return None;
        }
        let tails = TAILS.into_iter().filter(|tail| 2 * tail <= margins.len());
        let fits = tails.map(|tail| {
            let threshold = margins[tail];
            let shortfall: f64 = margins[..tail].iter().map(|it| threshold - it).sum();
            let spread = (shortfall / tail as f64).max(LEAST_SPREAD);
            // A sum of exponential variables has the same quantiles as a Poisson count.
            let count = Bounds::of_count(tail as u64);
            let widest = spread * count.estimate / count.low;
            let tried = self.tried as f64;
            Bounds {
                low: 0.0,
                estimate: count.estimate / tried * libm::exp(-threshold / spread),
                high: count.high / tried * libm::exp(-threshold / widest),
            }
        });
        fits.reduce(|one, other| Bounds {
            low: 0.0,
            estimate: one.estimate.max(other.estimate),
            high: one.high.max(other.high),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::rng::{Domain, generator, unit};

    /// Returns trials whose margin is `full`, less an exponential delay with a mean of 100 ms.
    fn delayed(full: f64, seed: u64) -> Sample {
        let mut rng = generator(seed, Domain::Scenario, 0);
        let mut sample = Sample::default();
        for _ in 0..1_000 {
            sample.add(match full + 0.1 * libm::log(unit(&mut rng)) {
                margin if margin > 0.0 => Outcome::Refuted(margin),
                _ => Outcome::Failed,
            });
        }
        sample
    }

    #[test]
    fn counts_have_the_tabulated_bounds() {
        for (count, low, high) in [(0, 0.0, 3.69), (10, 4.80, 18.39), (100, 81.36, 121.63)] {
            let found = Bounds::of_count(count);
            assert!((found.low - low).abs() < 0.05, "{found:?}");
            assert!((found.high - high).abs() < 0.05, "{found:?}");
        }
    }

    #[test]
    fn the_bounds_contain_the_true_probability_whether_or_not_anything_fails() {
        for (full, basis) in [(0.3, Basis::Counted), (2.0, Basis::Extrapolated)] {
            let truth = libm::exp(-full / 0.1);
            let chances = Vec::from_iter((0..100).map(|seed| delayed(full, seed).chance(0.01)));
            let contains = |it: &&(Bounds, Basis)| (it.0.low..=it.0.high).contains(&truth);
            assert!(chances.iter().filter(contains).count() >= 90, "{full}");
            assert!(chances.iter().filter(|it| it.1 == basis).count() >= 90);
        }
    }

    #[test]
    fn equal_margins_do_not_rule_out_a_delay_that_was_too_rare_to_be_seen() {
        let mut sample = Sample::default();
        (0..100).for_each(|_| sample.add(Outcome::Refuted(1.0)));
        let (chance, _) = sample.chance(0.25);
        assert!(chance.estimate < 1e-9 && chance.high > 5e-4, "{chance:?}");
    }

    #[test]
    fn few_margins_or_one_of_zero_are_not_extrapolated() {
        let mut few = Sample::default();
        (0..19).for_each(|_| few.add(Outcome::Refuted(5.0)));
        assert_eq!(few.chance(0.01).1, Basis::Bounded);
        let mut many = delayed(5.0, 1);
        assert!(many.chance(0.01).0.high < 1e-6);
        many.add(Outcome::Unsuspected(-0.01));
        assert_eq!(many.chance(0.01).1, Basis::Bounded);
        assert!(many.chance(0.01).0.high > 3e-3);
    }
}
