//! Lets time pass in a run, reports its progress, and watches whether the views agree.

use std::time::Duration;

use serf_core::Instant;

use super::endure::Clock;
use crate::Failure;
use crate::scenario::judge::evidence::convergence;
use crate::scenario::report::{Report, WRONG_AGAIN, count};
use crate::world::{Truth, World};

/// The progress of a run, in simulated time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Progress {
    /// The elapsed time, which is zero until all nodes have joined.
    pub passed: Duration,
    /// The total duration.
    pub total: Duration,
}

/// The interval between progress reports.
pub(super) const STEP: Duration = Duration::from_secs(1);

/// The work after which a step is interrupted for a further report.
const OCCURRENCES_PER_REPORT: u64 = 10_000;

/// A run in progress. Once `watch` has stopped it, no more time passes.
pub(super) struct Run<'a> {
    pub(super) world: &'a mut World,
    pub(super) report: &'a mut Report,
    pub(super) watch: &'a mut dyn FnMut(&World, Progress) -> bool,
    /// When all nodes had joined.
    pub(super) start: Option<Instant>,
    pub(super) total: Duration,
}

impl Clock for Run<'_> {
    fn parts(&mut self) -> (&mut World, &mut Report) {
        (self.world, self.report)
    }

    fn advance(&mut self, time: Duration) -> Result<bool, Failure> {
        let end = self.passed() + time;
        while self.passed() < end && !self.report.stopped {
            self.step(STEP.min(end - self.passed()))?;
            self.report_progress();
        }
        Ok(!self.report.stopped)
    }
}

impl Run<'_> {
    pub(super) fn passed(&self) -> Duration {
        self.since_start(self.world.now())
    }

    pub(super) fn since_start(&self, at: Instant) -> Duration {
        self.start.map_or(Duration::ZERO, |it| at.since(it))
    }

    fn progress(&self) -> Progress {
        Progress {
            passed: self.passed(),
            total: self.total.max(self.passed()),
        }
    }

    fn report_progress(&mut self) {
        let progress = self.progress();
        self.report.stopped = self.report.stopped || !(self.watch)(self.world, progress);
    }

    /// Returns the world, and a function that decides whether a step goes on. It asks `watch` only if the
    /// step is a lot of work.
    fn watched(&mut self) -> (&mut World, impl FnMut(&World) -> bool) {
        let progress = self.progress();
        let mut asked_at = self.world.occurrences();
        let stopped = &mut self.report.stopped;
        let watch = &mut *self.watch;
        let goes_on = move |world: &World| {
            if world.occurrences() - asked_at >= OCCURRENCES_PER_REPORT {
                asked_at = world.occurrences();
                *stopped |= !watch(world, progress);
            }
            !*stopped
        };
        (self.world, goes_on)
    }

    /// Runs for `time`, unless the run is stopped.
    fn step(&mut self, time: Duration) -> Result<(), Failure> {
        let (world, mut goes_on) = self.watched();
        world.run_while(world.now() + time, &mut goes_on).map(drop)
    }

    /// Runs for up to `limit`, and returns `true` once all views agree.
    fn step_to_agreement(&mut self, limit: Duration) -> Result<bool, Failure> {
        let (world, mut goes_on) = self.watched();
        Ok(world.converge_while(limit, &mut goes_on)?.is_some())
    }

    pub(super) fn until(&mut self, end: Duration) -> Result<(), Failure> {
        while self.passed() < end && !self.report.stopped {
            self.step(STEP.min(end - self.passed()))?;
            if self.report.converged_after.is_some() {
                self.count_relapse(&Truth::of(self.world));
            }
            self.report_progress();
        }
        Ok(())
    }

    fn count_relapse(&mut self, truth: &Truth) {
        if !truth.numbers_match(self.world) {
            *count(self.report, WRONG_AGAIN) += 1;
        }
    }

    /// Runs until `end`. Views that become wrong again have `bound` to agree, even beyond the end. All relapses
    /// share that time, or a cluster that flaps for ever would pass. Returns the violation of that.
    pub(super) fn stay_converged(
        &mut self,
        end: Duration,
        bound: Duration,
    ) -> Result<Option<Failure>, Failure> {
        let mut wrong_since = None;
        let mut left = bound;
        while (self.passed() < end || wrong_since.is_some()) && !self.report.stopped {
            let limit = wrong_since.map_or(end, |since| since + left);
            self.step(STEP.min(limit.saturating_sub(self.passed())))?;
            let truth = Truth::of(self.world);
            let (running, plausible) = truth.matching(self.world);
            if running != plausible {
                self.count_relapse(&truth);
            }
            self.report_progress();
            // The sizes of the views are cheap to compare, and the end gets the full comparison.
            if running == plausible && (self.passed() < end || truth.is_shared(self.world)) {
                if let Some(since) = wrong_since.take() {
                    left = left.saturating_sub(self.passed() - since);
                }
            } else if *wrong_since.get_or_insert(self.passed()) + left <= self.passed() {
                let found = format!(
                    "they had agreed, but have been wrong again for {bound:?}: {}",
                    self.world.views()
                );
                return Ok(Some(self.world.failure(&convergence(bound), found)));
            }
        }
        Ok(None)
    }

    /// Returns the seconds until all views agree, or `None` if they do not within `limit`.
    pub(super) fn converge(&mut self, limit: Duration) -> Result<Option<f64>, Failure> {
        let start = self.world.now();
        while !self.report.stopped {
            let left = limit - self.world.now().since(start);
            if self.step_to_agreement(STEP.min(left))? {
                return Ok(Some(self.world.now().since(start).as_secs_f64()));
            }
            if left <= STEP {
                break;
            }
            self.report_progress();
        }
        Ok(None)
    }
}
