//! How a world is described before it exists.

use std::time::Duration;

use serf_core::{Config, Node, Params};

use crate::check::{Check, Checks};
use crate::link::{Latency, Link, Ratio};
use crate::lives::Memory;
use crate::network::Network;
use crate::rng::{Domain, derive};
use crate::world::World;

/// The default number of peer coordinates that a simulated node caches.
///
/// It is lower than an agent's, because at 60 bytes per pair of nodes a full cache would dominate
/// the simulator's memory.
pub const MAX_COORDINATES: u32 = 128;

/// Configures a [`World`]. Created by [`World::builder`].
#[must_use]
pub struct Builder {
    seed: u64,
    nodes: usize,
    joined: bool,
    params: Params,
    link: Link,
    stream_chunk: usize,
    threads: usize,
    checks: Checks,
}

impl Builder {
    pub(crate) fn new(seed: u64) -> Self {
        let config = Config {
            max_coordinates: MAX_COORDINATES,
            ..Config::lan()
        };
        Self {
            seed,
            nodes: 0,
            joined: false,
            params: Params::new(config).expect("the profile keeps its own bounds"),
            link: Link::lan(),
            stream_chunk: 16_384,
            threads: 1,
            checks: Checks::standard(),
        }
    }

    /// Sets the number of initial nodes. They are running, but have not joined. Default: 0.
    pub fn nodes(mut self, count: usize) -> Self {
        self.nodes = count;
        self
    }

    /// Starts the nodes as a converged, idle cluster, without emitting join events.
    ///
    /// This is much faster than joining, and member tables are shared until they change.
    pub fn joined(mut self) -> Self {
        self.joined = true;
        self
    }

    /// Sets the node settings. Default: [`Config::lan`] with [`MAX_COORDINATES`].
    pub fn params(mut self, params: Params) -> Self {
        self.params = params;
        self
    }

    /// Sets the properties of all links. Default: [`Link::lan`].
    pub fn link(mut self, link: Link) -> Self {
        self.link = link;
        self
    }

    /// Sets the one-way latency of all links.
    pub fn latency(mut self, latency: Latency) -> Self {
        self.link.latency = latency;
        self
    }

    /// Sets the probability of packet loss, such as `0.01`.
    pub fn loss(mut self, loss: impl Into<Ratio>) -> Self {
        self.link.loss = loss.into();
        self
    }

    /// Sets the probability that a datagram is duplicated.
    pub fn duplicate(mut self, duplicate: impl Into<Ratio>) -> Self {
        self.link.duplicate = duplicate.into();
        self
    }

    /// Sets the maximum bytes per stream read, at least 1. Small values exercise message
    /// reassembly. Default: 16,384.
    pub fn stream_chunk(mut self, bytes: usize) -> Self {
        self.stream_chunk = bytes.max(1);
        self
    }

    /// Sets the number of threads, including the caller's. Use at most one per core. Default: 1.
    ///
    /// Results do not depend on it. More threads help in large, busy clusters whose links have a
    /// minimum latency.
    pub fn threads(mut self, count: usize) -> Self {
        self.threads = count;
        self
    }

    /// Adds a [check](crate::check), replacing any check of the same name.
    pub fn check(self, check: impl Check + 'static) -> Self {
        self.boxed_check(Box::new(check))
    }

    pub(crate) fn boxed_check(mut self, check: Box<dyn Check>) -> Self {
        self.checks.add(check);
        self
    }

    /// Removes the check with this name, if there is one.
    pub fn without(mut self, check: &str) -> Self {
        self.checks.remove(check);
        self
    }

    /// Removes all checks added so far, including the standard ones.
    pub fn unchecked(mut self) -> Self {
        self.checks = Checks::default();
        self
    }

    /// Creates the world and starts its nodes at time zero.
    #[must_use]
    pub fn build(self) -> World {
        let network = Network::new(self.seed, self.link);
        let mut world = World::new(self.seed, self.params, network, self.stream_chunk);
        world.checks = Some(Box::new(self.checks));
        world.use_threads(self.threads);
        for _ in 0..self.nodes {
            world.add();
        }
        if self.joined {
            world.start_joined(self.nodes);
        } else {
            (0..self.nodes).for_each(|node| world.start(node));
        }
        world
    }
}

impl World {
    /// Starts so many nodes, the first ones, as ones that know all others of their cluster.
    pub(crate) fn start_joined(&mut self, count: usize) {
        // Those that are alike share the memory of one that knows what they know.
        let mut kinds: Vec<(usize, Node)> = Vec::new();
        for node in 0..count {
            let kind = kinds
                .iter()
                .position(|(first, _)| self.are_alike(*first, node));
            let kind = kind.unwrap_or_else(|| {
                kinds.push((node, self.knowing_all(node, count)));
                kinds.len() - 1
            });
            self.start_with(node, Memory::Of(&kinds[kind].1));
            self.clusters.join(self.door(node), node);
        }
    }

    /// True if a node has the settings, label and keys of another one, and belongs to its cluster.
    fn are_alike(&self, one: usize, other: usize) -> bool {
        let (one, other) = (&self.hosts[one], &self.hosts[other]);
        one.apart == other.apart
            && one.params == other.params
            && one.identity.label == other.identity.label
            && one.keyring == other.keyring
    }

    /// A node like this one that knows those of its cluster among the first so many.
    fn knowing_all(&self, node: usize, count: usize) -> Node {
        let in_order = "the identities of a world are in order";
        let host = &self.hosts[node];
        let seed = derive(self.seed, Domain::Setup, 0, 0);
        let mut known = Node::new(host.identity.clone(), host.params.clone(), seed, self.now)
            .expect(in_order)
            .with_pool(self.profiles.clone());
        let others = self.hosts[..count].iter();
        for other in others.filter(|other| other.apart == host.apart) {
            let wires = other.params.wires;
            known.acquaint(&other.identity, wires).expect(in_order);
        }
        known
    }

    /// Schedules all other running nodes to join through `seed`, one per millisecond, with retries.
    ///
    /// The joins happen when the world runs.
    pub fn join_all_through(&mut self, seed: usize) {
        let nodes: Vec<usize> = self.running().filter(|node| *node != seed).collect();
        for (nth, node) in (1..).zip(nodes) {
            let op = crate::Op::Join {
                node,
                seeds: vec![seed],
                retry: true,
                replay: false,
            };
            self.schedule(Duration::from_millis(nth), op);
        }
    }
}
