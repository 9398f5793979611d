//! The configuration of a new world.

use serf_core::{Config, Params};

use crate::check::standard::Standard;
use crate::network::{DEFAULT_STREAM_CHUNK, Latency, Link, Network, Ratio};
use crate::world::{Check, Checks, World};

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
    checks: Checks,
}

impl World {
    /// Returns a builder for a world with this seed.
    pub fn builder(seed: u64) -> Builder {
        Builder::new(seed)
    }
}

impl Builder {
    pub(crate) fn new(seed: u64) -> Self {
        let mut checks = Checks::default();
        for check in Standard::ALL {
            checks.add(check.create());
        }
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
            stream_chunk: DEFAULT_STREAM_CHUNK,
            checks,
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

    /// Has no effect: a world runs on one thread. Use cores for more seeds.
    #[doc(hidden)]
    pub fn threads(self, _count: usize) -> Self {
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
        let mut network = Network::new(self.seed, self.link);
        network.stream_chunk = self.stream_chunk;
        let mut world = World::new(self.seed, self.params, network, self.checks);
        for _ in 0..self.nodes {
            world.add();
        }
        if self.joined {
            world.start_joined(self.nodes);
        } else {
            for node in 0..self.nodes {
                world.start(node);
            }
        }
        world
    }
}
