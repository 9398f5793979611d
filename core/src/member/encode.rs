//! Writes a profile in memberlist's format. The codec itself knows only messages.

use super::Profile;
use crate::wire::memberlist::{PacketWriter, SyncWriter};
use crate::wire::message::{Alive, Message, SyncState};

impl PacketWriter<'_> {
    /// Like [`push`](Self::push), for a member's alive message.
    #[must_use = "false means that the message is not in the packet"]
    pub fn push_alive(&mut self, incarnation: u32, profile: &Profile) -> bool {
        self.push(&Message::Alive(announcement(incarnation, profile)))
    }
}

impl SyncWriter<'_> {
    /// Like [`push`](Self::push), but takes the member's profile.
    #[must_use = "false means that the entry is not in the message"]
    pub fn push_profile(&mut self, state: SyncState, incarnation: u32, profile: &Profile) -> bool {
        self.push_entry(state, &announcement(incarnation, profile))
    }
}

/// Builds a member's alive message from its profile.
fn announcement(incarnation: u32, profile: &Profile) -> Alive<'_> {
    Alive {
        incarnation,
        name: (&profile.name).into(),
        addr: profile.addr,
        versions: profile.versions,
        meta: profile.meta(),
    }
}
