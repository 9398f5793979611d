//! Trials of the recurring faults that are too rare to occur in the rounds.
//!
//! Unlike a pause, such a fault can make its node suspect others. So each trial has the cluster to
//! itself, and every suspicion in it counts.

use super::bench::{Bench, Silence};
use super::estimate::Outcome;
use super::round::worse;
use super::strata::Stratum;
use super::watch::Watch;
use crate::Failure;
use crate::rng::below;
use crate::scenario::format::fault::Fault;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::nodes::Nodes;
use crate::scenario::format::values::units::Span;

/// The trials of a stratum, which suffice for an extrapolation, and the failures that end them.
const TRIALS: u64 = 24;
const MOST_FAILURES: u64 = 8;

impl Bench<'_> {
    /// Injects single occurrences of a stratum, and adds their outcomes to it.
    pub(super) fn try_alone(
        &mut self,
        stratum: &mut Stratum,
        silence: &Silence,
    ) -> Result<(), Failure> {
        while stratum.sample.tried < TRIALS
            && stratum.sample.failed < MOST_FAILURES
            && !self.is_stopped()
        {
            let mut world = self.world()?;
            let lasts = stratum.draw_duration(&mut self.rng);
            let node = stratum.nodes[below(&mut self.rng, stratum.nodes.len() as u64) as usize];
            let mut fault = Fault {
                at: Span::default(),
                lasts: Some(Span(lasts)),
                recur: None,
                ..stratum.fault.clone()
            };
            if let Some(nodes) = fault.nodes_mut().into_iter().next() {
                *nodes = Nodes::these(&[node]);
            }
            fault.plan(&mut Plan::of(
                &fault,
                &mut world,
                &self.trial.network,
                &mut self.rng,
            ));
            let end = world.now() + lasts;
            self.settle(&mut world, end, silence)?;

            let suspicions = Watch::of(&world).suspicions.iter();
            let outcomes = suspicions.filter_map(|suspicion| silence.outcome(suspicion));
            let worst = outcomes.reduce(|one, other| worse(Some(one), other));
            let unsuspected = Outcome::Unsuspected(silence.quickest - lasts.as_secs_f64());
            stratum.sample.add(worst.unwrap_or(unsuspected));
        }
        Ok(())
    }
}
