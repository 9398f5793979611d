//! Members from the snapshot of an earlier run. Only their names and addresses are known, and they count
//! as failed until a peer announces them.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::table::record::{Record, State};
use super::{Members, Transition};
use crate::context::Cx;
use crate::member::{Name, Profile, Slot, Versions};
use crate::snapshot::State as Snapshot;
use crate::wire::message::{Alive, RawName, SyncEntry};

/// The metadata of a member without tags. Empty metadata would mean an empty `role` tag.
const NO_TAGS: [u8; 2] = [0xff, 0x80];

impl Members {
    /// Adds the members of a snapshot, as far as the table's capacity allows.
    pub(crate) fn restore(&mut self, snapshot: &Snapshot, cx: &Cx) {
        for (name, &addr) in snapshot.alive() {
            self.restore_member(name, addr, cx);
        }
        self.restored_alive = self.table.slots();
        self.former_addr = snapshot.alive().get(&cx.name).copied();
        for (name, &addr) in snapshot.failed() {
            self.restore_member(name, addr, cx);
        }
    }

    pub(crate) fn was_alive_in_snapshot(&self, slot: Slot) -> bool {
        slot < self.restored_alive
    }

    fn restore_member(&mut self, name: &Name, addr: SocketAddr, cx: &Cx) {
        let room = self.table.len() < cx.params.max_members as usize;
        let reachable = addr.port() != 0 && !addr.ip().is_unspecified();
        if !room || !reachable || self.table.find(name.into()).is_some() {
            return;
        }
        // Every announcement has a higher incarnation than zero.
        let profile = Profile::new(name.clone(), addr, Versions::CURRENT, &NO_TAGS);
        let record = Record::new(Arc::new(profile), 0, State::Dead);
        let slot = self.table.insert(record);
        self.table.reset_age(slot, cx.now);
        self.unconfirmed = true;
    }

    /// Adopts the last announcement of a restored member that a peer does not list as alive either.
    pub(crate) fn recall(&mut self, slot: Slot, alive: &Alive<'_>, cx: &mut Cx) {
        let Some(record) = self.table.get(slot) else {
            return;
        };
        let name = record.profile.name.clone();
        // Incarnation zero means that the peer has also only restored the member, and has no announcement of it.
        if alive.incarnation > 0 && self.is_plausible(alive, 0, cx) {
            let profile = self.intern(&name, alive);
            self.table.set_profile(slot, profile);
            let state = State::Dead;
            let incarnation = alive.incarnation;
            self.transition(slot, Transition::Gone { state, incarnation }, cx);
        }
    }

    /// Returns the restored members that the first push/pull, of `known` members, did not list. The cluster
    /// has reaped them, provided that the peer knows more than half as many members as this node. A later
    /// peer may have its members from this node, which proves nothing.
    pub(crate) fn take_unconfirmed<'a>(
        &mut self,
        entries: impl Iterator<Item = SyncEntry<'a>>,
        (sender, known): (Option<RawName<'a>>, usize),
        cx: &Cx,
    ) -> Vec<Slot> {
        let mut names = entries.map(|it| it.alive.name).peekable();
        // A node that is among its own seeds reaches itself, which proves nothing. A sender that does not
        // give its name is the first entry.
        let sender = sender.or(names.peek().copied());
        if !self.unconfirmed || sender.is_none_or(|it| it == cx.name) {
            return Vec::new();
        }
        self.unconfirmed = false;
        if known <= self.table.len() / 2 {
            return Vec::new();
        }
        let listed: BTreeSet<Slot> = names.filter_map(|it| self.table.find(it)).collect();
        self.table
            .iter()
            .filter(|(_, record)| record.incarnation == 0 && record.state() == State::Dead)
            .map(|(slot, _)| slot)
            .filter(|slot| !listed.contains(slot))
            .collect()
    }
}
