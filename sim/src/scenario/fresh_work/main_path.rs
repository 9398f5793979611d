//! The steps that require each kind of membership change to cross a large cluster promptly.
//!
//! Repair would hide a broken report or batch, but it follows the probes, and so takes several probe
//! intervals to reach all nodes. These steps allow a fraction of one, from the first node to the last.

use std::time::Duration;

use serf_core::{Dissemination, Member, Node, Status};

use super::{FreshWork, PAUSE, Step, wait};
use crate::{Failure, World};

/// The cluster stays above 32 members although these steps stop one.
const LARGE_CLUSTER: usize = 34;

/// The one-way trips of an update: to the root, and down a tree of depth five.
const HOPS: u32 = 6;

/// How long a link may hold a payload back in order to fill a packet.
const LINK_DELAY: Duration = Duration::from_millis(2);

/// On longer links, a first guess of the round-trip time can cause a retransmission.
const SHORT_LATENCY: Duration = Duration::from_millis(5);

/// Probe intervals after which all nodes must agree on the root.
const ROOT_PROBES: u32 = 12;

impl FreshWork<'_> {
    /// Returns `true` if the manual promises batches, and the same timing, to all nodes.
    pub(super) fn is_uniform_and_large(&self) -> bool {
        let mut hosts = self.world.hosts.iter();
        self.nodes.len() >= LARGE_CLUSTER
            && self.world.is_tree_only()
            && self.world.running().count() == self.nodes.len()
            && self.world.params.lifeguard.suspicion
            && self.world.settling_time().is_some()
            && hosts.all(|it| !it.predates_batches && *it.params == *self.world.params)
    }

    pub(super) fn main_path(&mut self) -> Step {
        let root = self.common_root()?;
        let others = Vec::from_iter(self.nodes.iter().copied().filter(|&it| it != root));
        let member = self.pick(&others);
        self.short_pause(member)?;
        self.long_pause(member)?;
        self.single_copy()?;
        self.leave_and_join(member, root)?;
        self.lost_root(member)
    }

    /// Requires that all nodes name the same root, and returns it.
    fn common_root(&mut self) -> Result<usize, Failure> {
        self.world
            .run_for(ROOT_PROBES * self.world.params.probe_interval)?;
        let root_of = |node: &Node| match node.dissemination() {
            Dissemination::Batches { root } => self.world.index_of(&root),
            _ => None,
        };
        let mut roots = Vec::from_iter(self.world.nodes().map(|(_, node)| root_of(node)));
        roots.dedup();
        match roots[..] {
            [Some(root)] => Ok(root),
            _ => Err((self.world).failure("all nodes have the same root", format!("{roots:?}"))),
        }
    }

    /// Pauses a member for long enough to miss a probe, but not to concern the cluster.
    fn short_pause(&mut self, member: usize) -> Step {
        let params = &self.world.params;
        let pause = params.probe_interval * 2;
        if params.suspicion_mult < 3 || self.is_too_far() {
            return Ok(());
        }
        let before = self.total(|it| it.counters().batches + it.counters().suspicions);
        self.world.pause(member);
        self.world.run_for(pause)?;
        self.world.resume(member);
        self.world.run_for(2 * pause)?;
        let after = self.total(|it| it.counters().batches + it.counters().suspicions);
        self.require("a short pause is not announced", after == before)
    }

    /// Pauses a member until all nodes suspect it, and then has it refute.
    fn long_pause(&mut self, member: usize) -> Step {
        let incarnation = self.world.node(member).map_or(0, Node::incarnation);
        self.world.pause(member);
        self.spreads("a suspicion", member, self.bypass_time(), |it| {
            it.suspected() || it.status() == Status::Failed
        })?;
        self.bypassed_suspect(member)?;
        self.world.resume(member);
        self.spreads("a refutation", member, Duration::ZERO, |it| {
            it.incarnation() > incarnation
        })?;
        self.world.run_for(PAUSE)
    }

    /// Requires that no event has to wait for the timeout of a relay that is a suspect.
    fn bypassed_suspect(&mut self, suspect: usize) -> Step {
        if self.world.network.longest_latency() > SHORT_LATENCY
            || self.world.params.suspicion_mult < 3
        {
            return Ok(());
        }
        // The batch with the suspicion can itself be waiting for the suspect's ack.
        self.world.run_for(self.bypass_time())?;
        let before = self.total(|it| it.counters().relays_bypassed);
        // Each sender has another tree. The one before the suspect would have it as its first child.
        let position = self.nodes.iter().position(|&it| it == suspect).unwrap_or(0);
        for distance in 1..=3 {
            let sender = self.nodes[(position + self.nodes.len() - distance) % self.nodes.len()];
            let _ = self.world.user_event(sender, "bypass", b"");
        }
        self.world.run_for(self.world.params.probe_timeout / 2)?;
        let after = self.total(|it| it.counters().relays_bypassed);
        self.require("no broadcast relies on a suspect", after == before)
    }

    /// Requires that an event costs each node one datagram and its ack.
    fn single_copy(&mut self) -> Step {
        if self.world.network.longest_latency() > SHORT_LATENCY {
            return Ok(());
        }
        let sender = self.any_node();
        let datagrams = self.total(|it| it.counters().datagrams_sent);
        let probes = self.total(|it| it.counters().probes);
        let _ = self.world.user_event(sender, "once", b"");
        self.world.run_for(self.world.params.probe_timeout / 2)?;
        let probes = self.total(|it| it.counters().probes) - probes;
        let sent = self.total(|it| it.counters().datagrams_sent) - datagrams;
        let copies = sent.saturating_sub(2 * probes) / 2;
        // A probe can meet the event in flight, and start a repair of a few datagrams.
        if copies > self.nodes.len() as u64 * 5 / 4 {
            let found = format!("{copies} copies for {} nodes", self.nodes.len());
            return Err(self
                .world
                .failure("the tree sends one copy to each node", found));
        }
        Ok(())
    }

    fn leave_and_join(&mut self, member: usize, seed: usize) -> Step {
        self.submit(member, |world| world.leave(member))?;
        self.spreads("a leave intent", member, Duration::ZERO, |it| {
            it.status() != Status::Alive
        })?;
        self.spreads("a departure", member, Duration::ZERO, |it| {
            it.status() == Status::Left
        })?;
        let is_down = |world: &World| !world.hosts[member].is_up();
        wait(self.world, self.limit, "a leave ends", is_down)?;
        self.world.run_for(PAUSE)?;
        self.start_and_join(member, seed, false);
        self.spreads("a join", member, Duration::ZERO, |it| {
            it.status() == Status::Alive
        })?;
        // The join intent follows the announcement, and advances the member clocks.
        let clock = |world: &World, node| world.node(node).map(Node::member_time);
        let nodes = self.nodes.clone();
        let what = "a join intent reaches all nodes without repair";
        let limit = self.prompt_limit() * 2;
        self.world.run_for(limit)?;
        wait(self.world, Duration::ZERO, what, |world| {
            nodes
                .iter()
                .all(|&it| clock(world, it) >= clock(world, member))
        })?;
        self.world.run_until_converged(self.limit).map(drop)
    }

    /// Takes the root away just before a member has a refutation to report.
    fn lost_root(&mut self, member: usize) -> Step {
        let root = self.common_root()?;
        if root == member {
            return Ok(());
        }
        let incarnation = self.world.node(member).map_or(0, Node::incarnation);
        self.world.pause(member);
        self.spreads("a suspicion", member, self.bypass_time(), |it| {
            it.suspected() || it.status() == Status::Failed
        })?;
        self.nodes.retain(|&it| it != root);
        self.world.power_off(root);
        self.world.resume(member);
        // The reporter gives up on the root, and so does the root's parent in the tree.
        let timeouts = 2 * self.bypass_time();
        self.spreads("a refutation without the root", member, timeouts, |it| {
            it.incarnation() > incarnation
        })?;
        // Each node has its own last round of pings, and they all end together.
        self.spreads("a failure", root, timeouts, |it| {
            it.status() == Status::Failed
        })
    }

    /// Runs until some peer of `member` has a change, and requires that all others have it soon afterwards.
    /// `allowance` adds to that time.
    fn spreads(
        &mut self,
        change: &str,
        member: usize,
        allowance: Duration,
        has_change: impl Fn(&Member) -> bool,
    ) -> Step {
        let name = self.world.name(member).clone();
        let peers = Vec::from_iter(self.nodes.iter().copied().filter(|&it| it != member));
        let has = |world: &World, node: usize| {
            let member = world.node(node).and_then(|it| it.member(&name));
            member.is_some_and(|it| has_change(&it))
        };
        let what = format!("{change} reaches a first node");
        wait(self.world, self.limit, &what, |world| {
            peers.iter().any(|&it| has(world, it))
        })?;
        let limit = self.prompt_limit() + allowance;
        let what = format!("{change} reaches all nodes without repair");
        wait(self.world, limit, &what, |world| {
            peers.iter().all(|&it| has(world, it))
        })
    }

    /// Returns how long an update may take. A report and a batch may each be held for a gossip interval.
    fn prompt_limit(&self) -> Duration {
        let travel = HOPS * (self.world.network.longest_latency() + LINK_DELAY);
        2 * self.world.params.gossip_interval + travel
    }

    /// Returns how long a link waits for two acks, before its peer is bypassed.
    fn bypass_time(&self) -> Duration {
        2 * (self.world.network.longest_latency() * 4 + Duration::from_millis(25))
    }

    fn total(&self, count: impl Fn(&Node) -> u64) -> u64 {
        let nodes = self.nodes.iter().filter_map(|&it| self.world.node(it));
        nodes.map(count).sum()
    }
}
