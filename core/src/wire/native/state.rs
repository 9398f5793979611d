//! The Serf layer's push/pull state: clocks, members' Lamport times and recent events.
//!
//! Entries are length-prefixed like the messages in a packet, so a reader can skip unknown ones and
//! a writer can stop at its budget.

use alloc::vec::Vec;

use super::MessageError;
use super::sized::{append, append_sized, next_sized, split_sized, take};
use crate::wire::message::SyncExtension;
use crate::wire::message::{Clocks, MemberTime, StateEntry, UserEvent};

/// The kinds of entries.
mod kind {
    pub(super) const CLOCKS: u8 = 1;
    pub(super) const MEMBER: u8 = 2;
    pub(super) const EVENT: u8 = 3;
}

/// Appends the Serf layer's push/pull state to the caller's buffer.
///
/// Existing bytes in the buffer are unchanged. The state has no terminator, so it can be passed to
/// [`SyncWriter::finish`](super::SyncWriter::finish) at any time.
#[derive(Debug)]
pub struct StateWriter<'b> {
    buf: &'b mut Vec<u8>,
    /// The maximum length of `buf` after adding an entry.
    limit: usize,
}

impl<'b> StateWriter<'b> {
    /// Starts the state with the clocks. The total is limited to `budget` bytes, but the clocks (up
    /// to 32 bytes) are always written.
    pub fn new(buf: &'b mut Vec<u8>, clocks: &Clocks, budget: usize) -> Self {
        let limit = buf.len().saturating_add(budget);
        append_sized(buf, usize::MAX, |out| append(out, &(kind::CLOCKS, clocks)));
        Self { buf, limit }
    }

    /// Like [`new`](Self::new), with an extension after the clocks, where older versions ignore it.
    pub(crate) fn extended(
        buf: &'b mut Vec<u8>,
        clocks: &Clocks,
        extension: &SyncExtension<'_>,
        budget: usize,
    ) -> Self {
        append_sized(buf, usize::MAX, |out| {
            append(out, &(kind::CLOCKS, clocks, extension));
            if extension.brief {
                append(out, &true);
            }
        });
        let limit = buf.len().saturating_add(budget);
        Self { buf, limit }
    }

    /// Adds a member. Returns `false` and changes nothing if it exceeds the remaining budget.
    #[must_use = "false means that the member is not in the state"]
    pub fn push_member(&mut self, member: &MemberTime<'_>) -> bool {
        append_sized(self.buf, self.limit, |out| {
            append(out, &(kind::MEMBER, member));
        })
    }

    /// Adds an event. Returns `false` and changes nothing if it exceeds the remaining budget.
    #[must_use = "false means that the event is not in the state"]
    pub fn push_event(&mut self, event: &UserEvent<'_>) -> bool {
        append_sized(self.buf, self.limit, |out| {
            append(out, &(kind::EVENT, event));
        })
    }
}

/// An iterator over the Serf layer's push/pull state.
///
/// An invalid item yields an `Err` and iteration continues, unless the framing is broken. There is
/// at most one item per input byte.
#[derive(Debug, Clone)]
pub struct StateEntries<'a> {
    rest: &'a [u8],
}

impl<'a> StateEntries<'a> {
    /// Creates an iterator over the user state of a [`Sync`](crate::message::Sync).
    #[must_use]
    pub const fn new(user_state: &'a [u8]) -> Self {
        Self { rest: user_state }
    }
}

impl<'a> Iterator for StateEntries<'a> {
    type Item = Result<StateEntry<'a>, MessageError>;

    fn next(&mut self) -> Option<Self::Item> {
        let entry = next_sized(&mut self.rest)?;
        Some(entry.map_or(Err(MessageError::Malformed), read_entry))
    }
}

impl core::iter::FusedIterator for StateEntries<'_> {}

fn read_entry(entry: &[u8]) -> Result<StateEntry<'_>, MessageError> {
    let (&kind, fields) = entry.split_first().ok_or(MessageError::Malformed)?;
    match kind {
        kind::CLOCKS => take(fields).map(|(clocks, _)| StateEntry::Clocks(clocks)),
        kind::MEMBER => take(fields).map(|(member, _)| StateEntry::Member(member)),
        kind::EVENT => take(fields).map(|(event, _)| StateEntry::Event(event)),
        _ => return Err(MessageError::Unknown { kind }),
    }
    .ok_or(MessageError::Malformed)
}

/// Returns the extension that follows the clocks in a user state, if there is one.
pub(crate) fn sync_extension(user_state: &[u8]) -> Option<SyncExtension<'_>> {
    let (first, _) = split_sized(user_state)?;
    let ((kind, _, mut extension), rest) = take::<(u8, Clocks, SyncExtension<'_>)>(first)?;
    extension.brief = rest.first() == Some(&1);
    (kind == kind::CLOCKS).then_some(extension)
}
