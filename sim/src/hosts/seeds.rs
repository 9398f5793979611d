//! The seeds in a host's configuration. The node dials them by itself, as a real one does.

use std::collections::BTreeMap;
use std::net::SocketAddr;

use serf_core::{Instant, Node, Seeds};

use super::{Directory, Hosts};

#[derive(Debug, Clone)]
pub(crate) enum SeedList {
    Addresses(Vec<SocketAddr>),
    /// Names that resolve to the current addresses of these hosts.
    Names(Vec<usize>),
}

impl SeedList {
    pub(crate) fn config(&self, replay: bool) -> Seeds {
        let mut seeds = Seeds::default();
        seeds.replay = replay;
        match self {
            Self::Addresses(addrs) => seeds.addrs.clone_from(addrs),
            Self::Names(_) => seeds.has_names = true,
        }
        seeds
    }
}

impl Hosts {
    /// Returns the current addresses of a node's configured seeds.
    pub(crate) fn seed_addresses(&self, node: usize) -> Vec<SocketAddr> {
        let address = |seed: &usize| Directory::address_of(self, *seed);
        match self[node].seeds.as_deref() {
            None => Vec::new(),
            Some(SeedList::Addresses(addrs)) => addrs.clone(),
            Some(SeedList::Names(hosts)) => hosts.iter().map(address).collect(),
        }
    }

    /// Answers a node's request to resolve its seed names.
    pub(crate) fn resolve_seeds(&mut self, node: usize, now: Instant) {
        let addrs = self.seed_addresses(node);
        let now = self[node].clock.local(now);
        if let Some(node) = self[node].node.as_mut().filter(|_| !addrs.is_empty()) {
            node.dial_seeds(&addrs, now);
        }
    }

    /// Connects the nodes with seeds that have equal views. A redial merges clusters without a
    /// command, so no outcome reports it.
    pub(crate) fn note_reunions(&mut self, now: Instant) {
        let mut firsts = BTreeMap::new();
        for index in 0..self.len() {
            let host = &self[index];
            let has_seeds = host.seeds.is_some() || host.joins_itself;
            let node = host.node.as_deref().filter(|_| has_seeds);
            if let Some(view) = node
                .filter(|it| it.alive_count() > 1)
                .map(Node::view_digest)
            {
                let first = *firsts.entry(view).or_insert(index);
                self.clusters.join(first, index);
                // A node whose join is stalled learns some members from gossip, but not all.
                for node in [first, index].into_iter().filter(|_| first != index) {
                    if self[node].rejoin.joined.replace(true) == Some(false) {
                        self[node].rejoin.reunited = now;
                    }
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use serf_core::{Identity, Instant, Name, Wires};

    use crate::World;

    #[test]
    fn a_node_has_joined_only_once_its_view_equals_a_peer_s() {
        let mut world = World::builder(1).nodes(3).joined().build();
        let new = world.add();
        world.start(new);
        for node in 0..=new {
            world.set_seeds(node, &[0], false);
        }
        let peer = Identity::new(Name::new("node-1").unwrap(), world.address_of(1));
        let node = world.hosts[new].node.as_mut().unwrap();
        node.acquaint(&peer, Wires::default()).unwrap();
        world.hosts[0].rejoin.joined = Some(true);
        let now = Instant::from_millis(1);
        world.hosts.note_reunions(now);
        let reunited = [0, 1].map(|it| world.hosts[it].rejoin.reunited);
        assert_eq!(reunited, [Instant::ZERO, now]);
        let joined = [0, 1, 2, new].map(|it| world.hosts[it].rejoin.joined == Some(true));
        assert_eq!(joined, [true, true, true, false]);
    }
}
