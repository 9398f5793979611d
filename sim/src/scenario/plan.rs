//! How what goes wrong in a scenario is put into a world.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;

use super::{Fault, Network, Node, Nodes};
use crate::Op;
use crate::engine::lasting::LastingId;
use crate::world::World;

/// A fault on its way into a world. All times are counted from now.
pub(super) struct Plan<'a> {
    pub(super) world: &'a mut World,
    /// The network while nothing is wrong.
    pub(super) base: &'a Network,
    pub(super) rng: &'a mut ChaCha8Rng,
    /// When it begins.
    pub(super) at: Duration,
    /// When it is over, if that is said.
    pub(super) end: Option<Duration>,
}

impl<'a> Plan<'a> {
    /// Where a fault begins and ends; all that it draws comes from `rng`.
    pub(super) fn of(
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

    /// How long it lasts, if that is said.
    pub(super) fn lasts(&self) -> Option<Duration> {
        self.end.map(|end| end - self.at)
    }

    /// Draws nodes, or finds those that are named.
    pub(super) fn pick(&mut self, nodes: &Nodes) -> Vec<usize> {
        nodes.pick(self.world.len(), self.rng)
    }

    pub(super) fn index(&self, node: Node) -> Option<usize> {
        node.index(self.world.len())
    }

    /// Has something done when it begins.
    pub(super) fn once(&mut self, op: Op) {
        self.world.schedule(self.at, op);
    }

    /// Has something begin that lasts until [`Plan::finish`] says otherwise. Of several of a kind, on
    /// one node, the one that began last counts.
    pub(super) fn begin(&mut self, op: Op) -> LastingId {
        self.world.schedule_begin(self.at, op)
    }

    /// Has it end when the fault does, if that does.
    pub(super) fn finish(&mut self, begun: LastingId, op: Op) {
        if let Some(end) = self.end {
            self.world.schedule_end(end, begun, op);
        }
    }

    /// Both: something that lasts as long as the fault.
    pub(super) fn during(&mut self, begin: Op, finish: Op) {
        let begun = self.begin(begin);
        self.finish(begun, finish);
    }

    /// Has a node crash and, when the fault is over or at once, come back after this change to it.
    pub(super) fn replace(&mut self, node: usize, change: Op) {
        let end = self.end.unwrap_or(self.at);
        let away = self.begin(Op::Crash(node));
        self.world.schedule(end, change);
        self.world.schedule_end(end, away, Op::Restore(node));
    }

    /// Starts a node and lets it join through another one, or through the first that is there.
    pub(super) fn start_and_join(&mut self, node: usize, through: Option<usize>, replay: bool) {
        start_and_join(self.world, self.at, node, through, replay);
    }
}

/// Has a node that is away come back, remembering nothing, unless another fault keeps it away for
/// longer.
pub(super) fn return_empty(world: &mut World, at: Duration, away: LastingId, node: usize) {
    let replay = false;
    world.schedule_end(at, away, Op::ComeBack { node, replay });
}

/// Starts a node and lets it join through another one, or through the first that is there.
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
    let join = Op::Join {
        node,
        seeds: vec![through],
        retry: true,
        replay,
    };
    world.schedule(at, join);
}
