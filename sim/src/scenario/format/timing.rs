//! When a scenario's faults and work end, and how long it must therefore last.

use std::time::Duration;

use super::fault::{Course, Fault};
use super::model::Model;
use crate::check::settling_time;

impl Model {
    /// Returns when the last fault ends that can concern the views.
    #[must_use]
    pub fn calm_from(&self) -> Duration {
        self.end_of(|_| true)
    }

    /// Returns when the deadline for convergence begins. A negligible fault does not postpone that.
    pub(in crate::scenario) fn converging_from(&self) -> Duration {
        self.end_of(|fault| !self.is_negligible(fault))
    }

    /// Returns when the last fault or work ends that changes the cluster itself, for example by stopping a node.
    pub(in crate::scenario) fn changing_until(&self) -> Duration {
        self.end_of(|fault| !is_hindrance(fault))
    }

    /// Returns the other faults that can concern the views, unless they are negligible.
    pub(in crate::scenario) fn hindrances(&self) -> impl Iterator<Item = &Fault> {
        self.faults.iter().filter(|fault| {
            is_hindrance(fault) && fault.delays_convergence() && !self.is_negligible(fault)
        })
    }

    /// Returns when the last fault ends for which a run goes on beyond `lasts`. A negligible one that has begun by then
    /// must not lengthen the run, which would lower its mean traffic.
    pub(in crate::scenario) fn runs_until(&self) -> Duration {
        self.end_of(|fault| !self.is_negligible(fault) || fault.at >= self.lasts)
    }

    fn end_of(&self, counts: impl Fn(&Fault) -> bool) -> Duration {
        let faults = self
            .faults
            .iter()
            .filter(|fault| fault.delays_convergence() && counts(fault));
        let faults = faults.map(|fault| fault.end(self.cluster.nodes).unwrap_or(fault.at.0));
        let work = self.work.iter();
        let work = work.filter_map(|work| work.disturbs_until(self.lasts.0));
        faults.chain(work).max().unwrap_or_default()
    }

    /// Returns when the last work ends.
    pub(in crate::scenario) fn busy_until(&self) -> Duration {
        let work = self.work.iter();
        work.map(|it| it.end(self.lasts.0))
            .max()
            .unwrap_or_default()
    }

    /// Returns the shortest duration in which every expectation can be judged.
    pub(in crate::scenario) fn least(&self) -> Duration {
        let expect = &self.expect;
        let bounds = [
            expect.converged_within,
            expect.delivered_to_all_within,
            expect.caught_up_within,
            expect.answered_by_all_within,
            expect.detected_within,
        ];
        let bounds = bounds.into_iter().flatten().map(|bound| bound.0);
        let params = self.config.params().ok();
        let settling = params.and_then(|params| settling_time(&params, self.cluster.nodes));
        let settled = self.calm_from() + bounds.chain(settling).max().unwrap_or_default();
        let asked = self.faults.iter().filter(|fault| fault.query.is_some());
        let answered = expect.answered_by_all_within.unwrap_or_default().0;
        let answered = asked.map(|fault| fault.at.0 + answered);
        answered.max().unwrap_or_default().max(settled)
    }
}

/// Returns `true` if a fault leaves all nodes running.
fn is_hindrance(fault: &Fault) -> bool {
    fault.course() == Some(Course::Lasting)
}
