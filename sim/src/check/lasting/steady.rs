//! Tells a change of the network from a cut that is too brief to be an outage.

use serf_core::Instant;

use super::graph::Graph;
use crate::world::World;

/// The network as it has been since its last change. A cut that heals within a probe interval is no change.
#[derive(Debug, Clone)]
pub(super) struct Steady {
    pub(super) graph: Graph,
    pub(super) has_fault: bool,
    dead_links: usize,
    /// When a further cut has begun, if that has not healed yet.
    cut_at: Option<Instant>,
}

impl Steady {
    pub(super) fn of(world: &World) -> Self {
        let network = world.network.significant();
        Self {
            graph: Graph::of(world),
            has_fault: !network.is_usable(&world.params),
            dead_links: network.dead_links(),
            cut_at: None,
        }
    }

    /// Notes that the network has just been modified. Returns `true` if that begins or ends a cut which is brief so far.
    pub(super) fn tolerates(&mut self, world: &World) -> bool {
        if self.outage(world).is_some() {
            return false;
        }
        if world.network.significant().dead_links() > self.dead_links {
            self.cut_at.get_or_insert(world.now());
            return true;
        }
        self.cut_at.take().is_some() && Graph::of(world) == self.graph
    }

    /// Returns when a further cut has begun, once it has lasted for a probe interval.
    pub(super) fn outage(&self, world: &World) -> Option<Instant> {
        self.cut_at
            .filter(|&at| world.now().since(at) >= world.params.probe_interval)
    }
}
