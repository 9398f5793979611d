//! `expect.taken_for_failed`: a limit on running nodes that are marked as failed.

use serf_core::Instant;

use crate::check::{Check, Observation, Tally, describe};
use crate::chronicle::Verdicts;
use crate::world::World;

/// Counts the running nodes that are marked as failed, and explains the first one too many. The run
/// goes on, so that its report has the whole count.
#[derive(Debug, Default)]
pub(super) struct Marked {
    most: u64,
    verdicts: Verdicts,
    first: Option<(Instant, String)>,
}

impl Marked {
    pub(super) fn at_most(most: u64) -> Self {
        Self {
            most,
            ..Self::default()
        }
    }

    /// Returns the time and the description of the violation, if there is one.
    pub(super) fn violation(&self) -> Option<(Instant, String)> {
        let (at, what) = self.first.as_ref()?;
        Some((*at, format!("{what}; {} in the whole run", self.count())))
    }

    fn count(&self) -> u64 {
        self.verdicts.counts().0
    }
}

impl Check for Marked {
    describe! { "few running nodes are taken for failed", STARTED | EVENTS | WAITS | OPERATIONS }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        let is_new = self.verdicts.observe(seen).is_some();
        if is_new && self.first.is_none() && self.count() > self.most {
            self.first = Some((seen.at, self.verdicts.explain(seen)));
        }
        Ok(())
    }

    fn verify(&mut self, _world: &World) -> Result<(), String> {
        self.verdicts.share();
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![("running nodes taken for failed", self.count())]
    }
}
