//! A failure that a sweep has just found: shrinks it, measures how often it recurs, and writes its files.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::atomic::{AtomicBool, Ordering};

use serf_sim::scenario::Trial;
use serf_sim::scenario::model::{Fault, Model, Rate, failure_kind};

use super::{ORIGINALS, original_of};
use crate::failure::Failed;
use crate::pool::{Limits, Stop, guarded, spread};
use crate::source::replace;
use crate::{BadInput, interrupt};

/// The smaller scenarios that are tried for one failure, and the further seeds that each gets.
const SHRINK_TRIES: usize = 300;
const OTHER_SEEDS: u64 = 4;

/// The most fresh seeds that measure a rate. A scenario whose rate is unknown or too low is rerun with as many.
pub(super) const MAX_SEEDS: u64 = 1_000;

pub(super) struct Found {
    pub(super) file_name: String,
    /// The scenario of the sweep, with the seed that failed.
    pub(super) original: Model,
    pub(super) shrunk: Model,
    expected: String,
    kind: Option<String>,
}

/// Returns `true` if a shrunk scenario describes itself as a violation of this requirement.
pub(super) fn fails_with(shrunk: &Model, expected: &str) -> bool {
    shrunk.about.starts_with(&format!("Fails: {expected}: "))
}

impl Found {
    /// Finds the smallest scenario that fails like a seed. Returns `None` if it is stopped.
    pub(super) fn shrink(failed: &Failed, trial: &Trial, stop: &Stop<'_>) -> Option<Self> {
        let mut original = trial.model();
        original.seed = failed.seed;
        // Shrinking must keep the settings, because a file without an original runs with those of the sweep.
        let mut run = |candidate: &Model, seed| {
            let is_allowed = candidate.config == original.config && !stop();
            is_allowed.then(|| guarded(&candidate.clone().into(), seed, false, stop).0)
        };
        let first = run(&original, failed.seed)?;
        let kind = failure_kind(&first);
        let (mut shrunk, report, _) =
            original.shrink_failure(&first, SHRINK_TRIES, OTHER_SEEDS, &mut run);
        let longer = shrunk.with_time_to_pass();
        if failure_kind(&run(&longer, shrunk.seed)?) == kind {
            shrunk = longer;
        }
        let wrong = report.failure?;
        shrunk.about = format!("Fails: {}: {}", wrong.expected, wrong.found);
        (!stop()).then(|| Self {
            file_name: failed.file_name(),
            original,
            shrunk,
            expected: wrong.expected,
            kind,
        })
    }

    /// Returns `true` if another failure is the same. Two seeds of one scenario seldom shrink to the very same
    /// numbers, so it suffices that they violate the same requirement and need the same kinds of fault.
    pub(super) fn equals(&self, shrunk: &Model, original: Option<&Model>) -> bool {
        let is_same = |one: &Model, other| one.differences(other).is_empty();
        let kinds = |model: &Model| BTreeSet::from_iter(model.faults.iter().map(Fault::kind));
        let has_same_original = original.is_some_and(|other| {
            let differences = self.original.differences(other);
            // The rerun of the other had these settings.
            differences.iter().all(|key| *key == "config")
        });
        is_same(&self.shrunk, shrunk)
            || has_same_original
                && fails_with(shrunk, &self.expected)
                && kinds(shrunk) == kinds(&self.shrunk)
    }

    /// Measures the original, and writes both scenarios. A shrunk one that is at `path` already stays as it is.
    pub(super) fn write(&self, path: &Path, limits: Limits) -> Result<(), BadInput> {
        let Some(rate) = self.measure(limits) else {
            return Ok(());
        };
        let originals = path.with_file_name(ORIGINALS);
        std::fs::create_dir_all(&originals)
            .map_err(|error| BadInput(format!("{}: {error}", originals.display())))?;
        // The original comes first, so that a crash leaves no shrunk scenario without it.
        replace(
            &original_of(path),
            &(rate.header() + &self.original.to_toml()),
        )?;
        if !path.exists() {
            let origin = format!(
                "# Shrunk from {ORIGINALS}/{}, which decides whether it is fixed.\n",
                self.file_name
            );
            replace(path, &(origin + &self.shrunk.to_toml()))?;
        }
        errln!("kept {}: its original fails with {rate}", path.display());
        Ok(())
    }

    /// Runs fresh seeds of the original until its rate is known well enough. Returns `None` after a signal.
    fn measure(&self, limits: Limits) -> Option<Rate> {
        let trial = Trial::from(self.original.clone());
        let is_known = AtomicBool::new(false);
        let run = |nth, stop: &Stop<'_>| {
            let stop = || stop() || is_known.load(Ordering::Relaxed);
            let (report, _) = guarded(&trial, Rate::fresh_seed(trial.seed, nth), false, &stop);
            (!stop()).then(|| failure_kind(&report) == self.kind)
        };
        let mut rate = Rate::default();
        spread(MAX_SEEDS, limits, run, |_, _, has_failed| {
            if !rate.is_known() {
                rate.add(has_failed);
            }
            is_known.store(rate.is_known(), Ordering::Relaxed);
        });
        (!interrupt::requested()).then_some(rate)
    }
}
