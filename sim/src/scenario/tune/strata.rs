//! Divides the recurring faults of a scenario by duration, so that the rare, long ones can be tried more
//! often than they occur.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;

use super::Cause;
use super::estimate::{Basis, Bounds, Sample, WEEK};
use crate::rng::unit;
use crate::scenario::format::fault::Fault;
use crate::scenario::format::model::Model;
use crate::scenario::format::plan::draws;
use crate::scenario::format::values::times::Times;

/// Durations that differ by less than this factor stay in one stratum.
const ALIKE: f64 = 1.02;

/// The last stratum has at most this many pauses per week, unless its durations are alike.
const NEGLIGIBLE: f64 = 0.01;

/// A stratum whose uncertainty is below this share of the result occurs only at its true rate.
const INSIGNIFICANT: f64 = 0.1;

/// With fewer occurrences than this, a fault needs trials of its own.
const ENOUGH: f64 = 30.0;

/// Limits on the added pauses, so that they stay independent: the mean number at a time, the share of
/// a node's time, and the seconds in which a node's health score recovers.
const MOST_AT_ONCE: f64 = 16.0;
const MOST_OF_THE_TIME: f64 = 0.025;
const LEAST_GAP: f64 = 120.0;

/// The occurrences of one `[[fault]]` within a range of durations.
#[derive(Debug, Clone)]
pub(super) struct Stratum {
    pub(super) fault: Fault,
    pub(super) nodes: Vec<usize>,
    pub(super) sample: Sample,
    /// Whether it is injected more often than it occurs.
    pub(super) needs_trials: bool,
    lasts: Times,
    /// The shares of all pauses that are longer than its shortest and its longest.
    from_share: f64,
    to_share: f64,
    /// Its pauses per node and second.
    rate: f64,
    /// Longer pauses are cut to this, because they fail anyway.
    limit: Duration,
}

impl Stratum {
    /// Returns the strata of all recurring faults. Each has a tenth of the occurrences of the one before.
    pub(super) fn all(trial: &Model, seed: u64, limit: Duration) -> Vec<Self> {
        let mut all = Vec::new();
        for fault in &trial.faults {
            let Some(recur) = &fault.recur else {
                continue;
            };
            let nodes = fault
                .targets()
                .pick(trial.cluster.nodes, &mut draws(seed, fault));
            let per_week = recur.rate() * nodes.len() as f64 * WEEK;
            let duration = |share| recur.lasts.exceeded_by(share).min(limit);
            let mut from_share = 1.0;
            while from_share > 0.0 {
                let is_alike = duration(0.0) <= duration(from_share).mul_f64(ALIKE);
                let is_last = is_alike || per_week * from_share <= NEGLIGIBLE;
                let to_share = if is_last { 0.0 } else { from_share / 10.0 };
                all.push(Self {
                    fault: fault.clone(),
                    nodes: nodes.clone(),
                    sample: Sample::default(),
                    needs_trials: false,
                    lasts: recur.lasts,
                    from_share,
                    to_share,
                    rate: recur.rate() * (from_share - to_share),
                    limit,
                });
                from_share = to_share;
            }
        }
        all
    }

    /// Decides whether more trials can still change the result. `certain` is the lower bound of the
    /// false failures per week from all causes, and `own` are the bounds of its part.
    pub(super) fn review(&mut self, own: Bounds, certain: f64, tolerable: f64) {
        let matters = match self.sample.failed {
            0 => certain,
            _ => certain.max(tolerable),
        };
        self.needs_trials = own.high - own.low >= INSIGNIFICANT * matters;
    }

    /// Returns the pauses per node and second to inject, when `needy` strata share the limits.
    pub(super) fn injected_rate(&self, needy: usize) -> f64 {
        if !self.needs_trials {
            return self.rate;
        }
        let seconds = self.duration(0.5).as_secs_f64();
        let of_the_time = MOST_OF_THE_TIME.min(MOST_AT_ONCE / self.nodes.len() as f64);
        let most = (of_the_time / seconds).min(1.0 / LEAST_GAP);
        self.rate.max(most / needy as f64)
    }

    /// Returns `true` if so many simulated seconds have too few whole occurrences to tell their effect.
    pub(super) fn is_rare_in(&self, seconds: f64) -> bool {
        let expected = self.rate * self.nodes.len() as f64 * seconds;
        // A long fault also counts as rare, because the end of a round often cuts it short.
        expected < ENOUGH || self.duration(1.0).as_secs_f64() * 10.0 > seconds
    }

    pub(super) fn draw_duration(&self, rng: &mut ChaCha8Rng) -> Duration {
        self.duration(unit(rng))
    }

    /// Returns the duration at a position between its shortest, 0, and its longest, 1.
    fn duration(&self, position: f64) -> Duration {
        let share = self.from_share + (self.to_share - self.from_share) * position;
        self.lasts.exceeded_by(share).min(self.limit)
    }

    /// Returns what each stratum causes. A shorter pause is no more dangerous than a longer one, so a
    /// stratum without failures takes the bound of the next one, if that is lower.
    pub(super) fn causes(strata: &[Self], unseen_delay: f64) -> Vec<Cause> {
        let mut causes = Vec::new();
        let mut longer: Option<(Bounds, Basis)> = None;
        for stratum in strata.iter().rev() {
            let (mut chance, mut basis) = stratum.sample.chance(unseen_delay);
            let can_inherit = stratum.to_share > 0.0 && basis != Basis::Counted;
            if let Some((limit, its_basis)) =
                longer.filter(|it| can_inherit && it.0.high < chance.high)
            {
                chance = chance.at_most(limit.high);
                chance.estimate = chance.estimate.min(limit.estimate);
                if its_basis == Basis::Extrapolated {
                    basis = its_basis;
                }
            }
            longer = Some((chance, basis));
            causes.push(stratum.cause(chance, basis));
        }
        causes.reverse();
        causes
    }

    fn cause(&self, chance: Bounds, basis: Basis) -> Cause {
        let seconds = |share| self.lasts.exceeded_by(share).as_secs_f64();
        let (shortest, longest) = (seconds(self.from_share), seconds(self.to_share));
        let is_open = self.to_share == 0.0 && matches!(self.lasts, Times::LogNormal { .. });
        let kind = match self.fault.kind() {
            "pause" => "pauses".to_owned(),
            other => format!("`{other}` faults"),
        };
        let what = if shortest == longest {
            format!("{kind} of {shortest:.2} s")
        } else if is_open {
            format!("{kind} of over {shortest:.2} s")
        } else {
            format!("{kind} of {shortest:.2} to {longest:.2} s")
        };
        let occurs_per_week = self.rate * self.nodes.len() as f64 * WEEK;
        Cause {
            what,
            occurs_per_week,
            tried: self.sample.tried,
            failed: self.sample.failed,
            failures_per_week: chance.scaled(occurs_per_week),
            basis,
        }
    }
}
