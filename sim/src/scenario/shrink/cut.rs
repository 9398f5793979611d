//! Cuts a scenario down to the time around its failure, which makes every later try cheap.

use std::time::Duration;

use crate::scenario::format::model::Model;
use crate::scenario::format::values::units::Span;
use crate::scenario::report::Report;

/// The time that stays after a failure. Work ends 30 seconds before its run by default, and must not end sooner.
pub(in crate::scenario) const AFTER: Duration = Duration::from_secs(31);

/// The times before a failure that are tried in place of the whole past.
const BEFORE: [Duration; 2] = [Duration::from_secs(60), Duration::from_secs(600)];

/// When a long run is first examined for a violation.
const FIRST_LOOK: Duration = Duration::from_secs(15 * 60);

/// The run grows by this fraction of itself until the next look, because a look may read all of its past.
const LOOK_DIVISOR: u32 = 32;

/// Returns when a run failed, on the scenario's clock and rounded up to a second.
pub(in crate::scenario) fn failed_after(report: &Report) -> Duration {
    let wrong = report.failure.as_ref();
    let after = wrong.map_or(0.0, |wrong| wrong.at - report.began_at);
    Duration::from_secs(after.ceil() as u64)
}

impl Model {
    /// Runs a seed until it fails, or `goes_on` returns `false`. Returns the scenario to shrink, and the report.
    ///
    /// A violated expectation lets a run go on to its end, so this stops a long run soon after one.
    pub fn run_to_failure(&self, seed: u64, goes_on: &mut dyn FnMut() -> bool) -> (Self, Report) {
        let mut next_look = FIRST_LOOK;
        let mut has_failed = false;
        let world = self.world(seed, Vec::new());
        let (report, _) = self.run_inspected(seed, world, &mut |world, progress| {
            if progress.passed >= next_look {
                next_look = progress.passed + progress.passed / LOOK_DIVISOR;
                let violated = self.violated_at(world);
                has_failed = violated.is_some_and(|at| at + AFTER <= world.now());
            }
            !has_failed && goes_on()
        });
        let mut model = self.clone();
        // Shrinking drops the faults after the failure, which would move the deadline for convergence forward.
        if has_failed && failed_after(&report) < self.converging_from() && !self.expect.recovers {
            model.expect.converged_within = None;
        }
        (model, report)
    }

    /// Returns valid scenarios without what follows the failure, the shortest first. All but the last also
    /// lack the distant past.
    pub(super) fn cuts(&self, failed: &Report) -> Vec<Self> {
        let at = failed_after(failed);
        let ended = self.cut_after(at);
        let recent = BEFORE.into_iter().filter(|before| at > 2 * *before);
        let mut cuts = Vec::from_iter(recent.map(|before| ended.starting_at(at - before)));
        cuts.push(ended);
        cuts.iter_mut().for_each(Self::remove_ineffective);
        cuts.retain(|cut| cut != self && cut.validate().is_ok());
        cuts
    }

    /// Returns the scenario without the faults and work that begin after `at`, and without most of the time.
    /// A seed runs as before until then.
    pub(in crate::scenario) fn ending_after(&self, at: Duration) -> Self {
        let mut model = self.clone();
        model.faults.retain(|fault| fault.at.0 <= at);
        model.work.retain(|work| work.from.0 <= at);
        model.lasts = self.lasts.min(Span(at + AFTER));
        model
    }

    /// Like [`ending_after`](Self::ending_after), but also ends the faults and work that would outlast the run.
    fn cut_after(&self, at: Duration) -> Self {
        let mut model = self.ending_after(at);
        let end = model.lasts;
        if end < self.lasts {
            for fault in &mut model.faults {
                let left = Span(end.0.saturating_sub(fault.at.0));
                fault.lasts = fault.lasts.map(|lasts| lasts.min(left));
            }
            for work in &mut model.work {
                work.until = work.until.map(|until| until.min(end));
            }
        }
        model
    }

    /// Returns the part from `start` on. The faults that are in effect then begin at once.
    fn starting_at(&self, start: Duration) -> Self {
        let earlier = |time: Span| Span(time.0.saturating_sub(start));
        let count = self.cluster.nodes;
        let mut model = self.clone();
        let faults = &mut model.faults;
        faults.retain(|fault| fault.end(count).is_none_or(|end| end > start));
        for fault in faults {
            let past = start.saturating_sub(fault.at.0);
            fault.lasts = fault.lasts.map(|lasts| Span(lasts.0.saturating_sub(past)));
            fault.at = earlier(fault.at);
        }
        for work in &mut model.work {
            work.from = earlier(work.from);
            work.until = work.until.map(earlier);
        }
        model.lasts = earlier(self.lasts);
        model
    }

    /// Returns a shrunk scenario with enough time for a run that does not fail to decide its expectations.
    #[must_use]
    pub fn with_time_to_pass(&self) -> Self {
        Self {
            lasts: Span(self.least().max(self.lasts.0 + AFTER)),
            ..self.clone()
        }
    }
}
