//! The steps in which many members join, fail or return at once, so that batches are long.

use serf_core::{Node, Status};

use super::{HOPS, LARGE_CLUSTER};
use crate::scenario::run::fresh_work::{FreshWork, PAUSE, Step, wait};
use crate::{Cut, World};

/// The members that join together. With the second number, half of the cluster is more than a node
/// pings one by one. With the third, it is more than a batch names accusers for.
const FEW_NEWCOMERS: usize = 12;
const SOME_NEWCOMERS: usize = 64;
const MANY_NEWCOMERS: usize = 120;

/// Probe intervals for which the two sides of a partition may allow for a backlog between them.
const RECOVERY_PROBES: u32 = 45;

impl FreshWork<'_> {
    /// Joins members that no node has heard of, each through any seed.
    pub(super) fn scale_up(&mut self) -> Step {
        let count = self.pick(&[
            FEW_NEWCOMERS,
            SOME_NEWCOMERS,
            SOME_NEWCOMERS,
            MANY_NEWCOMERS,
        ]);
        if self.world.len() + count > self.world.params.max_members as usize {
            return Ok(());
        }
        let mut newcomers = Vec::new();
        for _ in 0..count {
            let (node, seed) = (self.world.add(), self.any_node());
            self.world.hosts[node].keyring = self.world.node(seed).and_then(Node::keyring).cloned();
            self.start_and_join(node, seed, false);
            newcomers.push(node);
        }
        // A newcomer may be asked to forward before it knows the members behind it.
        let timeouts = HOPS * self.bypass_time();
        self.spreads("one of many joins", &newcomers, timeouts, |it| {
            it.status() == Status::Alive
        })?;
        self.world.run_until_converged(self.limit)?;
        self.world.run_for(PAUSE)?;
        self.nodes.extend(newcomers);
        Ok(())
    }

    /// Cuts off up to half of the nodes until each side has marked the other as failed, and reunites them.
    pub(super) fn lost_zone(&mut self) -> Step {
        let size = (self.nodes.len() - LARGE_CLUSTER).min(self.nodes.len() / 2);
        // A smaller zone takes long to probe all other members. Reaped members are not redialled.
        if size < FEW_NEWCOMERS || self.world.params.reconnect_timeout < 4 * self.limit {
            return Ok(());
        }
        let mut zone = Vec::new();
        for _ in 0..size {
            let node = self.any_node();
            self.nodes.retain(|&it| it != node);
            zone.push(node);
        }
        let cut = Cut::between(zone.iter().copied(), self.nodes.iter().copied());
        let cut = self.world.cut(cut);
        // So many bypasses can use up a forwarder's budget, which leaves its range to repair. The speed of these batches is
        // therefore a target, and only the result is required here.
        let is_alone = |world: &World, side: &[usize]| {
            let mut nodes = side.iter().filter_map(|&it| world.node(it));
            nodes.all(|it| it.alive_count() == side.len())
        };
        let what = "each side of a partition marks the other as failed";
        wait(self.world, self.limit, what, |world| {
            is_alone(world, &zone) && is_alone(world, &self.nodes)
        })?;
        self.world.run_for(PAUSE)?;
        self.world.heal(cut);
        self.all_refute()?;
        self.nodes.extend(zone);
        self.world.run_until_converged(self.limit)?;
        self.until_all("local health recovers", |_, it| it.health_score() == 0)?;
        self.world
            .run_for(RECOVERY_PROBES * self.world.params.probe_interval)
    }

    /// Requires that the nodes learn together that the other side of a partition lists them as failed.
    fn all_refute(&mut self) -> Step {
        let incarnation = |world: &World, node| world.node(node).map(Node::incarnation);
        let before = self
            .nodes
            .iter()
            .map(|&it| (it, incarnation(self.world, it)));
        let before = Vec::from_iter(before);
        let refuted = |world: &World| {
            let has_refuted = |it: &&(usize, _)| incarnation(world, it.0) > it.1;
            before.iter().filter(has_refuted).count()
        };
        // Wait for a quarter, because the first few may have heard the accusation directly from the other side.
        wait(self.world, self.limit, "a partition ends", |world| {
            refuted(world) >= before.len() / 4
        })?;
        let limit = self.prompt_limit() + HOPS * self.bypass_time();
        let what = "a notice reaches all nodes without repair";
        wait(self.world, limit, what, |world| {
            refuted(world) == before.len()
        })
    }
}
