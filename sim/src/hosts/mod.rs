//! The machines of a world, and the node that runs on each.
//!
//! - `host`, `process`: the state of one machine; starting and stopping its node
//! - `alarm`, `clock`, `disk`, `usage`: its timer, clock, snapshot and traffic counters
//! - `backlog`, `holds`: the inputs that wait for its processor; how long faults have kept them waiting
//! - `sockets`, `forge`: its datagrams and streams; forged datagrams in its name
//! - `tenant`, `traps`: the application beside its node; the faults that wait for its calls
//! - `directory`: which host has which address and name
//! - `clusters`: which nodes have joined each other
//! - `seeds`, `rejoin`: its configured seeds; the joins that an operator makes without them

mod alarm;
mod backlog;
pub(crate) mod clock;
mod clusters;
mod directory;
pub(crate) mod disk;
mod forge;
mod holds;
mod host;
mod process;
mod rejoin;
mod seeds;
mod sockets;
mod tenant;
pub(crate) mod traps;
mod usage;

use std::ops::{Deref, DerefMut};

use serf_core::{Identity, Instant, Member, Node, Params, ProfilePool, Request, Status};

pub(crate) use clusters::Clusters;
pub(crate) use directory::Directory;
pub(crate) use holds::Gap;
pub use host::State;
pub(crate) use host::{Host, Processing};
pub(crate) use process::Memory;
pub(crate) use seeds::SeedList;
pub(crate) use sockets::Sockets;
pub use usage::Usage;

use crate::rng::{Domain, derive};

/// All hosts, by node index.
#[derive(Debug)]
pub(crate) struct Hosts {
    all: Vec<Host>,
    /// The member profiles, which all nodes share.
    profiles: ProfilePool,
    /// The live nodes in the view of the last node that crashed, with the digest of that view and
    /// the version of the directory. In a mass failure, most views are equal.
    last_view: ((u64, usize), Vec<usize>),
    /// The sets of nodes that joins have connected.
    pub(crate) clusters: Clusters,
    /// Whether every node responds to each query with its name.
    pub(crate) answering: bool,
    /// Whether an application runs on every node.
    pub(crate) has_application: bool,
    /// The requests that await a reply, each with its receiver.
    pub(crate) requests: Vec<(usize, Request)>,
    /// Whether the run has a heal step, in which locked-out nodes get their keys.
    pub(crate) attended: bool,
    /// When a node was last [saturated](Self::note_saturation).
    pub(crate) saturated: Instant,
}

impl Deref for Hosts {
    type Target = [Host];

    #[inline(always)]
    fn deref(&self) -> &[Host] {
        &self.all
    }
}

impl DerefMut for Hosts {
    #[inline(always)]
    fn deref_mut(&mut self) -> &mut [Host] {
        &mut self.all
    }
}

impl Hosts {
    pub(crate) fn new() -> Self {
        Self {
            all: Vec::new(),
            profiles: ProfilePool::new(),
            last_view: Default::default(),
            clusters: Clusters::default(),
            answering: false,
            has_application: false,
            requests: Vec::new(),
            attended: false,
            saturated: Instant::ZERO,
        }
    }

    pub(crate) fn push(&mut self, identity: Identity, params: Params) {
        self.all.push(Host::new(identity, params));
    }

    /// Records whether a node is still saturated after a fault: its table is full and still lists a
    /// former name as alive, or it probes at the highest health score. The settling time assumes neither.
    pub(crate) fn note_saturation(&mut self, directory: &Directory, now: Instant) {
        let is_stale =
            |it: Member| it.status() == Status::Alive && directory.owner(it.name()).is_none();
        let is_saturated = |node: &Node| {
            let members = node.alive_count();
            let params = node.params();
            let has_room = node.member_count() < params.max_members as usize;
            let is_full = !has_room && node.members().any(is_stale);
            let score = node.health_score();
            let is_slowest = members > 1 && score > 0 && score + 1 == params.awareness_max;
            is_full || is_slowest
        };
        let running = self.iter().filter(|it| self.attended && it.is_up());
        if running.flat_map(|it| it.node.as_deref()).any(is_saturated) {
            self.saturated = now;
        }
    }

    /// Declares these nodes a cluster of their own.
    pub(crate) fn set_apart(&mut self, nodes: impl IntoIterator<Item = usize>) {
        let apart = self.iter().map(|host| host.apart).max().unwrap_or(0) + 1;
        for node in nodes {
            self[node].apart = apart;
        }
    }

    /// Returns `true` if two nodes are meant to be in one cluster.
    pub(crate) fn are_together(&self, one: usize, other: usize) -> bool {
        self[one].apart == self[other].apart
    }

    /// Returns the first other node of a node's cluster, or the node itself if it is alone.
    pub(crate) fn first_peer(&self, node: usize) -> usize {
        let is_peer = |&other: &usize| other != node && self.are_together(node, other);
        (0..self.len()).find(is_peer).unwrap_or(node)
    }

    /// Returns `true` if two nodes have the same cluster, settings, label and keys.
    pub(crate) fn are_alike(&self, one: usize, other: usize) -> bool {
        let (one, other) = (&self[one], &self[other]);
        one.apart == other.apart
            && one.params == other.params
            && one.identity.label == other.identity.label
            && one.keyring == other.keyring
    }

    /// Creates a node like `node` that knows the members of its cluster among the first `count`
    /// hosts, for [`Memory::Of`].
    pub(crate) fn template(&self, node: usize, count: usize, seed: u64, now: Instant) -> Node {
        let valid = "a world's identities are valid";
        let host = &self[node];
        let seed = derive(seed, Domain::Setup, 0, 0);
        let mut template = Node::new(host.identity.clone(), host.params.clone(), seed, now)
            .expect(valid)
            .with_pool(self.profiles.clone());
        // An application notices a restart only if the first run has an id too.
        let run_id = self.has_application.then_some(1);
        if let Some(id) = run_id {
            template = template.with_run_id(id);
        }
        for other in self[..count].iter().filter(|it| it.apart == host.apart) {
            let wires = other.params.wires;
            let inserted = template.insert_run(&other.identity, wires, run_id);
            inserted.expect(valid);
        }
        template
    }
}
