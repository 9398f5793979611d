//! Repeats a failed run with a change, for as long as it can still have that failure.

use crate::scenario::format::model::Model;
use crate::scenario::report::Report;
use crate::scenario::shrink::{AFTER, failed_after};
use crate::{Failure, World};

impl Model {
    /// Runs a world until soon after the time of a failure. A later one would have other causes, even if it
    /// is of the same kind. Returns `None` once `goes_on` returns `false`.
    pub(super) fn rerun(
        &self,
        failed: &Report,
        world: Result<World, Failure>,
        goes_on: &mut dyn FnMut() -> bool,
    ) -> Option<Report> {
        let last = failed_after(failed) + AFTER;
        let mut is_wanted = true;
        let (mut report, _) = self.run_world(failed.seed, world, &mut |progress| {
            is_wanted = is_wanted && goes_on();
            is_wanted && progress.passed <= last
        });
        // The last steps of `expect.recovers` run to their end.
        if failed_after(&report) > last {
            report.failure = None;
        }
        is_wanted.then_some(report)
    }
}
