//! Decides whether one statistic is worse than in the baseline.
//!
//! Any change to the code makes a seed's run diverge, so the two sweeps are independent samples, even
//! with the same seeds. The decision is about the ratio of their means, which also sees a longer tail.

use serde::{Deserialize, Serialize};
use serf_sim_report::table::number;

use super::baseline::{Entry, QUANTILES, Series};
use crate::distribution::Sample;

/// Fewer seeds than this do not show how much a statistic varies.
const MIN_SEEDS: u64 = 20;

/// The seeds suffice if a change of 1.5 tolerances lies this many standard errors beyond the tolerance.
/// It then fails in 96 of 100 tries. No change lies more than twice as far on the other side, and fails
/// in 1 of 10,000.
const RESOLUTION: f64 = 1.75;

/// A difference of this many standard errors is clear with any tolerance. It is high because there are
/// a dozen statistics, and some are skewed.
const CLEAR: f64 = 4.0;

/// The factor by which a value must exceed a quantile of the baseline to count as well above it.
const WELL_ABOVE: f64 = 1.2;

/// How a statistic is judged.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Rule {
    /// The share by which its mean may grow.
    pub(super) tolerance: f64,
    /// Whether it must be shown to be within the tolerance. Otherwise it fails only if clearly worse.
    pub(super) strict: bool,
}

/// The verdict on a statistic, from the best to the worst.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(super) enum Finding {
    /// It is within the tolerance.
    Within,
    /// The seeds do not tell, and need not.
    Unclear,
    /// The seeds do not tell, but have to.
    Undecided,
    Worse,
}

/// One statistic beside its baseline.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Decision {
    pub(super) verdict: Finding,
    /// Why it does not pass.
    pub(super) reason: Option<String>,
    pub(super) tolerance: f64,
    pub(super) baseline_mean: Option<f64>,
    pub(super) mean: Option<f64>,
    /// The relative change of the mean: 0.1 is 10 % more.
    pub(super) change: Option<f64>,
    /// The 95 % confidence interval of the change.
    pub(super) interval: Option<[f64; 2]>,
    /// If there are too few seeds, the number that both sweeps need.
    pub(super) seeds_needed: Option<u64>,
}

impl Decision {
    /// Judges a statistic. `is_time` says that a seed without a value is a seed that never got there.
    pub(super) fn of(before: &Entry, now: &Series, rule: Rule, is_time: bool) -> Self {
        let sample = now.values.sample();
        let mut decision = Self {
            verdict: Finding::Unclear,
            reason: None,
            tolerance: rule.tolerance,
            baseline_mean: before.mean,
            mean: sample.map(|it| it.mean),
            change: None,
            interval: None,
            seeds_needed: None,
        };
        if let Some((before, now)) = before.sample().zip(sample) {
            decision.compare(&Samples { before, now }, rule);
        }
        if let Some(needed) = &mut decision.seeds_needed {
            // Only some seeds may have a value.
            let all = (now.values.len() + now.missing) as f64 / now.values.len() as f64;
            *needed = ((*needed as f64 * all / 10.0).ceil() * 10.0) as u64;
        }
        let lost = more_missing(before, now, rule).filter(|_| is_time);
        let is_open = decision.verdict == Finding::Unclear;
        if let Some(reason) = lost.or_else(|| longer_tail(before, now, rule).filter(|_| is_open)) {
            decision.verdict = Finding::Worse;
            decision.reason = Some(reason);
        } else if is_open && rule.strict {
            decision.verdict = Finding::Undecided;
            decision.reason = Some(match decision.seeds_needed {
                Some(needed) => format!(
                    "{} seeds and {} in the baseline are too few for a tolerance of {}; both need \
                     about {needed}",
                    now.values.len() + now.missing,
                    before.seeds + before.missing,
                    percent(rule.tolerance)
                ),
                None if sample.is_none() => "no seed has measured it".to_owned(),
                None => "this baseline has no mean, because an earlier version wrote it; save it \
                         again"
                    .to_owned(),
            });
        }
        decision
    }

    fn compare(&mut self, samples: &Samples, rule: Rule) {
        let Samples { before, now } = samples;
        let ratio = match now.mean == before.mean {
            true => 1.0,
            false => now.mean / before.mean,
        };
        let error = samples.relative_error();
        let has_spread = before.count.min(now.count) >= MIN_SEEDS;
        if ratio.is_finite() {
            self.change = Some(ratio - 1.0);
            let interval = [-1.96, 1.96].map(|it| ratio * (it * error).exp() - 1.0);
            self.interval = has_spread.then_some(interval);
        }
        let is_beyond = ratio > 1.0 + rule.tolerance;
        let is_precise = error <= largest_error(rule.tolerance);
        let is_clear = samples.standard_score().abs() >= CLEAR;
        if has_spread && is_beyond && (is_clear || is_precise) {
            self.verdict = Finding::Worse;
            self.reason = Some(format!(
                "the mean rose from {} to {}{}, and {} is tolerated",
                number(before.mean),
                number(now.mean),
                self.change
                    .map_or(String::new(), |it| format!(", by {}", percent(it))),
                percent(rule.tolerance)
            ));
        } else if has_spread && (is_precise || is_clear && ratio < 1.0) {
            self.verdict = Finding::Within;
        } else {
            self.seeds_needed = Some(samples.needed(rule.tolerance));
        }
    }
}

impl Entry {
    fn sample(&self) -> Option<Sample> {
        Some(Sample {
            count: self.seeds,
            mean: self.mean?,
            deviation: self.deviation?,
        })
    }
}

struct Samples {
    before: Sample,
    now: Sample,
}

impl Samples {
    /// Returns the standard error of the logarithm of the ratio.
    fn relative_error(&self) -> f64 {
        let of = |it: &Sample| variation(it) / (it.count as f64).sqrt();
        of(&self.before).hypot(of(&self.now))
    }

    /// Returns the difference in standard errors. One extreme seed cannot raise it much above one.
    fn standard_score(&self) -> f64 {
        let Self { before, now } = self;
        let m = before.count as f64;
        let n = now.count as f64;
        let (one, other) = (before.deviation.powi(2), now.deviation.powi(2));
        let separate = one / m + other / n;
        // The smaller sample may lack the rare large values, and then understates its own variance.
        let pooled = (m * one + n * other) / (m + n) * (1.0 / m + 1.0 / n);
        (now.mean - before.mean) / separate.max(pooled).sqrt().max(f64::MIN_POSITIVE)
    }

    /// Returns how many values on each side decide a tolerance.
    fn needed(&self, tolerance: f64) -> u64 {
        // A sweep with few seeds says little about the spread, so the other one has its say.
        let (few, many) = match self.before.count <= self.now.count {
            true => (&self.before, &self.now),
            false => (&self.now, &self.before),
        };
        let spread = variation(many).hypot(variation(many).max(variation(few)));
        // The spread is itself an estimate, and the advice should not be just short.
        let margin = 1.25 + 3.0 * (2.0 / many.count as f64).sqrt();
        let needed = (spread / largest_error(tolerance)).powi(2) * margin;
        (needed.ceil() as u64).max(MIN_SEEDS)
    }
}

/// Returns the standard deviation as a share of the mean.
fn variation(sample: &Sample) -> f64 {
    match sample.mean > 0.0 {
        true => sample.deviation / sample.mean,
        false => 0.0,
    }
}

/// Returns the largest relative error with which a tolerance can be decided.
fn largest_error(tolerance: f64) -> f64 {
    ((1.0 + 1.5 * tolerance) / (1.0 + tolerance)).ln() / RESOLUTION
}

/// Describes a rise in the seeds that never got there. The mean covers only the others, and can even
/// improve when the slowest seeds drop out.
fn more_missing(before: &Entry, now: &Series, rule: Rule) -> Option<String> {
    let then = before.seeds + before.missing;
    let seeds = now.values.len() + now.missing;
    let m = then as f64;
    let n = seeds as f64;
    let rise = now.missing as f64 / n - before.missing as f64 / m;
    let pooled = (before.missing + now.missing) as f64 / (m + n);
    let error = (pooled * (1.0 - pooled) * (1.0 / m + 1.0 / n)).sqrt();
    let is_intolerable = rule.strict && (before.missing == 0 || rise > rule.tolerance);
    (rise > 0.0 && (rise >= CLEAR * error || is_intolerable)).then(|| {
        format!(
            "{} of {seeds} seeds never got there, and {} of {then} in the baseline",
            now.missing, before.missing
        )
    })
}

/// Describes an excess of seeds well above a quantile of the baseline. Unlike the mean, this test
/// works with few seeds, with heavy tails, and with baselines of the first format.
fn longer_tail(before: &Entry, now: &Series, rule: Rule) -> Option<String> {
    let factor = WELL_ABOVE.max(1.0 + rule.tolerance);
    let mut quantiles = QUANTILES.into_iter().zip(before.quantiles);
    quantiles.find_map(|(share, value)| {
        let seeds = now.values.len();
        let above = now.values.count_above(value * factor);
        let n = seeds as f64;
        let m = before.seeds as f64;
        let deviation = (share * (1.0 - share) * n * (1.0 + n / m)).sqrt();
        // The extra two make up for the skew of small samples.
        (above as f64 > n * (1.0 - share) + CLEAR * deviation + 2.0).then(|| {
            format!(
                "{above} of {seeds} seeds are well above {}, which {:.0} % of the baseline's did \
                 not exceed",
                number(value),
                share * 100.0
            )
        })
    })
}

/// Formats a share as a percentage, with at most one decimal.
pub(super) fn percent(share: f64) -> String {
    format!("{} %", (share * 1_000.0).round() / 10.0)
}
