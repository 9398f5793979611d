//! One interface for filling packets in either wire format.

use crate::member::Profile;
use crate::wire::message::Message;
use crate::wire::{memberlist, native};

/// Appends messages to a packet.
pub(crate) trait Writer {
    /// Adds a message, or leaves the packet as it is and returns false.
    #[must_use = "false means that the message is not in the packet"]
    fn push(&mut self, message: &Message<'_>) -> bool;

    /// Like `push`, for a member's announcement.
    #[must_use = "false means that the message is not in the packet"]
    fn push_alive(&mut self, incarnation: u32, profile: &Profile) -> bool;

    /// Returns an upper bound on the remaining bytes.
    fn remaining(&self) -> usize;
}

impl Writer for native::PacketWriter<'_> {
    #[inline(always)]
    fn push(&mut self, message: &Message<'_>) -> bool {
        native::PacketWriter::push(self, message)
    }

    #[inline]
    fn push_alive(&mut self, incarnation: u32, profile: &Profile) -> bool {
        native::PacketWriter::push_alive(self, incarnation, &profile.announced)
    }

    #[inline]
    fn remaining(&self) -> usize {
        native::PacketWriter::remaining(self)
    }
}

impl Writer for memberlist::PacketWriter<'_> {
    fn push(&mut self, message: &Message<'_>) -> bool {
        memberlist::PacketWriter::push(self, message)
    }

    fn push_alive(&mut self, incarnation: u32, profile: &Profile) -> bool {
        memberlist::PacketWriter::push_alive(self, incarnation, profile)
    }

    fn remaining(&self) -> usize {
        memberlist::PacketWriter::remaining(self)
    }
}
