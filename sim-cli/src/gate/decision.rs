//! Decides whether one statistic is worse than in the baseline.
//!
//! Any change to the code makes a seed's run diverge, so the two sweeps are independent samples, even
//! with the same seeds. One test compares their means, and another the shares of seeds above each value.

use serde::{Deserialize, Serialize};
use serf_sim_report::table::counted;
use serf_sim_report::table::number;

use super::baseline::{Entry, Series};
use super::fisher::chance_of_rise;
use crate::distribution::Sample;

/// Fewer seeds than this do not show how much a statistic varies.
const MIN_SEEDS: u64 = 20;

/// A mean passes only if it lies this many standard errors below a change of 1.5 tolerances. Such a
/// change then fails in 97 of 100 tries.
const RESOLUTION: f64 = 1.9;

/// The seeds suffice if the tolerance is this many standard errors. An unchanged mean then exceeds it in
/// 1 of 4,000 tries.
const PRECISE: f64 = 3.5;

/// A difference of this many standard errors is clear with any tolerance. It is high because there are
/// a dozen statistics, and some are skewed.
const CLEAR: f64 = 4.0;

/// A share of seeds has risen if chance explains that less often than this.
const SIGNIFICANT: f64 = 0.001;

/// How a statistic is judged.
#[derive(Debug, Clone, Copy, PartialEq)]
pub(super) struct Rule {
    /// The share by which its mean may grow.
    pub(super) tolerance: f64,
    /// The amount by which it may grow in any case.
    pub(super) floor: f64,
    /// Whether it must be shown to be within the tolerance. Otherwise it fails only if clearly worse.
    pub(super) strict: bool,
}

impl Rule {
    /// Returns how much a value may grow.
    fn allowance(self, value: f64) -> f64 {
        (value * self.tolerance).max(self.floor)
    }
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
    /// The rise that is too small to matter.
    #[serde(default)]
    pub(super) floor: f64,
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
    /// Judges a statistic. `is_repeat` says that the sweep consists of the baseline's own runs.
    pub(super) fn of(before: &Entry, now: &Series, rule: Rule, is_repeat: bool) -> Self {
        let sample = now.values.sample();
        let mut decision = Self {
            verdict: Finding::Unclear,
            reason: None,
            tolerance: rule.tolerance,
            floor: rule.floor,
            baseline_mean: before.mean,
            mean: sample.map(|sample| sample.mean),
            change: None,
            interval: None,
            seeds_needed: None,
        };
        if is_repeat {
            decision.verdict = Finding::Within;
            decision.change = Some(0.0);
            return decision;
        }
        if let Some((before, now)) = before.sample().zip(sample) {
            decision.compare(&Samples { before, now }, rule);
        }
        if let Some(needed) = &mut decision.seeds_needed {
            // Only some seeds may have a value.
            let all = (now.values.len() + now.missing) as f64 / now.values.len() as f64;
            *needed = ((*needed as f64 * all / 10.0).ceil() * 10.0) as u64;
        }
        let (seeds, seeds_before) = (
            now.values.len() + now.missing,
            before.seeds + before.missing,
        );
        // No result of so few seeds would be clearly worse, so a pass would mean nothing.
        let is_powerless = seeds.min(seeds_before) < MIN_SEEDS;
        let tail = || longer_tail(before, now, rule).filter(|_| decision.verdict != Finding::Worse);
        if let Some(reason) = more_missing(before, now).or_else(tail) {
            decision.verdict = Finding::Worse;
            decision.reason = Some(reason);
        } else if decision.verdict == Finding::Unclear && is_powerless && !rule.strict {
            decision.verdict = Finding::Undecided;
            decision.seeds_needed = Some(MIN_SEEDS);
            decision.reason = Some(format!(
                "{} and {seeds_before} in the baseline are too few to show a regression; both need {MIN_SEEDS}",
                counted(seeds, "seed")
            ));
        } else if decision.verdict == Finding::Unclear && rule.strict {
            decision.verdict = Finding::Undecided;
            decision.reason = Some(match decision.seeds_needed {
                Some(needed) => format!(
                    "{seeds} seeds and {seeds_before} in the baseline are too few for a tolerance of {}; \
                     both need about {needed}",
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
        let rise = now.mean - before.mean;
        let ratio = if rise == 0.0 {
            1.0
        } else {
            now.mean / before.mean
        };
        let has_spread = before.count.min(now.count) >= MIN_SEEDS;
        if ratio.is_finite() {
            self.change = Some(ratio - 1.0);
            let interval =
                [-1.96, 1.96].map(|errors| ratio * (errors * samples.relative_error()).exp() - 1.0);
            self.interval = has_spread.then_some(interval);
        }
        let allowance = rule.allowance(before.mean);
        let error = samples.error();
        let is_beyond = rise > allowance;
        if has_spread && is_beyond && (rise >= CLEAR * error || allowance >= PRECISE * error) {
            self.verdict = Finding::Worse;
            let by = self
                .change
                .map(|change| format!(", by {}", percent(change)));
            self.reason = Some(format!(
                "the mean rose from {} to {}{}, and {} is tolerated",
                number(before.mean),
                number(now.mean),
                by.unwrap_or_default(),
                self.tolerated()
            ));
        } else if has_spread && !is_beyond && rise + RESOLUTION * error <= 1.5 * allowance {
            self.verdict = Finding::Within;
        } else {
            self.seeds_needed = Some(samples.needed(rule));
        }
    }

    /// Describes how much the mean may grow: by the tolerance, or by the floor if that is more.
    pub(super) fn tolerated(&self) -> String {
        if self
            .baseline_mean
            .is_some_and(|mean| mean * self.tolerance < self.floor)
        {
            format!("{} s", self.floor)
        } else {
            percent(self.tolerance)
        }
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

    /// Returns the standard error of the difference. One extreme seed raises both alike.
    fn error(&self) -> f64 {
        let Self { before, now } = self;
        let m = before.count as f64;
        let n = now.count as f64;
        let (one, other) = (before.deviation.powi(2), now.deviation.powi(2));
        let separate = one / m + other / n;
        // The smaller sample may lack the rare large values, and then understates its own variance.
        let pooled = (m * one + n * other) / (m + n) * (1.0 / m + 1.0 / n);
        separate.max(pooled).sqrt()
    }

    /// Returns how many values on each side decide a tolerance.
    fn needed(&self, rule: Rule) -> u64 {
        // A sweep with few seeds says little about the spread, so the other one has its say.
        let (few, many) = match self.before.count <= self.now.count {
            true => (&self.before, &self.now),
            false => (&self.now, &self.before),
        };
        let spread = many.deviation.hypot(many.deviation.max(few.deviation));
        // A count that was zero has no allowance of its own.
        let mean = if self.before.mean > 0.0 {
            self.before.mean
        } else {
            self.now.mean
        };
        // The spread is itself an estimate, and the advice should not be just short.
        let margin = 1.25 + 3.0 * (2.0 / many.count as f64).sqrt();
        let needed = (2.0 * RESOLUTION * spread / rule.allowance(mean)).powi(2) * margin;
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

/// Describes a rise in the seeds that never got there. The mean covers only the others, and can even
/// improve when the slowest seeds drop out.
fn more_missing(before: &Entry, now: &Series) -> Option<String> {
    let then = before.seeds + before.missing;
    let seeds = now.values.len() + now.missing;
    (chance_of_rise((before.missing, then), (now.missing, seeds)) < SIGNIFICANT).then(|| {
        format!(
            "{} of {seeds} seeds never got there, and {} of {then} in the baseline",
            now.missing, before.missing
        )
    })
}

/// Describes the clearest excess of seeds that are more than the tolerance above a value. Unlike the
/// mean, this test works with few seeds, with rare harms, and with baselines of the first format.
fn longer_tail(before: &Entry, now: &Series, rule: Rule) -> Option<String> {
    let seeds = now.values.len();
    // Below the median, it would fail a count that merely reaches its usual value more often.
    let mut thresholds = before.thresholds();
    thresholds.retain(|(_, above)| *above <= before.seeds.div_ceil(2));
    let tests = thresholds.into_iter().map(|(value, then)| {
        let limit = value + rule.allowance(value);
        let above = now.values.count_above(limit);
        (
            chance_of_rise((then, before.seeds), (above, seeds)),
            limit,
            above,
            then,
        )
    });
    let (chance, limit, above, then) = tests.min_by(|one, other| one.0.total_cmp(&other.0))?;
    (chance < SIGNIFICANT).then(|| {
        format!(
            "{above} of {seeds} seeds are above {}, and at most {then} of {} in the baseline",
            number(limit),
            before.seeds
        )
    })
}

/// Formats a share as a percentage, with at most one decimal.
pub(super) fn percent(share: f64) -> String {
    format!("{} %", (share * 1_000.0).round() / 10.0)
}
