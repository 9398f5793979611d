//! Schedules a scenario's faults in a world.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use serde::Serialize;
use xxhash_rust::xxh3::xxh3_64;

use super::fault::Fault;
use super::tables::network::Network;
use super::values::nodes::{Node, Nodes};
use crate::Op;
use crate::engine::lasting::LastingId;
use crate::rng::{Domain, generator};
use crate::world::World;

/// The context for scheduling one fault. Times are relative to the world's current time.
pub(in crate::scenario) struct Plan<'a> {
    pub(in crate::scenario) world: &'a mut World,
    /// The network without faults.
    pub(in crate::scenario) base: &'a Network,
    pub(in crate::scenario) rng: &'a mut ChaCha8Rng,
    /// The fault's start.
    pub(in crate::scenario) at: Duration,
    /// Its end, if it has one.
    pub(in crate::scenario) end: Option<Duration>,
}

impl<'a> Plan<'a> {
    /// Creates the context for a fault. All its random choices come from `rng`.
    pub(in crate::scenario) fn of(
        fault: &Fault,
        world: &'a mut World,
        base: &'a Network,
        rng: &'a mut ChaCha8Rng,
    ) -> Self {
        Self {
            world,
            base,
            rng,
            at: fault.at.0,
            end: fault.lasts.map(|lasts| fault.at.0 + lasts.0),
        }
    }

    pub(in crate::scenario) fn lasts(&self) -> Option<Duration> {
        self.end.map(|end| end - self.at)
    }

    pub(in crate::scenario) fn pick(&mut self, nodes: &Nodes) -> Vec<usize> {
        nodes.pick(self.world.len(), self.rng)
    }

    pub(in crate::scenario) fn index(&self, node: Node) -> Option<usize> {
        node.index(self.world.len())
    }

    /// Schedules an operation at the fault's start.
    pub(super) fn once(&mut self, op: Op) {
        self.world.schedule(self.at, op);
    }

    /// Starts an effect that lasts until [`Plan::finish`]. Among overlapping effects of one kind on
    /// one node, the latest applies.
    pub(super) fn begin(&mut self, op: Op) -> LastingId {
        self.world.schedule_begin(self.at, op)
    }

    /// Ends the effect when the fault ends, if it does.
    pub(super) fn finish(&mut self, begun: LastingId, op: Op) {
        if let Some(end) = self.end {
            self.world.schedule_end(end, begun, op);
        }
    }

    /// Schedules an effect for the duration of the fault.
    pub(super) fn during(&mut self, begin: Op, finish: Op) {
        let begun = self.begin(begin);
        self.finish(begun, finish);
    }

    /// Crashes a node, applies `change`, and restarts it when the fault ends, or immediately if it
    /// has no end.
    pub(in crate::scenario) fn replace(&mut self, node: usize, change: Op) {
        let end = self.end.unwrap_or(self.at);
        let away = self.begin(Op::Crash(node));
        self.world.schedule(end, change);
        self.world.schedule_end(end, away, Op::Restore(node));
    }

    /// Starts a node at the fault's start; see [`start_and_join`].
    pub(in crate::scenario) fn start_and_join(
        &mut self,
        node: usize,
        through: Option<usize>,
        replay: bool,
    ) {
        start_and_join(self.world, self.at, node, through, replay);
    }
}

/// Restarts a node without state, unless another fault keeps it down.
pub(super) fn return_empty(world: &mut World, at: Duration, away: LastingId, node: usize) {
    let replay = false;
    world.schedule_end(at, away, Op::ComeBack { node, replay });
}

/// Starts a node and joins it through `through`, or by default as any returning node does.
pub(super) fn start_and_join(
    world: &mut World,
    at: Duration,
    node: usize,
    through: Option<usize>,
    replay: bool,
) {
    let Some(through) = through else {
        return world.schedule(at, Op::ComeBack { node, replay });
    };
    world.schedule(at, Op::Start(node));
    world.schedule(at, Op::join(node, vec![through], replay));
}

/// Returns a generator that depends only on the seed and on one part of a scenario.
pub(in crate::scenario) fn draws(seed: u64, part: &impl Serialize) -> ChaCha8Rng {
    let text = toml::to_string(part).expect("every part is representable in TOML");
    generator(seed, Domain::Scenario, xxh3_64(text.as_bytes()))
}
