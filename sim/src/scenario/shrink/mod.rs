//! Minimises a failing scenario.
//!
//! - `cut`: only the time around the failure
//! - `keys`: every key and entry of the file, and the scenario without it
//! - `reduction`: fewer nodes, and less time
//! - `services`: fewer and milder faults, for a service's failed run

mod cut;
mod keys;
mod reduction;
#[cfg(feature = "internal")]
mod services;

use std::time::Duration;

pub(in crate::scenario) use self::cut::{AFTER, failed_after};
use self::reduction::Reduction;
use crate::scenario::format::model::Model;
use crate::scenario::report::{ALSO_VIOLATED, Report, Wrong};

/// The words that tell apart the ways in which work fails one expectation.
const WAYS_TO_FAIL: [&str; 8] = [
    " refused it",
    " did not deliver ",
    " silently lost ",
    ", which was never sent",
    " twice",
    " out of order",
    " although it joined later",
    " as missed, but",
];

impl Model {
    /// Minimises a failing scenario, calling `fails` at most `limit` times. Returns the smallest one
    /// that was found, and the number of candidates that were tried.
    ///
    /// It removes keys, entries, nodes and time, and never makes a run longer. It keeps the causes of the
    /// failure: if the original passes without one of its [conditions](Self::conditions), or without its
    /// faults, then so does the result. Expectations keep enough time, so that none fails trivially.
    pub fn shrink(&self, limit: usize, fails: &mut dyn FnMut(&Self) -> bool) -> (Self, usize) {
        let mut tries = Tries {
            fails,
            tried: 0,
            passed: Vec::new(),
            limit,
        };
        let mut causes = self.conditions();
        causes.push("fault".to_owned());
        causes.retain(|key| self.without(key).and_then(|less| tries.fails(&less)) == Some(false));

        let mut best = self.clone();
        let mut reductions = Reduction::all(&best);
        let mut next = 0;
        let mut in_vain = 0;
        // After a success, continue with the same reduction instead of the first, because the earlier ones have
        // just failed.
        while in_vain < reductions.len() && tries.tried < limit {
            next %= reductions.len();
            let candidate = reductions[next].of(&best);
            match candidate.filter(|candidate| tries.fails_because(candidate, &causes)) {
                Some(smaller) => {
                    best = smaller;
                    reductions = Reduction::all(&best);
                    in_vain = 0;
                }
                None => {
                    next += 1;
                    in_vain += 1;
                }
            }
        }
        (best, tries.tried)
    }

    /// Minimises the scenario of a failed run, for as long as it fails in the same way.
    ///
    /// It first drops what follows the failure, and the distant past. Any change gives a seed another run, so a
    /// candidate gets `other_seeds` more chances. The result ends soon after its failure. `run` runs a seed, and
    /// returns `None` to give up.
    ///
    /// Returns the scenario with its seed set, its report, and the number of candidates.
    pub fn shrink_failure(
        &self,
        failed: &Report,
        limit: usize,
        other_seeds: u64,
        run: &mut dyn FnMut(&Self, u64) -> Option<Report>,
    ) -> (Self, Report, usize) {
        let mut seeds = Vec::from_iter((0..=other_seeds).map(|nth| failed.seed.wrapping_add(nth)));
        let mut failure_of = |candidate: &Self| {
            for nth in 0..seeds.len() {
                let report = run(candidate, seeds[nth])?;
                if failure_kind(&report) == failure_kind(failed) {
                    seeds.swap(0, nth);
                    return Some(report);
                }
                // A candidate without faults that tests nothing will test nothing with another seed either.
                let is_untested = report.failure.as_ref().is_some_and(Wrong::is_untested);
                if is_untested && candidate.faults.is_empty() {
                    break;
                }
            }
            None
        };
        let mut failures = Vec::new();
        let mut cuts = 0;
        for cut in self.cuts(failed).into_iter().take(limit) {
            cuts += 1;
            if let Some(report) = failure_of(&cut) {
                failures.push((cut, report));
                break;
            }
        }
        let start = failures.first().map_or(self, |(cut, _)| cut).clone();
        let (mut best, mut tried) = start.shrink(limit - cuts, &mut |candidate| {
            let report = failure_of(candidate);
            report
                .map(|report| failures.push((candidate.clone(), report)))
                .is_some()
        });
        tried += cuts;
        let own = failures
            .into_iter()
            .rfind(|(candidate, _)| *candidate == best);
        let mut report = own.map_or_else(|| failed.clone(), |(_, report)| report);

        let at = report
            .failure
            .as_ref()
            .map_or(0.0, |wrong| wrong.at - report.began_at);
        // Limits on sides are judged at the end of a run, however early their fault is over.
        let calm = best.calm_from().as_secs_f64();
        let early = (!best.expect.sides.is_empty() && calm < at).then_some(calm);
        let ends = early.into_iter().chain([at]).flat_map(|moment| {
            [1, 5, 30].map(|margin| Duration::from_secs(moment.ceil() as u64 + margin))
        });
        // Work with another end has other senders, so a rare failure may need it unchanged.
        for reduction in ends.flat_map(|end| [Reduction::EndAt(end), Reduction::Lasts(end)]) {
            let Some(shorter) = reduction.of(&best) else {
                continue;
            };
            tried += 1;
            if let Some(again) = failure_of(&shorter) {
                best = shorter;
                report = again;
                break;
            }
        }
        best.seed = report.seed;
        (best, report, tried)
    }
}

/// Returns the expectation that failed and the way in which it did, without the numbers, which change as the
/// scenario shrinks.
#[must_use]
pub fn failure_kind(report: &Report) -> Option<String> {
    let wrong = report.failure.as_ref()?;
    let first = wrong.found.split(ALSO_VIOLATED).next()?;
    let way = WAYS_TO_FAIL.into_iter().find(|way| first.contains(way));
    let letters = wrong
        .expected
        .chars()
        .chain(way.unwrap_or_default().chars());
    Some(letters.filter(|letter| letter.is_alphabetic()).collect())
}

/// Runs candidates, up to a limit.
struct Tries<'a> {
    fails: &'a mut dyn FnMut(&Model) -> bool,
    tried: usize,
    /// The candidates that did not fail. Many reductions lead to the same one.
    passed: Vec<Model>,
    limit: usize,
}

impl Tries<'_> {
    /// Returns `None` if the scenario is invalid, or no try is left.
    fn fails(&mut self, scenario: &Model) -> Option<bool> {
        if self.passed.contains(scenario) {
            return Some(false);
        }
        if self.tried >= self.limit || scenario.validate().is_err() {
            return None;
        }
        self.tried += 1;
        let fails = (self.fails)(scenario);
        if !fails {
            self.passed.push(scenario.clone());
        }
        Some(fails)
    }

    /// Returns `true` if the scenario fails, and needs each of the causes for that.
    fn fails_because(&mut self, scenario: &Model, causes: &[String]) -> bool {
        let others: Option<Vec<_>> = causes.iter().map(|key| scenario.without(key)).collect();
        others.is_some_and(|others| {
            self.fails(scenario) == Some(true)
                && others
                    .iter()
                    .all(|less| less.validate().is_err() || self.fails(less) == Some(false))
        })
    }
}
