//! The faults that leave all nodes running, and which of them has had a running node marked as failed.

use std::time::Duration;

use serf_core::Instant;

use crate::node_set::NodeSet;
use crate::scenario::format::fault::Fault;
use crate::world::World;

/// For how long after its end a fault may still have a node marked as failed.
pub(super) const AFTERMATH: Duration = Duration::from_secs(60);

/// The share of a recurring fault's occurrences that may be longer than its longest.
const RARE: f64 = 1e-6;

/// A fault that leaves all nodes running.
#[derive(Debug)]
pub(super) struct Hindrance {
    pub(super) from: Instant,
    pub(super) until: Option<Instant>,
    /// The nodes whose deadline stands still while it lasts.
    pub(super) delayed: NodeSet,
    force: Force,
}

/// Whether a fault can silence a node for a probe interval.
#[derive(Debug)]
enum Force {
    /// It only loses or delays some packets, or stops nodes briefly.
    Mild,
    /// It has done so if one of these nodes was held for that long.
    Holds(Vec<usize>),
    Cuts,
}

impl Force {
    fn of(fault: &Fault, world: &World) -> Self {
        let recurrence = fault
            .recur
            .as_ref()
            .map(|recur| recur.lasts.exceeded_by(RARE));
        let flap = fault.link.as_ref().and_then(|links| links.flap);
        let stutter = fault.stutter.as_ref().map(|stutter| stutter.stops.0);
        let mut limits = [recurrence, flap.map(|flap| flap.down.0), stutter]
            .into_iter()
            .flatten();
        let link_loss = fault.link.as_ref().and_then(|links| links.loss);
        let loss = link_loss.or(fault.network.as_ref().map(|network| network.loss));
        match fault.kind() {
            _ if limits.any(|longest| longest < world.params.probe_interval) => Self::Mild,
            "pause" | "block" | "stutter" | "slow" | "starve" => {
                Self::Holds(fault.touched(world.len(), world.seed()))
            }
            "partition" | "firewall" => Self::Cuts,
            _ if loss.is_some_and(|loss| loss.0 >= 1.0) => Self::Cuts,
            _ => Self::Mild,
        }
    }
}

impl Hindrance {
    pub(super) fn new(fault: &Fault, world: &World) -> Self {
        let count = world.len();
        let mut copy = fault.clone();
        let sides = copy.nodes_mut();
        let faces_all = sides.len() < 2 || sides.iter().any(|side| side.is_all());
        let delayed = match fault.kind() {
            // The hosts measure what these really cost.
            "pause" | "block" | "stutter" | "slow" => Vec::new(),
            "partition" | "link" | "firewall" if faces_all => Vec::from_iter(0..count),
            _ => fault.touched(count, world.seed()),
        };
        Self {
            from: world.now() + fault.at.0,
            until: fault.end(count).map(|end| world.now() + end),
            delayed: delayed.into_iter().collect(),
            force: Force::of(fault, world),
        }
    }

    /// Returns when the deadline begins if this fault changes a view.
    pub(super) fn restart(&self) -> Instant {
        self.until.unwrap_or(self.from)
    }

    /// Returns `true` if it may have had a node marked as failed at this time.
    pub(super) fn explains(&self, at: Instant, probe_interval: Duration) -> bool {
        let is_outage = |until: Instant| until.since(self.from) >= probe_interval;
        self.from <= at
            && self
                .until
                .is_none_or(|until| is_outage(until) && at <= until + AFTERMATH)
    }

    /// Like [`explains`](Self::explains), and it has silenced a node, which is enough to have that marked.
    pub(super) fn suffices(&self, world: &World, at: Instant) -> bool {
        let probe = world.params.probe_interval;
        let was_held = |&node: &usize| {
            let mut holds = world.hosts[node].holds.after(at - AFTERMATH, world.now());
            holds.any(|gap| gap.from <= at && gap.length() >= probe)
        };
        self.explains(at, probe)
            && match &self.force {
                Force::Mild => false,
                Force::Holds(nodes) => nodes.iter().any(was_held),
                Force::Cuts => true,
            }
    }
}
