//! `expect.taken_for_failed`: a limit on running nodes that are marked as failed.

use serf_core::Event;

use crate::check::{Account, Check, Observation, Tally, Violation, What, describe};
use crate::chronicle::Verdicts;
use crate::world::{Symptom, World};

/// Counts the running nodes that are marked as failed, and explains the first one too many. The run
/// goes on, so that its report has the whole count.
#[derive(Debug, Default)]
pub(super) struct Marked {
    most: u64,
    verdicts: Verdicts,
    first: Option<Violation>,
}

impl Marked {
    pub(in crate::scenario) fn at_most(most: u64) -> Self {
        Self {
            most,
            ..Self::default()
        }
    }

    /// Returns its one obligation, which covers the whole run.
    pub(super) fn account(&self) -> Account {
        let mut violation = self.first.clone();
        if let Some(violation) = &mut violation {
            violation.found += &format!("; {} in the whole run", self.count());
        }
        Account {
            met: u64::from(violation.is_none()),
            violation,
            open: None,
        }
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
            let member = match seen.what {
                What::Event(Event::Member(change)) => seen.index_of(&change.member),
                _ => None,
            };
            let at = seen.at;
            self.first = Some(Violation {
                at,
                found: self.verdicts.explain(seen),
                symptom: member.map(|member| Symptom::FalseFailure {
                    observer: seen.node,
                    at,
                    member,
                }),
            });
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
