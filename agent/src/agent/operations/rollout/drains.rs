//! Which drains a turn makes and ends. Performs no I/O.
//!
//! The reason of a roll-out's drain has its id. The drain belongs to that roll-out, and to later ones that run the same
//! handler for the same services, because only those can repair what has gone wrong. A turn ends no other drain.
//!
//! A host or an instance can have only one drain. A turn that fails behind the drain of another handler therefore adds
//! its id to the reason, and the drain ends once each of those roll-outs has been repaired.

use std::collections::BTreeSet;

use super::ledger::{Ledger, Record};
use super::messages::{Step, Terms};
use crate::discovery::service::{Drained, ROLLOUT_DRAIN, WHOLE_HOST};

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
    all: Vec<Drain>,
}

#[derive(Debug)]
struct Drain {
    id: String,
    service: String,
    reason: String,
    /// Whether it belongs to this roll-out, alone or with others.
    is_own: bool,
    /// Whether this roll-out would have made it, if no other roll-out had.
    is_wanted: bool,
    /// The roll-outs to which it belongs, and that this one cannot repair.
    others: Vec<Owner>,
}

#[derive(Debug)]
struct Owner {
    rollout: String,
    cause: String,
    /// The instances that were down before its step.
    ignored: BTreeSet<String>,
}

/// Returns the ids of the roll-outs to which a drain belongs. An operator's has none.
pub(super) fn owners(drain: &Drained) -> Vec<&str> {
    let text = drain.reason.strip_prefix(ROLLOUT_DRAIN);
    let ids = text.and_then(|it| it.split(' ').next());
    ids.into_iter().flat_map(|it| it.split(',')).collect()
}

impl Drain {
    fn is_operators(&self) -> bool {
        !self.is_own && self.others.is_empty()
    }

    fn is_foreign(&self) -> bool {
        !self.is_own || !self.others.is_empty()
    }

    fn covers(&self, instance: &str) -> bool {
        self.id == instance || self.id == WHOLE_HOST
    }

    fn other_ids(&self) -> impl Iterator<Item = &str> {
        self.others.iter().map(|it| it.rollout.as_str())
    }

    fn change(&self, to: Option<String>) -> Change {
        Change {
            id: self.id.clone(),
            service: self.service.clone(),
            from: Some(self.reason.clone()),
            to,
        }
    }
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
        let owner = |id: &str| {
            let status = ledger.get(id).map(|it| it.status.clone());
            let status = status.unwrap_or_default();
            Owner {
                rollout: id.to_owned(),
                cause: status.detail,
                ignored: status.ignored,
            }
        };
        let is_draining = ledger.get(&step.id).is_some_and(|it| it.options.drain);
        let classify = |drain: Drained| {
            let is_own = |id: &&str| {
                *id == step.id || ledger.get(id).is_some_and(|it| can_repair(it, &drain))
            };
            let (own, others): (Vec<_>, Vec<_>) = owners(&drain).into_iter().partition(is_own);
            let is_own = !own.is_empty();
            let others = Vec::from_iter(others.into_iter().map(owner));
            let is_in_scope = match drain.id == WHOLE_HOST {
                true => terms.services.is_empty(),
                false => terms.services.contains(&drain.service),
            };
            Drain {
                id: drain.id,
                service: drain.service,
                reason: drain.reason,
                is_own,
                is_wanted: is_draining && is_in_scope && !others.is_empty(),
                others,
            }
        };
        Self {
            rollout: step.id.clone(),
            all: all.into_iter().map(classify).collect(),
        }
    }

    pub(super) fn has_own(&self) -> bool {
        self.all.iter().any(|it| it.is_own)
    }

    pub(super) fn has_foreign(&self) -> bool {
        self.all.iter().any(Drain::is_foreign)
    }

    /// Returns whether an instance stays out of service after a turn that succeeds.
    pub(super) fn keeps_out(&self, instance: &str) -> bool {
        let mut all = self.all.iter();
        all.any(|it| it.is_foreign() && it.covers(instance))
    }

    /// Returns whether something else may be why an instance is down: an operator has drained it, or another
    /// roll-out has found it up and has then failed.
    pub(super) fn excuses(&self, instance: &str) -> bool {
        let found_it_up = |owner: &Owner| !owner.ignored.contains(instance);
        let mut drains = self.all.iter().filter(|it| it.covers(instance));
        drains.any(|it| it.is_operators() || it.others.iter().any(found_it_up))
    }

    /// Drains the host or, if the terms name services, their `instances`, each given with its service. A drain that
    /// exists keeps its reason.
    pub(super) fn begin(&self, terms: &Terms, instances: &[(String, String)]) -> Vec<Change> {
        let host = [(WHOLE_HOST.to_owned(), WHOLE_HOST.to_owned())];
        let wanted = match terms.services.is_empty() && !instances.is_empty() {
            true => Vec::from_iter(&host),
            false => Vec::from_iter(instances.iter().filter(|it| terms.covers(&it.1))),
        };
        let exists = |id: &str| self.all.iter().any(|it| it.id == id);
        let change = |(id, service): &(String, String)| Change {
            id: id.clone(),
            service: service.clone(),
            from: None,
            to: Some(self.in_progress()),
        };
        let missing = wanted.into_iter().filter(|(id, _)| !exists(id));
        missing.map(change).collect()
    }

    /// Ends the drains of a turn in which the step has not run. Those of an earlier failure stay.
    pub(super) fn skip(&self) -> Vec<Change> {
        let mut changes = self.restore();
        changes.retain(|change| change.from == Some(self.in_progress()));
        changes
    }

    /// Ends the drains of a turn that has succeeded. One that also belongs to others is left to them.
    pub(super) fn restore(&self) -> Vec<Change> {
        let leave = |drain: &Drain| {
            let latest = drain.others.first();
            drain.change(latest.map(|it| failure(drain.other_ids(), &it.cause)))
        };
        self.all.iter().filter(|it| it.is_own).map(leave).collect()
    }

    /// Keeps the drains of a turn that has failed, with the cause as their reason.
    pub(super) fn keep(&self, cause: &str) -> Vec<Change> {
        let hold = |drain: &Drain| {
            let ids = [self.rollout.as_str()].into_iter().chain(drain.other_ids());
            drain.change(Some(failure(ids, cause)))
        };
        let held = self.all.iter().filter(|it| it.is_own || it.is_wanted);
        held.map(hold).collect()
    }

    /// Returns the reason of a drain during the turn.
    fn in_progress(&self) -> String {
        format!("{ROLLOUT_DRAIN}{} is in progress", self.rollout)
    }
}

/// Returns the reason of a drain after these roll-outs have failed, the first of them with `cause`. The ids come first,
/// because a long reason is cut.
fn failure<'a>(rollouts: impl Iterator<Item = &'a str>, cause: &str) -> String {
    let ids = Vec::from_iter(rollouts);
    let verb = if ids.len() == 1 { "has" } else { "have" };
    let ids = ids.join(",");
    format!("{ROLLOUT_DRAIN}{ids} {verb} failed here: {cause}")
}
