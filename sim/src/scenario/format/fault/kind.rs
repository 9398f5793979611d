//! The interface that each kind of fault implements.

use std::time::Duration;

use super::{Fault, Liveness};
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::nodes::{Node, Nodes};
use crate::scenario::format::values::units::Span;

/// A kind of fault: its validation, effect and counters. A type that several kinds share, such as
/// [`Affected`](super::Affected), implements this once per marker type `Of`.
pub(in crate::scenario) trait Kind<Of = Self> {
    /// How the fault evolves over time.
    const COURSE: Course;
    /// The [counters](crate::FaultCounts) that show that it occurred, if any.
    const COUNTED: &'static [&'static str];
    /// Whether it can separate running nodes from each other.
    const DIVIDES: bool = false;

    /// Returns its node selections.
    fn nodes_mut(&mut self) -> Vec<&mut Nodes>;

    /// Returns its single nodes, with their scenario keys.
    fn singles_mut(&mut self) -> Vec<(&'static str, &mut Node)> {
        Vec::new()
    }

    /// Returns its duration in a cluster of this size, if its own fields determine that.
    fn takes(&self, _count: usize) -> Option<Duration> {
        None
    }

    /// Rejects values that are out of range or could have no effect. Node indices are already
    /// validated.
    fn accept(&self, _case: &Case<'_>) -> Result<(), Invalid> {
        Ok(())
    }

    /// Schedules the fault.
    fn plan(&self, plan: &mut Plan<'_>);

    /// Returns the nodes that need a snapshot for this fault.
    fn snapshot_nodes(&self) -> Option<&Nodes> {
        None
    }

    /// Returns details for the fault's label.
    fn details(&self) -> Option<String> {
        None
    }
}

/// How a fault evolves after it starts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::scenario) enum Course {
    /// An instantaneous operation.
    Once,
    /// Nodes start.
    Start,
    /// It lasts for its duration, or until the run ends.
    Lasting,
    /// Nodes are down for its duration, or permanently.
    Away,
    /// Like `Away`, but without a duration the nodes restart immediately.
    Replaced,
}

impl Course {
    /// Returns `true` if the fault is instantaneous, and so cannot have a duration.
    pub(super) fn is_momentary(self) -> bool {
        matches!(self, Self::Once | Self::Start)
    }

    /// Returns `true` if the fault starts by stopping nodes.
    pub(in crate::scenario) fn begins_away(self) -> bool {
        matches!(self, Self::Away | Self::Replaced)
    }
}

/// The constants of a [`Kind`].
#[derive(Debug, Clone, Copy)]
pub(in crate::scenario) struct About {
    pub(in crate::scenario) course: Course,
    pub(in crate::scenario) counted: &'static [&'static str],
    pub(in crate::scenario) divides: bool,
}

impl About {
    pub(super) const fn new<Of, K: Kind<Of>>() -> Self {
        Self {
            course: K::COURSE,
            counted: K::COUNTED,
            divides: K::DIVIDES,
        }
    }
}

/// The context for validating one fault.
pub(in crate::scenario) struct Case<'a> {
    /// The fault's key, such as `fault.0.drift`.
    pub(super) key: String,
    pub(super) fault: &'a Fault,
    pub(super) liveness: &'a Liveness<'a>,
    /// Its start and end.
    pub(super) time: (Duration, Duration),
}

impl Case<'_> {
    pub(super) fn count(&self) -> usize {
        self.liveness.scenario.cluster.nodes
    }

    pub(super) fn lasts(&self) -> Option<Span> {
        self.fault.lasts
    }

    /// Returns an error for a field, such as `.ppm`, or for the whole fault.
    pub(super) fn refuse(
        &self,
        field: &str,
        value: impl ToString,
        accepted: &str,
    ) -> Result<(), Invalid> {
        let key = format!("{}{field}", self.key);
        Err(Invalid::new(&key, value.to_string(), accepted))
    }

    /// Rejects a permanent stop of nodes if none is running. Nodes that will restart may already be
    /// down.
    pub(super) fn may_go(&self, nodes: &Nodes) -> Result<(), Invalid> {
        match self.lasts() {
            Some(_) => Ok(()),
            None => self.runs(nodes),
        }
    }

    /// Rejects a selection in which no node runs during the fault.
    pub(super) fn runs(&self, nodes: &Nodes) -> Result<(), Invalid> {
        self.liveness.runs(&self.key, nodes, self.time)
    }
}
