//! Read-only access to a world.

use std::net::SocketAddr;

use serf_core::{Answer, CommandId, Instant, Name, Node, Outcome, QueryKey, QuerySummary};

use super::Views;
use super::{Logged, World};
use crate::engine::trace::TraceHash;
use crate::faults::FaultCounts;
use crate::hosts::{Directory, State, Usage};
use crate::network::Traffic;

impl World {
    /// Returns the seed.
    #[must_use]
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// Returns the simulated time, which starts at zero.
    #[must_use]
    pub fn now(&self) -> Instant {
        self.engine.now()
    }

    /// Returns the number of nodes, running or not.
    #[must_use]
    #[expect(
        clippy::len_without_is_empty,
        reason = "an empty world is of no interest"
    )]
    pub fn len(&self) -> usize {
        self.hosts.len()
    }

    /// Returns the state of a node's process.
    ///
    /// # Panics
    /// Panics if the index is out of range, as do all methods that take one.
    #[must_use]
    pub fn state(&self, node: usize) -> State {
        self.hosts[node].state
    }

    /// Returns a node's protocol state, or `None` while it is down.
    #[must_use]
    pub fn node(&self, node: usize) -> Option<&Node> {
        self.hosts[node].node.as_deref()
    }

    /// Returns a node's name.
    #[must_use]
    pub fn name(&self, node: usize) -> &Name {
        &self.hosts[node].identity.name
    }

    /// Returns the index of the node with this name. In a conflict, it is the earliest owner that
    /// is still running.
    #[must_use]
    pub fn index_of(&self, name: &Name) -> Option<usize> {
        self.directory.owner(name)
    }

    /// Returns how many running nodes list `member` with this status.
    #[must_use]
    pub fn holders(&self, member: usize, status: serf_core::Status) -> usize {
        let name = self.name(member);
        self.running()
            .filter(|node| {
                let known = self.node(*node).and_then(|it| it.member(name));
                known.is_some_and(|known| known.status() == status)
            })
            .count()
    }

    /// Returns the indices of the running nodes.
    pub fn running(&self) -> impl Iterator<Item = usize> + '_ {
        (0..self.len()).filter(|node| self.state(*node) == State::Running)
    }

    /// Returns the answers to a node's query so far.
    pub fn answers(&self, node: usize, query: QueryKey) -> impl Iterator<Item = &Answer> {
        let answers = self.hosts[node].answers.iter();
        answers.filter_map(move |(key, answer)| (*key == query).then_some(answer))
    }

    /// Returns the summary of a query, or `None` until it ends.
    #[must_use]
    pub fn query_summary(&self, node: usize, query: QueryKey) -> Option<QuerySummary> {
        let mut ended = self.hosts[node].ended_queries.iter().rev();
        ended
            .find(|(key, _)| *key == query)
            .map(|(_, summary)| *summary)
    }

    /// Returns the outcome of a command, or `None` until it completes.
    #[must_use]
    pub fn outcome(&self, node: usize, command: CommandId) -> Option<&Outcome> {
        let mut outcomes = self.hosts[node].outcomes.iter().rev();
        outcomes
            .find(|(id, _)| *id == command)
            .map(|(_, outcome)| outcome)
    }

    /// Returns a node's traffic counters.
    #[must_use]
    pub fn usage(&self, node: usize) -> Usage {
        self.hosts[node].usage
    }

    /// Like [`usage`](Self::usage), with the sockets of the node's application.
    pub(crate) fn host_usage(&self, node: usize) -> Usage {
        let mut usage = self.usage(node);
        usage += self.hosts[node].tenant.usage;
        usage
    }

    /// Returns the sum of all nodes' traffic counters, and of those of a simulated service's own sockets.
    #[must_use]
    pub fn total_usage(&self) -> Usage {
        self.hosts.iter().fold(Usage::default(), |mut sum, host| {
            sum += host.usage;
            sum += host.tenant.usage;
            sum
        })
    }

    /// Returns how often each fault has occurred.
    #[must_use]
    pub fn faults(&self) -> &FaultCounts {
        &self.network.faults
    }

    /// Returns all nodes' events since [`World::log_events`] was called, in order.
    #[must_use]
    pub fn events(&self) -> &[Logged] {
        self.observers.events()
    }

    /// Returns the hash of every input and action so far.
    #[must_use]
    pub fn trace_hash(&self) -> TraceHash {
        self.engine.trace.hash()
    }

    /// Returns the number of queue entries processed.
    #[must_use]
    pub fn occurrences(&self) -> u64 {
        self.engine.steps
    }

    /// Returns the numbers of pending queue entries and of open connections.
    #[must_use]
    pub fn pending(&self) -> (usize, usize) {
        (self.engine.queue.len(), self.network.streams.len())
    }

    /// Compares every node's view of the cluster with the truth.
    #[must_use]
    pub fn views(&self) -> Views {
        Views::of(self)
    }

    /// Returns a node's journal since its last start, for a [replay](crate::replay::Replay), or
    /// `None` if it is not recording.
    #[must_use]
    pub fn journal(&self, node: usize) -> Option<&[u8]> {
        self.hosts[node].journal.as_deref()
    }

    /// Returns `true` if both nodes are running and no partition blocks streams from `from` to
    /// `to`.
    ///
    /// Use this to subject your service's traffic to the same faults. A request needs both
    /// directions.
    #[must_use]
    pub fn reaches(&self, from: usize, to: usize) -> bool {
        let runs = |node| self.state(node) == State::Running;
        runs(from) && runs(to) && self.network.passes(from, to, Traffic::Streams)
    }

    /// Returns the node whose datagram or stream caused the current action.
    pub(crate) fn sender(&self) -> Option<usize> {
        self.engine.sender()
    }

    pub(crate) fn address_of(&self, node: usize) -> SocketAddr {
        Directory::address_of(&self.hosts, node)
    }

    /// Returns the node that listens on an address.
    pub(crate) fn node_at(&self, addr: SocketAddr) -> Option<usize> {
        self.directory.node_at(&self.hosts, addr)
    }

    /// Identifies the set of nodes that joins have connected with this one since it started.
    pub(crate) fn cluster_of(&self, node: usize) -> u32 {
        self.hosts.clusters.of(node)
    }

    /// Returns `true` if two nodes are meant to be in one cluster.
    pub(crate) fn is_together(&self, one: usize, other: usize) -> bool {
        self.hosts.are_together(one, other)
    }

    /// Returns `true` if a node has an admission rule that refuses this name.
    pub(crate) fn refuses(&self, node: usize, name: &Name) -> bool {
        let is_refused = |other: usize| other != node && self.hosts[other].refused;
        self.hosts[node].has_rule && self.index_of(name).is_some_and(is_refused)
    }

    /// Returns `true` if another node has the same name.
    pub(crate) fn is_contested(&self, node: usize) -> bool {
        self.directory.is_contested(&self.hosts, node)
    }

    /// Returns the highest incarnation that any node has announced under this node's name.
    pub(crate) fn highest_claimed(&self, node: usize) -> u32 {
        self.directory.highest_claimed(&self.hosts, node)
    }
}
