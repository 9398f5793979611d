//! Chooses the peers that a node asks for a repair.

use alloc::vec::Vec;

use super::{RepairHandler, sites};
use crate::context::peer::Peer;
use crate::membership::table::record::{Record, State};

impl RepairHandler<'_> {
    pub(super) fn neighbours(&mut self) -> Vec<Peer> {
        sites::neighbours(self.broadcast, self.members, self.cx)
    }

    pub(super) fn random_neighbour(&mut self) -> Option<Peer> {
        let mut neighbours = self.neighbours();
        let index = self.rng.next_u64().checked_rem(neighbours.len() as u64)?;
        Some(neighbours.swap_remove(index as usize))
    }

    pub(super) fn random_repair_peer(&mut self) -> Option<Peer> {
        let key = self.rng.next_u64();
        let able = |_, it: &Record| it.state() == State::Alive && it.profile.tree;
        let is_prompt =
            |slot, it: &Record| able(slot, it) && self.cx.peer_delay(it.profile.addr).is_zero();
        let prompt = self.members.random(key, self.cx, is_prompt);
        self.repair_peer(prompt.or_else(|| self.members.random(key, self.cx, able)))
    }

    /// Like [`random_repair_peer`](Self::random_repair_peer), but prefers this node's site. When a partition heals,
    /// all nodes ask at once, and the link between two sites may be slow.
    pub(super) fn random_peer_in_site(&mut self) -> Option<Peer> {
        self.random_near_peer()
            .or_else(|| self.random_repair_peer())
    }

    /// Returns a member of this node's site that answers promptly, if there is one.
    pub(super) fn random_near_peer(&mut self) -> Option<Peer> {
        let key = self.rng.next_u64();
        let is_near = |slot, record: &Record| {
            record.state() == State::Alive
                && record.profile.tree
                && self.cx.peer_delay(record.profile.addr).is_zero()
                && !sites::is_far(slot, self.members, self.cx)
        };
        self.repair_peer(self.members.random(key, self.cx, is_near))
    }

    pub(super) fn repair_peer(&self, member: Option<&Record>) -> Option<Peer> {
        let profile = &member?.profile;
        let able = self.cx.tree && profile.tree && profile.name != self.cx.name;
        able.then(|| Peer::member(profile, self.cx))
    }
}
