//! Tracks running nodes that are marked as failed, by which nodes and why.

use serf_core::{Event, MemberEvent, MemberEventKind};

use super::incidents::{Excuse, Incidents};
use super::views::FailureViews;
use crate::world::{NetworkChange, Observation, Operation, What};

/// Tracks failure verdicts. The counts depend only on the observations.
#[derive(Debug, Clone, Default)]
pub(crate) struct Verdicts {
    views: FailureViews,
    pub(super) incidents: Incidents,
}

impl Verdicts {
    /// Processes one observation. Returns the likely cause if it starts a new incident for a
    /// running node.
    pub(crate) fn observe(&mut self, seen: &Observation<'_>) -> Option<Excuse> {
        let at = seen.at;
        let node = seen.node;
        let world = seen.world;
        match seen.what {
            What::Started { .. } => self.views.start(node, world.name(node)),
            What::Event(Event::Member(change)) => return self.member_event(seen, change),
            // Other nodes' suspicions are observed at those nodes.
            What::Event(Event::Suspected { member, by }) if by == world.name(node) => {
                if let Some(index) = seen.index_of(member) {
                    let incarnation = member.incarnation();
                    self.incidents.suspected(seen, index, incarnation);
                }
            }
            What::Event(Event::Refuted { .. }) => self.incidents.refuted(at, node),
            What::Waits { until, ticked } => {
                self.incidents.waits(ticked);
                if until.is_none() {
                    // A node that has left has no view.
                    self.views.forget(node);
                }
            }
            What::Done(operation) => {
                if operation == Operation::Crash {
                    self.views.forget(node);
                }
                self.incidents.done(seen, operation);
            }
            What::Network(NetworkChange::Forge) => self.incidents.forged(at),
            _ => {}
        }
        None
    }

    fn member_event(&mut self, seen: &Observation<'_>, change: &MemberEvent) -> Option<Excuse> {
        let failed = change.kind == MemberEventKind::Failed;
        // Fast path: most events are joins while no member is marked as failed.
        if !failed && self.views.of(seen.node) == 0 && self.incidents.none_is_open() {
            return None;
        }
        let member = seen.index_of(&change.member)?;
        self.views.set(seen.node, member, failed);
        let holders = self.views.about(member);
        if !failed {
            if holders == 0 {
                self.incidents.over(seen.at, member);
            }
            return None;
        }
        if holders == 1 {
            // The last node that listed it as failed may have stopped without an event.
            self.incidents.close(member);
        }
        self.incidents.failed(seen, member, change, holders)
    }

    /// Describes the incident that this observation has started: who marked whom as failed, and why.
    pub(crate) fn explain(&self, seen: &Observation<'_>) -> String {
        let What::Event(Event::Member(change)) = seen.what else {
            return String::new();
        };
        self.incidents.explain(seen, change)
    }

    /// Makes equal views share their memory.
    pub(crate) fn share(&mut self) {
        self.views.rows.share();
    }

    /// Returns the number of incidents, and how many are unexplained. A node that recovers and
    /// fails again counts twice.
    pub(crate) fn counts(&self) -> (u64, u64) {
        let counts = self.incidents.counts();
        let unexplained = counts.get(&Excuse::None).copied();
        (counts.values().sum(), unexplained.unwrap_or_default())
    }
}
