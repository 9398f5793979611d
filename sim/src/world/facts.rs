//! Facts about a world that several checks need.

use std::collections::BTreeSet;
use std::time::Duration;

use serf_core::wire::Wires;
use serf_core::{Instant, Member, Node, Status};

use super::World;

const FIRST_PROTOCOL_WITH_TAGS: u8 = 3;

/// For how long a node must have been healthy before an explicit deadline applies to it.
const WARM_UP: Duration = Duration::from_secs(15);

impl World {
    /// Returns a bound on how far any two nodes' clocks have drifted apart.
    pub(crate) fn total_drift(&self) -> Duration {
        self.hosts.iter().map(|it| it.clock.drift(self.now())).sum()
    }

    /// Returns the running nodes with their indices.
    pub(crate) fn nodes(&self) -> impl Iterator<Item = (usize, &Node)> {
        self.running().filter_map(|it| Some((it, self.node(it)?)))
    }

    /// Returns the node that has this member's name and address.
    pub(crate) fn host_of(&self, member: &Member) -> Option<usize> {
        let owner = self.index_of(member.name());
        owner.filter(|&it| self.address_of(it) == member.addr())
    }

    /// Returns `true` if `node` lists `other` as alive, at its current address.
    pub(crate) fn lists_alive(&self, node: usize, other: usize) -> bool {
        let member = self.node(node).and_then(|it| it.member(self.name(other)));
        member.is_some_and(|it| it.status() == Status::Alive && it.addr() == self.address_of(other))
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
                && !self.looks_foreign(node, peer)
    }

    /// Returns `true` if an operator who compares the two member lists would take `peer` for a namesake in
    /// another cluster: it has running companions, and none of its other members is in the list of `node`.
    fn looks_foreign(&self, node: usize, peer: usize) -> bool {
        let listed_by = |index| {
            let members = self.node(index).into_iter().flat_map(Node::members);
            let others = members.filter(|it| it.name() != self.name(peer));
            BTreeSet::from_iter(others.map(|it| (it.name().clone(), it.addr())))
        };
        let has_companions = self.node(peer).is_none_or(|it| it.alive_count() > 1);
        has_companions && listed_by(node).is_disjoint(&listed_by(peer))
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

    /// Returns `true` if the node's current process was already running at `at`.
    pub(crate) fn is_up_since(&self, node: usize, at: Instant) -> bool {
        let host = &self.hosts[node];
        // A restart within the same instant may have come later.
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
