//! What can be asked of a world, which changes nothing.

use serf_core::{Answer, CommandId, Instant, Name, Node, Outcome, QueryKey, QuerySummary};

use crate::check::Views;
use crate::faults::Faults;
use crate::host::{State, Usage};
use crate::network::Network;
use crate::trace::TraceHash;
use crate::world::{Logged, NOBODY, World};

impl World {
    /// Returns the seed.
    #[must_use]
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// Returns the simulated time, which starts at zero.
    #[must_use]
    pub fn now(&self) -> Instant {
        self.now
    }

    /// Returns the number of nodes, running or not.
    #[must_use]
    #[expect(
        clippy::len_without_is_empty,
        reason = "nobody asks whether a world is empty"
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
        self.index_of.get(name).copied()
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

    /// Returns the sum of all nodes' traffic counters.
    #[must_use]
    pub fn total_usage(&self) -> Usage {
        self.hosts.iter().fold(Usage::default(), |mut sum, host| {
            sum += host.usage;
            sum
        })
    }

    /// Returns how often each fault has occurred.
    #[must_use]
    pub fn faults(&self) -> &Faults {
        &self.network.faults
    }

    /// Returns all nodes' events since [`World::log_events`] was called, in order.
    #[must_use]
    pub fn events(&self) -> &[Logged] {
        self.log.as_deref().unwrap_or_default()
    }

    /// Returns the hash of every input and action so far.
    #[must_use]
    pub fn trace_hash(&self) -> TraceHash {
        self.trace.hash()
    }

    /// Returns the number of queue entries processed.
    #[must_use]
    pub fn occurrences(&self) -> u64 {
        self.occurrences
    }

    /// Returns the numbers of pending queue entries and of open connections.
    #[must_use]
    pub fn pending(&self) -> (usize, usize) {
        (self.agenda.len(), self.streams.len())
    }

    /// Compares every node's view of the cluster with the truth.
    #[must_use]
    pub fn views(&self) -> Views {
        Views::of(self)
    }

    /// The node whose datagram or stream made a node do what it does just now.
    pub(crate) fn told_by(&self) -> Option<usize> {
        (self.told_by != NOBODY).then_some(self.told_by as usize)
    }

    pub(crate) fn network(&self) -> &Network {
        &self.network
    }

    pub(crate) fn is_blocked(&self, node: usize) -> bool {
        self.hosts[node].blocked
    }

    pub(crate) fn is_leaving(&self, node: usize) -> bool {
        self.hosts[node].leaving
    }

    /// A number for what joins have connected with the node since it started.
    pub(crate) fn cluster_of(&self, node: usize) -> u32 {
        self.clusters.of(node)
    }

    /// True if the node ever had an address other than the one that it was added with, or a name
    /// that another one had: then it had to claim that anew, for which any incarnation will do.
    pub(crate) fn has_moved(&self, node: usize) -> bool {
        self.hosts[node].moved
    }

    /// The highest incarnation that a node has ever had.
    pub(crate) fn highest_incarnation(&self, node: usize) -> u32 {
        let host = &self.hosts[node];
        // One that is ahead has perhaps said more since.
        let said = host.node.as_ref().map(|it| it.incarnation());
        let now = said.unwrap_or(host.said);
        host.last_word.max(now)
    }

    /// The highest incarnation that a node, or another one that has its name or had it, ever said under it.
    pub(crate) fn highest_claimed(&self, node: usize) -> u32 {
        if !self.names_shared {
            return self.highest_incarnation(node);
        }
        let namesakes = (0..self.len()).filter(|other| self.name(*other) == self.name(node));
        let all = namesakes.map(|other| self.highest_incarnation(other));
        let given_up = self.given_up.get(self.name(node)).copied();
        all.chain(given_up).max().unwrap_or_default()
    }

    /// Returns the time of the last fault or disruptive command, or `None` while a fault lasts.
    ///
    /// Lasting faults include partitions, paused, slow or leaving nodes, uplink backlogs, and links
    /// that are too lossy or slow for the nodes' settings.
    #[must_use]
    pub fn quiet_since(&self) -> Option<Instant> {
        if !self.network.is_fair(&self.params) {
            return None;
        }
        let mut since = self.network_disturbed.max(self.network.busy_until());
        if since > self.now {
            return None;
        }
        for host in &self.hosts {
            if !matches!(host.state, State::Down | State::Left) && !host.is_healthy() {
                return None;
            }
            since = since.max(host.disturbed);
        }
        Some(since)
    }
}
