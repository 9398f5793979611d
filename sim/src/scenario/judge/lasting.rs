//! The expectations about the time while a network fault lasts: `settles_within`, `endures` and `sides`.

use super::evidence::Evidence;
use super::sides::Bound;
use crate::World;
use crate::check::Settles;
use crate::scenario::format::fault::Fault;
use crate::scenario::format::model::Model;
use crate::scenario::report::Report;
use crate::scenario::report::impact::Impact;

impl Model {
    /// Starts to record the figures of each side. The many overlapping faults of an audit have no useful sides.
    pub(in crate::scenario) fn measure_impact(&self, world: &mut World) {
        let is_wanted = !self.expect.audit || !self.expect.sides.is_empty();
        if is_wanted && self.faults.iter().any(Fault::divides) {
            world.check(Impact::new(self, world));
        }
    }

    /// Returns the evidence that the cluster settles while a fault lasts.
    pub(super) fn settling_evidence(&self, world: &World, report: &Report) -> Option<Evidence> {
        let expect = &self.expect;
        (expect.settles_within.is_some() || expect.endures.is_some()).then_some(())?;
        let mut evidence = Evidence::new(
            self.settling_key(),
            Settles::NAME.to_owned(),
            "lasting faults",
        );
        // A violation that has ended the run is reported elsewhere, together with the drawn fault.
        let has_ended = world.was_ended_by(Settles::NAME);
        let violation = world.find_check().and_then(Settles::violation);
        evidence.account.violation = violation.filter(|_| !has_ended).cloned();
        match (expect.settles_within, expect.endures) {
            (Some(time), None) => {
                evidence.account.met = report.tally(Settles::SECONDS).unwrap_or(0);
                evidence.account.open = world.find_check().and_then(Settles::open);
                evidence.why_untested = Some(format!(
                    "no network fault stayed as it was for over {time}, while no node started, stopped or had an outage"
                ));
            }
            // The phase that `endures` adds reports by itself if it could not be judged.
            _ => evidence.account.met = 1,
        }
        Some(evidence)
    }

    fn settling_key(&self) -> &'static str {
        match self.expect.endures {
            Some(_) => "endures",
            None => "settles_within",
        }
    }

    /// Returns each limit of `[[expect.sides]]` with its key.
    fn side_bounds(&self) -> impl Iterator<Item = (String, Bound<'_>)> {
        let entries = self.expect.sides.iter().enumerate();
        entries.flat_map(|(nth, entry)| {
            let bounds = entry.bounds().into_iter();
            bounds.map(move |bound| (format!("sides.{nth}.{}", bound.key), bound))
        })
    }

    /// Returns the evidence for each of those limits.
    pub(super) fn side_evidence(&self, world: &World) -> Vec<Evidence> {
        let mut all = Vec::new();
        for (key, bound) in self.side_bounds() {
            let requirement = bound.requirement();
            let why = format!("no side had that period, work or partition for: {requirement}");
            let mut evidence = Evidence::new(&key, requirement, "figures for each limit");
            evidence.why_untested = Some(why);
            let account = &mut evidence.account;
            match bound.worst(world, self.cluster.nodes) {
                Some(worst) if worst.is_within => {
                    account.met = 1;
                    let open = bound.open_side(world, self.cluster.nodes);
                    account.open = open.map(|side| format!("{side} had not noticed it"));
                }
                Some(worst) => {
                    let at = worst.culprit.map_or(world.now(), |culprit| culprit.at);
                    let symptom = worst.culprit.and_then(|culprit| culprit.symptom);
                    account.add_unmet(at, at, worst.found, symptom);
                }
                None => {}
            }
            all.push(evidence);
        }
        all
    }

    /// Returns the key of each of these requirements, the requirement, and its result if it is met.
    pub(super) fn lasting_requirements(&self, report: &Report) -> Vec<[String; 3]> {
        let bounds = self.side_bounds();
        let mut all = Vec::from_iter(
            bounds.map(|(key, bound)| [key, bound.requirement(), "passed".to_owned()]),
        );
        if self.expect.settles_within.is_some() || self.expect.endures.is_some() {
            let [seconds, operations] =
                [Settles::SECONDS, Settles::JUDGED].map(|what| report.tally(what).unwrap_or(0));
            all.push([
                self.settling_key().to_owned(),
                Settles::NAME.to_owned(),
                format!("{seconds} s and {operations} operations judged"),
            ]);
        }
        all
    }
}
