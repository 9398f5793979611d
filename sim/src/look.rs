//! What can be asked of a world, which changes nothing.

use serf_core::{Answer, CommandId, Instant, Name, Node, Outcome, QueryKey, QuerySummary};

use crate::check::Views;
use crate::faults::Faults;
use crate::host::{State, Usage};
use crate::network::Network;
use crate::trace::TraceHash;
use crate::world::{Logged, NOBODY, World};

impl World {
    /// The seed.
    #[must_use]
    pub fn seed(&self) -> u64 {
        self.seed
    }

    /// The time in the world; it starts at zero.
    #[must_use]
    pub fn now(&self) -> Instant {
        self.now
    }

    /// How many nodes there are, running or not.
    #[must_use]
    #[expect(
        clippy::len_without_is_empty,
        reason = "nobody asks whether a world is empty"
    )]
    pub fn len(&self) -> usize {
        self.hosts.len()
    }

    /// What a node is doing.
    ///
    /// # Panics
    /// Like all methods that take an index, if there is no such node.
    #[must_use]
    pub fn state(&self, node: usize) -> State {
        self.hosts[node].state
    }

    /// The node itself, for its members and counters; none while it is down.
    #[must_use]
    pub fn node(&self, node: usize) -> Option<&Node> {
        self.hosts[node].node.as_deref()
    }

    /// A node's name.
    #[must_use]
    pub fn name(&self, node: usize) -> &Name {
        &self.hosts[node].identity.name
    }

    /// The index of the node of that name; of two, the one that had it first and still runs.
    #[must_use]
    pub fn index_of(&self, name: &Name) -> Option<usize> {
        self.index_of.get(name).copied()
    }

    /// How many running nodes hold the member in this status. A node that does not know it holds
    /// it in none.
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

    /// The indices of the running nodes.
    pub fn running(&self) -> impl Iterator<Item = usize> + '_ {
        (0..self.len()).filter(|node| self.state(*node) == State::Running)
    }

    /// What has come back to a node's query so far.
    pub fn answers(&self, node: usize, query: QueryKey) -> impl Iterator<Item = &Answer> {
        let answers = self.hosts[node].answers.iter();
        answers.filter_map(move |(key, answer)| (*key == query).then_some(answer))
    }

    /// What came back to a node's query in all, once it is over.
    #[must_use]
    pub fn query_summary(&self, node: usize, query: QueryKey) -> Option<QuerySummary> {
        let mut ended = self.hosts[node].ended_queries.iter().rev();
        ended
            .find(|(key, _)| *key == query)
            .map(|(_, summary)| *summary)
    }

    /// How a command of a node ended, if it has.
    #[must_use]
    pub fn outcome(&self, node: usize, command: CommandId) -> Option<&Outcome> {
        let mut outcomes = self.hosts[node].outcomes.iter().rev();
        outcomes
            .find(|(id, _)| *id == command)
            .map(|(_, outcome)| outcome)
    }

    /// What one node sent and received.
    #[must_use]
    pub fn usage(&self, node: usize) -> Usage {
        self.hosts[node].usage
    }

    /// What all nodes sent and received.
    #[must_use]
    pub fn total_usage(&self) -> Usage {
        self.hosts.iter().fold(Usage::default(), |mut sum, host| {
            sum += host.usage;
            sum
        })
    }

    /// How often each fault really happened so far.
    #[must_use]
    pub fn faults(&self) -> &Faults {
        &self.network.faults
    }

    /// Every event of every node since [`World::log_events`] was called, in order.
    #[must_use]
    pub fn events(&self) -> &[Logged] {
        self.log.as_deref().unwrap_or_default()
    }

    /// The hash over every input and action so far.
    #[must_use]
    pub fn trace_hash(&self) -> TraceHash {
        self.trace.hash()
    }

    /// How many entries of the event queue have been worked off.
    #[must_use]
    pub fn occurrences(&self) -> u64 {
        self.occurrences
    }

    /// Entries waiting in the event queue, and connections that are open.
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

    /// Since when nothing has been done to any node or the network, provided that now nothing is
    /// cut, no node is paused, slow or leaving, and the network is a fair one, in which nothing
    /// waits any more that could not be sent before.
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
