//! Tells a change of the network from a cut that is too brief to be an outage.

use serf_core::Instant;

use super::graph::Graph;
use crate::world::World;

/// The network as it has been since its last change. A cut is no change if it heals within a probe interval, and is shorter
/// than the time since the cut before it.
#[derive(Debug, Clone)]
pub(super) struct Steady {
    pub(super) graph: Graph,
    pub(super) has_fault: bool,
    dead_links: usize,
    /// When a further cut has begun, if that has not healed yet.
    cut_at: Option<Instant>,
    /// When the last such cut has healed.
    healed_at: Option<Instant>,
}

impl Steady {
    pub(super) fn of(world: &World) -> Self {
        let network = world.network.significant();
        Self {
            graph: Graph::of(world),
            has_fault: !network.is_usable(&world.params),
            dead_links: network.dead_links(),
            cut_at: None,
            healed_at: None,
        }
    }

    /// Follows the nodes that have stopped, unless a brief cut would distort the graph.
    pub(super) fn refresh(&mut self, world: &World) {
        if !self.is_cut() {
            self.graph = Graph::of(world);
        }
    }

    /// Returns `true` during a cut that is brief so far.
    pub(super) fn is_cut(&self) -> bool {
        self.cut_at.is_some()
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
        self.healed_at = Some(world.now());
        self.cut_at.take().is_some() && Graph::of(world) == self.graph
    }

    /// Returns when a further cut has begun, once it is no longer brief.
    pub(super) fn outage(&self, world: &World) -> Option<Instant> {
        let cut_at = self.cut_at?;
        let probe = world.params.probe_interval;
        let longest = self
            .healed_at
            .map_or(probe, |at| probe.min(cut_at.since(at)));
        (world.now().since(cut_at) >= longest).then_some(cut_at)
    }
}
