//! Members that are known from the snapshot of an earlier run: by name and address alone, and gone
//! until they are heard of.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::table::record::{Record, State};
use super::{Members, Transition};
use crate::context::Cx;
use crate::member::{Name, Profile, Slot, Versions};
use crate::message::Alive;

/// What a member announces that has no tags. Without anything it would have an empty role.
const NO_TAGS: [u8; 2] = [0xff, 0x80];

impl Members {
    /// Takes in a member of the snapshot, if there is room.
    pub(crate) fn restore(&mut self, name: &Name, addr: SocketAddr, cx: &Cx) {
        let room = self.table.len() < cx.params.max_members as usize;
        let reachable = addr.port() != 0 && !addr.ip().is_unspecified();
        if !room || !reachable || self.table.find(name.into()).is_some() {
            return;
        }
        // No announcement has incarnation zero: the first that is heard counts.
        let profile = Profile::new(name.clone(), addr, Versions::CURRENT, &NO_TAGS);
        let record = Record::new(Arc::new(profile), 0, State::Dead, cx.now);
        let slot = self.table.insert(record);
        self.unconfirmed.insert(slot);
    }

    /// A peer tells of a member that is known from the snapshot alone, and is not alive there either:
    /// that was its last announcement.
    pub(crate) fn recall(&mut self, slot: Slot, alive: &Alive<'_>, cx: &mut Cx) {
        self.unconfirmed.remove(&slot);
        let Some(record) = self.table.get(slot) else {
            return;
        };
        let name = record.profile.name.clone();
        // It may know no more than its own snapshot did.
        if alive.incarnation > 0 && self.is_plausible(alive, 0, cx) {
            let profile = self.intern(&name, alive);
            self.table.set_profile(slot, profile);
            let (state, incarnation) = (State::Dead, alive.incarnation);
            self.transition(slot, Transition::Gone { state, incarnation }, cx);
        }
    }

    /// A peer has told of all `known` members. Answers those of the snapshot whom it did not name: they
    /// have been forgotten meanwhile, if it has been about for longer than this node, that is, if it
    /// knows more than half as many.
    pub(crate) fn take_unconfirmed(&mut self, known: usize) -> Vec<Slot> {
        if self.unconfirmed.is_empty() || known <= self.table.len() / 2 {
            return Vec::new();
        }
        let unconfirmed = core::mem::take(&mut self.unconfirmed);
        let unheard_of = |slot: &Slot| {
            let record = self.table.get(*slot);
            record.is_some_and(|it| it.incarnation == 0 && it.state() == State::Dead)
        };
        unconfirmed.into_iter().filter(unheard_of).collect()
    }
}
