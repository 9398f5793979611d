//! The per-member record: at most 24 bytes, because a cluster of n nodes holds n².

use alloc::sync::Arc;
use core::mem::size_of;

use serde::{Deserialize, Serialize};

use crate::intent::Intent;
use crate::member::{Member, Profile, Status};
use crate::wire::Wires;
use crate::wire::message::{Alive, SyncState};

/// A member's state in the gossip protocol. At equal incarnations the greater state wins,
/// regardless of the order of arrival.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum State {
    Alive,
    Suspect,
    Dead,
    Left,
}

impl State {
    /// Returns `true` if the member is alive or suspect.
    pub(crate) const fn is_live(self) -> bool {
        matches!(self, Self::Alive | Self::Suspect)
    }
}

/// The hot part of a member.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Record {
    /// The cold part, shared with queued messages and, in a simulation, with other nodes.
    pub(crate) profile: Arc<Profile>,
    /// The latest join or leave intent.
    pub(crate) intent: Intent,
    pub(crate) incarnation: u32,
    /// State in bits 0 and 1, and [`CLAIMED`].
    packed: u32,
}

const _: () = assert!(size_of::<Record>() <= 24, "a record must fit in 24 bytes");
const _: () = assert!(
    size_of::<Option<Record>>() == size_of::<Record>(),
    "a free slot costs nothing"
);

const STATE_MASK: u32 = 0b11;
/// Set if another address has claimed its name since it last answered a probe or changed its status.
const CLAIMED: u32 = 0b100;

impl Record {
    pub(crate) const fn new(profile: Arc<Profile>, incarnation: u32, state: State) -> Self {
        Self {
            profile,
            intent: Intent::NONE,
            incarnation,
            packed: state as u32,
        }
    }

    /// Changes the state and clears the claim. In a table, only the table calls this.
    pub(crate) const fn set_state(&mut self, state: State) {
        self.packed = state as u32;
    }

    pub(crate) const fn state(&self) -> State {
        match self.packed & STATE_MASK {
            0 => State::Alive,
            1 => State::Suspect,
            2 => State::Dead,
            _ => State::Left,
        }
    }

    /// True if another address has claimed its name since it last answered a probe or changed its status.
    pub(crate) const fn is_claimed(&self) -> bool {
        self.packed & CLAIMED != 0
    }

    pub(super) fn claim(&mut self) {
        self.packed |= CLAIMED;
    }

    pub(super) fn dismiss_claim(&mut self) {
        self.packed &= !CLAIMED;
    }

    /// Returns the status that operators see. A dead member has left if it has a leave intent, and
    /// has failed otherwise.
    pub(crate) const fn status(&self) -> Status {
        match (self.state(), self.intent.is_leave()) {
            (State::Alive | State::Suspect, false) => Status::Alive,
            (State::Alive | State::Suspect, true) => Status::Leaving,
            (State::Dead, false) => Status::Failed,
            (State::Dead, true) | (State::Left, _) => Status::Left,
        }
    }

    /// Returns `true` if the member is live and has a leave intent.
    pub(crate) const fn is_leaving(&self) -> bool {
        self.state().is_live() && self.intent.is_leave()
    }

    /// Returns a value that is equal only for equal records with the same interned profile.
    pub(super) fn identity(&self) -> (usize, u64, u32, u32) {
        (
            Arc::as_ptr(&self.profile).addr(),
            self.intent.to_bits(),
            self.incarnation,
            self.packed,
        )
    }

    /// Returns the member's announcement.
    pub(crate) fn alive(&self) -> Alive<'_> {
        Alive {
            incarnation: self.incarnation,
            name: (&self.profile.name).into(),
            addr: self.profile.addr,
            versions: self.profile.versions,
            meta: self.profile.meta(),
        }
    }

    /// Returns the public view of the member, for a node that supports `wires`.
    pub(crate) fn to_member(&self, wires: Wires) -> Member {
        Member {
            profile: Arc::clone(&self.profile),
            incarnation: self.incarnation,
            intent: self.intent,
            status: self.status(),
            suspected: self.state() == State::Suspect,
            wire: wires.best(self.profile.native),
        }
    }
}

pub(crate) const fn sync_state(state: State) -> SyncState {
    match state {
        State::Alive => SyncState::Alive,
        State::Suspect => SyncState::Suspect,
        State::Dead => SyncState::Dead,
        State::Left => SyncState::Left,
    }
}
