//! Which drains a turn makes and ends. Performs no I/O.
//!
//! The reason of a roll-out's drain has its id. The drain belongs to that roll-out, and to later ones that run the same
//! handler for the same services, because only those can repair what has gone wrong. A turn leaves all others alone.

use super::ledger::{Ledger, Record};
use super::messages::{Step, Terms};
use crate::discovery::service::{Drained, ROLLOUT_DRAIN, WHOLE_HOST};

/// Ends the reason of a drain during a turn.
const IN_PROGRESS: &str = "is in progress";

/// A change of one drain.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Change {
    pub(super) id: String,
    pub(super) service: String,
    /// Its reason before and after the change; `None` if there is no drain.
    pub(super) from: Option<String>,
    pub(super) to: Option<String>,
}

/// The drains of a host, as one roll-out sees them.
#[derive(Debug)]
pub(super) struct Drains {
    rollout: String,
    own: Vec<Drained>,
    foreign: Vec<Drained>,
}

/// Returns the id of the roll-out that has made a drain.
pub(super) fn maker(drain: &Drained) -> Option<&str> {
    drain.reason.strip_prefix(ROLLOUT_DRAIN)?.split(' ').next()
}

impl Drains {
    pub(super) fn new(all: Vec<Drained>, ledger: &Ledger, step: &Step, terms: &Terms) -> Self {
        let can_repair = |earlier: &Record, drain: &Drained| {
            earlier.step.name == step.name
                && match drain.id == WHOLE_HOST {
                    true => earlier.services.iter().all(|it| terms.covers(it)),
                    false => terms.covers(&drain.service),
                }
        };
        let is_own = |drain: &Drained| {
            maker(drain).is_some_and(|id| {
                id == step.id || ledger.get(id).is_some_and(|it| can_repair(it, drain))
            })
        };
        let (own, foreign) = all.into_iter().partition(is_own);
        Self {
            rollout: step.id.clone(),
            own,
            foreign,
        }
    }

    pub(super) fn has_own(&self) -> bool {
        !self.own.is_empty()
    }

    pub(super) fn has_foreign(&self) -> bool {
        !self.foreign.is_empty()
    }

    /// Returns whether an instance stays out of service after a turn that succeeds.
    pub(super) fn keeps_out(&self, instance: &str) -> bool {
        let mut foreign = self.foreign.iter();
        foreign.any(|drain| drain.id == instance || drain.id == WHOLE_HOST)
    }

    /// Drains the host or, if the terms name services, their `instances`, each given with its service. A drain that
    /// exists keeps its reason.
    pub(super) fn begin(&self, terms: &Terms, instances: &[(String, String)]) -> Vec<Change> {
        let host = [(WHOLE_HOST.to_owned(), WHOLE_HOST.to_owned())];
        let wanted = match terms.services.is_empty() && !instances.is_empty() {
            true => Vec::from_iter(&host),
            false => Vec::from_iter(instances.iter().filter(|it| terms.covers(&it.1))),
        };
        let exists = |id: &str| self.own.iter().chain(&self.foreign).any(|it| it.id == id);
        let change = |(id, service): &(String, String)| Change {
            id: id.clone(),
            service: service.clone(),
            from: None,
            to: Some(self.reason(IN_PROGRESS)),
        };
        let missing = wanted.into_iter().filter(|(id, _)| !exists(id));
        missing.map(change).collect()
    }

    /// Ends the drains of a turn in which the step has not run. Those of an earlier failure stay.
    pub(super) fn skip(&self) -> Vec<Change> {
        let mut changes = self.restore();
        changes.retain(|change| change.from == Some(self.reason(IN_PROGRESS)));
        changes
    }

    /// Ends the drains of a turn that has succeeded.
    pub(super) fn restore(&self) -> Vec<Change> {
        self.replace_own(None)
    }

    /// Keeps the drains of a turn that has failed, with the cause as their reason.
    pub(super) fn keep(&self, cause: &str) -> Vec<Change> {
        self.replace_own(Some(&self.reason(&format!("has failed here: {cause}"))))
    }

    fn replace_own(&self, reason: Option<&str>) -> Vec<Change> {
        let change = |drain: &Drained| Change {
            id: drain.id.clone(),
            service: drain.service.clone(),
            from: Some(drain.reason.clone()),
            to: reason.map(str::to_owned),
        };
        self.own.iter().map(change).collect()
    }

    fn reason(&self, state: &str) -> String {
        format!("{ROLLOUT_DRAIN}{} {state}", self.rollout)
    }
}
