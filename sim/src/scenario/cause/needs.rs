//! The faults, work and settings that a failure needs, found by repeating its seed without them.

use serf_core::Instant;

use super::branch::other_seed;
use crate::scenario::format::model::Model;
use crate::scenario::report::Report;
use crate::scenario::shrink::{failed_after, failure_kind};

/// The most runs that look for the causes of one failure, and their most queue entries together.
const MAX_RUNS: u64 = 120;
const MAX_OCCURRENCES: u64 = 20_000_000;

/// How often a run without something is repeated with other losses and latencies before that counts as needed.
/// Any change shifts the timing, so a failure that takes bad luck would otherwise seem to need everything.
const FURTHER_TRIES: u64 = 2;

/// With no more runs left than this, each goes to a new experiment instead.
const SCARCE_RUNS: u64 = 10;

/// What a failure needs. Its run still fails in the same way with only these, and did not without any one of them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct Needs {
    /// The indices of the faults.
    pub faults: Vec<usize>,
    /// The indices of the work. It is `None` if the runs did not suffice to find them.
    pub work: Option<Vec<usize>>,
    /// The [conditions](Model::conditions), such as `network.loss`. It is `None` in the same case.
    pub settings: Option<Vec<String>>,
}

/// Repeats a failed run with less and less.
struct Experiments<'a> {
    whole: &'a Model,
    failed: &'a Report,
    runs_left: u64,
    goes_on: &'a mut dyn FnMut() -> bool,
}

impl Model {
    /// Returns what a failure needs.
    ///
    /// It repeats the run up to 120 times, and less often if it is large. Returns `None` if that is too few to find
    /// the faults, and once `goes_on` returns `false`.
    pub fn needs(&self, failed: &Report, goes_on: &mut dyn FnMut() -> bool) -> Option<Needs> {
        let is_undecided = failed.failure.as_ref()?.is_undecided();
        let at = failed_after(failed);
        let share = ((failed.began_at + at.as_secs_f64()) / failed.simulated).min(1.0);
        let cost = (failed.occurrences as f64 * share) as u64;
        let mut experiments = Experiments {
            whole: self,
            failed,
            runs_left: (MAX_OCCURRENCES / cost.max(1)).min(MAX_RUNS),
            goes_on,
        };
        let mut model = self.ending_after(at);
        let mut needs = Needs {
            faults: experiments.faults(&model)?,
            ..Needs::default()
        };
        // A run that decides nothing goes on doing so without its work and settings.
        if !is_undecided {
            model.faults = selected(&self.faults, &needs.faults);
            needs.work = experiments.work(&model);
        }
        if let Some(work) = &needs.work {
            model.work = selected(&self.work, work);
            needs.settings = experiments.settings(&model);
        }
        Some(needs)
    }

    /// Returns the indices of the faults that a failure [needs](Self::needs), if any had begun.
    pub fn causes(&self, failed: &Report, goes_on: &mut dyn FnMut() -> bool) -> Option<Vec<usize>> {
        self.begun_faults(failed).first()?;
        Some(self.needs(failed, goes_on)?.faults)
    }
}

impl Experiments<'_> {
    fn faults(&mut self, model: &Model) -> Option<Vec<usize>> {
        let (whole, failed) = (self.whole, self.failed);
        let mut fails_with = |faults: &[usize]| {
            let model = Model {
                faults: selected(&whole.faults, faults),
                ..model.clone()
            };
            // Only the seed itself can show that it needs no fault at all.
            self.fails(&model, if faults.is_empty() { 0 } else { FURTHER_TRIES })
        };
        let mut needed = whole.begun_faults(failed);
        let mut suspects = whole.suspects(failed);
        suspects.sort_unstable();
        if suspects.len() < needed.len() && fails_with(&suspects)? {
            needed = suspects;
        } else if !fails_with(&needed)? {
            return None;
        }
        // The first of two faults that suffice is left out, so the doubtful ones come first.
        needed.sort_by_key(|&nth| !whole.is_negligible(&whole.faults[nth]));
        let mut needed = fewest(needed, &mut fails_with)?;
        needed.sort_unstable();
        Some(needed)
    }

    fn work(&mut self, model: &Model) -> Option<Vec<usize>> {
        let all = &self.whole.work;
        let begun = (0..all.len()).filter(|&nth| model.work.contains(&all[nth]));
        fewest(begun.collect(), &mut |work| {
            let work = selected(all, work);
            self.fails(
                &Model {
                    work,
                    ..model.clone()
                },
                FURTHER_TRIES,
            )
        })
    }

    fn settings(&mut self, model: &Model) -> Option<Vec<String>> {
        let all = model.conditions();
        fewest(all.clone(), &mut |kept| {
            let mut others = all.iter().filter(|key| !kept.contains(key));
            match others.try_fold(model.clone(), |less, key| less.without(key)) {
                Some(less) => self.fails(&less, FURTHER_TRIES),
                None => Some(false),
            }
        })
    }

    /// Returns `true` if a scenario fails as the whole one did, or `None` if no run is left.
    fn fails(&mut self, model: &Model, further_tries: u64) -> Option<bool> {
        if model.validate().is_err() {
            return Some(false);
        }
        let failed = self.failed;
        for nth in 0..=further_tries {
            if nth > 0 && self.runs_left <= SCARCE_RUNS {
                break;
            }
            self.runs_left = self.runs_left.checked_sub(1)?;
            let mut world = model.world(failed.seed, Vec::new());
            if let Ok(world) = &mut world
                && nth > 0
            {
                world.branch(Instant::ZERO, other_seed(failed.seed, nth));
            }
            let report = model.rerun(failed, world, self.goes_on)?;
            if failure_kind(&report) == failure_kind(failed)
                && self.whole.has_like_subject(failed, &report)
            {
                return Some(true);
            }
        }
        Some(false)
    }
}

fn selected<T: Clone>(all: &[T], indices: &[usize]) -> Vec<T> {
    let mut indices = indices.to_vec();
    indices.sort_unstable();
    indices.into_iter().map(|nth| all[nth].clone()).collect()
}

/// Leaves out ever smaller parts of a list for as long as the rest still fails.
fn fewest<T: Clone>(
    mut needed: Vec<T>,
    fails_with: &mut dyn FnMut(&[T]) -> Option<bool>,
) -> Option<Vec<T>> {
    let mut size = needed.len();
    loop {
        size = size.div_ceil(2);
        let mut start = 0;
        while start < needed.len() {
            let mut fewer = needed.clone();
            fewer.drain(start..needed.len().min(start + size));
            if fails_with(&fewer)? {
                needed = fewer;
            } else {
                start += size;
            }
        }
        if size <= 1 {
            return Some(needed);
        }
    }
}
