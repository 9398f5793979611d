//! When two nodes last could not read each other's packets.

use std::collections::BTreeMap;

use serf_core::keyring::Keyring;
use serf_core::{Instant, Node};

use crate::check::phase::are_compatible;
use crate::world::World;

/// The keyrings of all nodes, and the pairs that have lacked a common key.
#[derive(Debug, Clone, Default)]
pub(super) struct Keys {
    /// The last known keyring of each node, and since when it has had that.
    rings: BTreeMap<usize, (Keyring, Instant)>,
    /// Until when two nodes have lacked a common key, by both of them in ascending order.
    lacked_until: BTreeMap<(usize, usize), Instant>,
}

impl Keys {
    /// Notes the present keyring of a node.
    pub(super) fn update(&mut self, world: &World, node: usize) {
        let Some(ring) = world.node(node).and_then(Node::keyring) else {
            return;
        };
        if self.ring(node) == Some(ring) {
            return;
        }
        let now = world.now();
        let Some((former, since)) = self.rings.insert(node, (ring.clone(), now)) else {
            return;
        };
        for (&other, (theirs, their_since)) in self.rings.iter() {
            // Keyrings that are replaced at the same moment separate no pair.
            let has_lasted = since.max(*their_since) < now;
            if has_lasted && !are_compatible(&former, theirs) {
                self.lacked_until.insert(pair(node, other), now);
            }
        }
    }

    /// Returns `true` if two nodes have lacked a common key at some time after `since`.
    pub(super) fn were_apart(
        &self,
        world: &World,
        one: usize,
        other: usize,
        since: Instant,
    ) -> bool {
        // Overdue work is judged before the change that ends its excuse is noted.
        let noted = self.ring(one).zip(self.ring(other));
        let until = self.lacked_until.get(&pair(one, other));
        !world.have_common_key(one, other)
            || noted.is_some_and(|(ours, theirs)| !are_compatible(ours, theirs))
            || until.is_some_and(|&until| until > since)
    }

    fn ring(&self, node: usize) -> Option<&Keyring> {
        self.rings.get(&node).map(|(ring, _)| ring)
    }
}

fn pair(one: usize, other: usize) -> (usize, usize) {
    (one.min(other), one.max(other))
}
