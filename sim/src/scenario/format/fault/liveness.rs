//! Which nodes can be running when a fault or work begins, as far as the scenario's text tells.

use std::time::Duration;

use super::{Course, Fault};
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::model::Model;
use crate::scenario::format::values::nodes::Nodes;
use crate::scenario::format::work::Work;

/// Predicts which nodes may be running or down at a given time.
pub(in crate::scenario) struct Liveness<'a> {
    pub(in crate::scenario) scenario: &'a Model,
}

impl Liveness<'_> {
    pub(in crate::scenario) fn has_keys(&self) -> bool {
        let mut given = self.scenario.faults.iter().map(|it| it.keys.is_some());
        let mut groups = self.scenario.groups.iter().map(|it| it.keys.is_some());
        !self.scenario.cluster.keys.is_empty() || given.any(|it| it) || groups.any(|it| it)
    }

    fn is_late(&self, node: usize) -> bool {
        let cluster = &self.scenario.cluster;
        node >= cluster.nodes - cluster.late
    }

    /// Returns `true` if a matching fault or work that starts no later than `by` may affect the
    /// node.
    fn may_be_affected(&self, node: usize, by: Duration, of: Kinds) -> bool {
        let count = self.scenario.cluster.nodes;
        let mut faults = self.scenario.faults.iter().filter(|it| it.at.0 <= by);
        let mut work = self.scenario.work.iter().filter(|it| it.from.0 <= by);
        let worked_on = |it: &Work| {
            let mut it = it.clone();
            it.nodes_mut().any(|nodes| nodes.may_include(node, count))
        };
        faults.any(|it| (of.fault)(it) && it.may_affect(node, count))
            || work.any(|it| (of.work)(it) && worked_on(it))
    }

    /// Rejects nodes that cannot be down or separated from the cluster at that time.
    pub(in crate::scenario) fn can_join(
        &self,
        key: &str,
        nodes: &Nodes,
        by: Duration,
    ) -> Result<(), Invalid> {
        let mut faults = self.scenario.faults.iter().filter(|it| it.at.0 <= by);
        let divided = faults.any(Fault::divides);
        let apart = Kinds {
            fault: |it| it.join.is_none() && it.query.is_none(),
            work: |it| it.leave.is_some() || it.churn.is_some(),
        };
        let can = |node| divided || self.is_late(node) || self.may_be_affected(node, by, apart);
        self.all(nodes, can)
            .map_or(Ok(()), |node| Err(runs_already(key, node)))
    }

    /// Rejects nodes that cannot be down at that time.
    pub(in crate::scenario) fn can_start(
        &self,
        key: &str,
        nodes: &Nodes,
        by: Duration,
    ) -> Result<(), Invalid> {
        let away = Kinds {
            fault: |it| it.course().is_some_and(Course::begins_away),
            work: |it| it.leave.is_some() || it.churn.is_some(),
        };
        let can = |node| self.is_late(node) || self.may_be_affected(node, by, away);
        self.all(nodes, can)
            .map_or(Ok(()), |node| Err(runs_already(key, node)))
    }

    /// Returns the first node that fails the predicate. A random selection fails only if every node
    /// does.
    fn all(&self, nodes: &Nodes, mut is: impl FnMut(usize) -> bool) -> Option<usize> {
        let count = self.scenario.cluster.nodes;
        match nodes.fixed(count) {
            Some(fixed) => fixed.into_iter().find(|node| !is(*node)),
            None => (!(0..count).any(is)).then_some(count.min(2) - 1),
        }
    }

    /// Rejects a selection in which no node can be running during `time`.
    pub(in crate::scenario) fn runs(
        &self,
        key: &str,
        nodes: &Nodes,
        time: (Duration, Duration),
    ) -> Result<(), Invalid> {
        let count = self.scenario.cluster.nodes;
        let Some(fixed) = nodes.fixed(count) else {
            return Ok(());
        };
        if fixed.iter().any(|node| self.may_run(*node, time)) {
            return Ok(());
        }
        let value = format!("{nodes}, none of which is running at that time");
        Err(Invalid::new(key, value, "at least one running node"))
    }

    fn may_run(&self, node: usize, (from, until): (Duration, Duration)) -> bool {
        let starts = Kinds {
            fault: |it| match it.course() {
                Some(Course::Start | Course::Replaced) => true,
                Some(Course::Away) => it.lasts.is_some(),
                _ => false,
            },
            work: |it| it.join.is_some() || it.churn.is_some(),
        };
        let count = self.scenario.cluster.nodes;
        let mut faults = self.scenario.faults.iter().filter(|it| it.at.0 < from);
        let gone = faults.any(|it| {
            let held = |nodes: &Nodes| !nodes.is_drawn() && nodes.may_include(node, count);
            it.course() == Some(Course::Away)
                && it.lasts.is_none()
                && it.clone().nodes_mut().into_iter().any(|it| held(it))
        });
        !self.is_late(node) && !gone || self.may_be_affected(node, until, starts)
    }
}

/// Predicates that select faults and work.
#[derive(Clone, Copy)]
struct Kinds {
    fault: fn(&Fault) -> bool,
    work: fn(&Work) -> bool,
}

fn runs_already(key: &str, node: usize) -> Invalid {
    let value = format!("node {node}, which is already running");
    let accepted = "nodes that start late (`cluster.late`) or were stopped earlier";
    Invalid::new(key, value, accepted)
}
