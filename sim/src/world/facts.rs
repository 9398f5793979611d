//! Facts about a world that several checks need.

use std::time::Duration;

use serf_core::wire::Wires;
use serf_core::{Instant, Member, Node, Status};

use super::World;

const FIRST_PROTOCOL_WITH_TAGS: u8 = 3;

/// How long a node may take to rejoin its cluster.
pub(crate) const WARM_UP: Duration = Duration::from_secs(15);

impl World {
    /// Returns a bound on how far any two nodes' clocks have drifted apart.
    pub(crate) fn total_drift(&self) -> Duration {
        self.hosts.iter().map(|it| it.clock.drift(self.now())).sum()
    }

    /// Returns the running nodes with their indices. A negligible pause hides none.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = (usize, &Node)> {
        let awake = (0..self.len()).filter(|&it| self.hosts[it].is_awake());
        awake.filter_map(|it| Some((it, self.node(it)?)))
    }

    /// Returns the node that has this member's name and address.
    pub(crate) fn host_of(&self, member: &Member) -> Option<usize> {
        let owner = self.index_of(member.name());
        owner.filter(|&it| self.address_of(it) == member.addr())
    }

    /// Returns `true` if `node` lists `other` as alive, at its current address.
    pub(crate) fn lists_alive(&self, node: usize, other: usize) -> bool {
        let member = self.entry(node, other);
        member.is_some_and(|it| it.status() == Status::Alive)
    }

    /// Returns the member that `node` lists under the current name and address of `other`.
    fn entry(&self, node: usize, other: usize) -> Option<Member> {
        let member = self.node(node)?.member(self.name(other));
        member.filter(|it| it.addr() == self.address_of(other))
    }

    /// Returns `true` if an operator can expect `node` to reach `peer` without help. It lists `peer` under its
    /// present name and address.
    pub(crate) fn can_find(&self, node: usize, peer: usize) -> bool {
        // A failed member is not redialled once it is reaped, or another group knows that it has left.
        let is_retained = self
            .settling_time()
            .is_none_or(|time| time < self.params.reconnect_timeout);
        self.lists_alive(node, peer)
            || is_retained
                && self.holders(peer, Status::Left) == 0
                && !self.has_started_over(peer, node)
    }

    /// Returns `true` if `peer` now belongs to another cluster than its former peer `node`: it has restarted,
    /// has forgotten `node`, and has joined only nodes that are strangers to `node`.
    fn has_started_over(&self, peer: usize, node: usize) -> bool {
        let run = |index| self.entry(index, peer)?.run_id();
        let is_same_run = run(node).is_some() && run(node) == run(peer);
        let is_companion = |&it: &usize| it != peer && self.lists_alive(peer, it);
        let companions = Vec::from_iter(self.running().filter(is_companion));
        !is_same_run
            && self.entry(peer, node).is_none()
            && !companions.is_empty()
            && companions.iter().all(|&it| self.entry(node, it).is_none())
    }

    /// Returns `true` if an earlier node that is still up has the same name.
    pub(crate) fn is_duplicate(&self, node: usize) -> bool {
        self.directory.has_conflicts && self.index_of(self.name(node)) != Some(node)
    }

    /// Returns `true` if a node is in the cluster of `peer`, and has been joined and healthy since well before
    /// `at`.
    pub(crate) fn is_established(&self, node: usize, peer: usize, at: Instant) -> bool {
        let host = &self.hosts[node];
        let healthy = host.is_healthy() && host.disturbed.max(host.rejoin.reunited) + WARM_UP <= at;
        healthy && self.cluster_of(node) == self.cluster_of(peer) && !self.is_contested(node)
    }

    /// Returns `true` if either node has just started, and the two do not list each other yet.
    pub(crate) fn are_rejoining(&self, one: usize, other: usize) -> bool {
        let is_rejoining = |node: usize| {
            let host = &self.hosts[node];
            // Until its first join has ended, a node skips events as part of the cluster's past.
            let is_joining = host.rejoin.joined == Some(false);
            let are_acquainted = || self.lists_alive(one, other) && self.lists_alive(other, one);
            self.now() < host.started + WARM_UP
                && (is_joining || !host.is_founder && !are_acquainted())
        };
        is_rejoining(one) || is_rejoining(other)
    }

    /// Returns `true` if the node's current process was already running at `at`.
    pub(crate) fn is_up_since(&self, node: usize, at: Instant) -> bool {
        let host = &self.hosts[node];
        // A restart in the same instant may have followed `at`, so only a first start counts then.
        host.is_up() && (host.started < at || (host.started == at && host.starts == 1))
    }

    /// Returns `true` if the node advertises the native wire format, which needs a protocol with tags.
    pub(crate) fn uses_native_wire(&self, node: usize) -> bool {
        let host = &self.hosts[node];
        let has_tags = host.identity.versions.delegate_cur >= FIRST_PROTOCOL_WITH_TAGS;
        has_tags && host.params.wires != Wires::Memberlist
    }

    /// Returns `true` if the node broadcasts over the tree, and `false` if it only gossips.
    pub(crate) fn uses_tree(&self, node: usize) -> bool {
        self.uses_native_wire(node) && self.hosts[node].params.gossip_burst > 0
    }

    pub(crate) fn is_tree_only(&self) -> bool {
        (0..self.len()).all(|node| self.uses_tree(node))
    }
}
