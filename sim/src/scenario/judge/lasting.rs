//! The expectations about the time while a network fault lasts: `settles_within`, `endures` and `sides`.

use crate::check::Settles;
use crate::scenario::format::fault::Fault;
use crate::scenario::format::model::Model;
use crate::scenario::format::tables::sides::SideBounds;
use crate::scenario::report::Report;
use crate::scenario::report::impact::Impact;
use crate::{Failure, World};

impl Model {
    /// Starts to record the figures of each side. The many overlapping faults of an audit have no useful sides.
    pub(in crate::scenario) fn measure_impact(&self, world: &mut World) {
        let is_wanted = !self.expect.audit || !self.expect.sides.is_empty();
        if is_wanted && self.faults.iter().any(Fault::divides) {
            world.check(Impact::new(self, world));
        }
    }

    /// Fails if one of these expectations is violated, or had nothing to judge.
    pub(in crate::scenario) fn judge_lasting(
        &self,
        world: &World,
        report: &Report,
    ) -> Result<(), Failure> {
        if let Some(found) = world.find_check().and_then(Settles::violation) {
            return Err(world.failure(Settles::NAME, found.to_owned()));
        }
        // The phase of `endures` makes sure by itself that it is judged.
        if let (Some(time), None) = (self.expect.settles_within, self.expect.endures)
            && report.tally(Settles::SECONDS) == Some(0)
        {
            let found =
                format!("no network fault stayed as it was for over {time}, among healthy nodes");
            return Err(world.failure("there are lasting faults", found));
        }
        for bound in self.expect.sides.iter().flat_map(SideBounds::bounds) {
            let requirement = bound.requirement();
            let Some(worst) = bound.worst(world, self.cluster.nodes) else {
                let found =
                    format!("no side had that period, work or partition for: {requirement}");
                return Err(world.failure("there are figures for each limit", found));
            };
            if !worst.is_within {
                world.set_symptom(worst.culprit.and_then(|culprit| culprit.symptom));
                return Err(Failure {
                    at: worst.culprit.map_or(world.now(), |culprit| culprit.at),
                    ..world.failure(&requirement, worst.found)
                });
            }
            if let Some(side) = bound.open_side(world, self.cluster.nodes) {
                let found = format!(
                    "undecided, because the run ended first: {side} had not noticed it. Raise `lasts`"
                );
                return Err(world.failure(&format!("the run decides whether {requirement}"), found));
            }
        }
        Ok(())
    }

    /// Returns each of these requirements with its result in a successful run.
    pub(super) fn lasting_requirements(&self, report: &Report) -> Vec<(String, String)> {
        let bounds = self.expect.sides.iter().flat_map(SideBounds::bounds);
        let mut all =
            Vec::from_iter(bounds.map(|bound| (bound.requirement(), "passed".to_owned())));
        if self.expect.settles_within.is_some() || self.expect.endures.is_some() {
            let [seconds, operations] =
                [Settles::SECONDS, Settles::JUDGED].map(|what| report.tally(what).unwrap_or(0));
            all.push((
                Settles::NAME.to_owned(),
                format!("{seconds} s and {operations} operations judged"),
            ));
        }
        all
    }
}
