//! The Serf layer's push/pull state (wire-protocol reference, section 7.4).

use alloc::vec::Vec;

use super::error::MessageError;
use super::field::{read_name, read_str};
use super::serf::read_ltime;
use super::serf_kind as kind;
use crate::clock::LamportTime;
use crate::wire::message::{Clocks, MemberTime, StateEntry, UserEvent};
use crate::wire::msgpack::{
    List, Reader, append_array_len, append_bytes, append_map_len, append_record, append_text,
    append_uint, record,
};

/// The maximum size without entries: the type, keys, lengths and clocks.
const OVERHEAD: usize = 2 + 62 + 3 * 9 + 3 * 5;

/// Collects the Serf layer's push/pull state.
///
/// Nothing is written until [`finish`](Self::finish), because this format puts the number of
/// entries before them.
#[derive(Debug)]
pub struct StateWriter {
    clocks: Clocks,
    /// The remaining budget in bytes.
    remaining: usize,
    times: Entries,
    left: Entries,
    events: Entries,
}

#[derive(Debug, Default)]
struct Entries {
    count: usize,
    bytes: Vec<u8>,
}

impl StateWriter {
    /// Starts the state with the clocks. The total is limited to `budget` bytes, but an empty state
    /// (up to 106 bytes) is always written.
    #[must_use]
    pub fn new(clocks: &Clocks, budget: usize) -> Self {
        Self {
            clocks: *clocks,
            remaining: budget.saturating_sub(OVERHEAD),
            times: Entries::default(),
            left: Entries::default(),
            events: Entries::default(),
        }
    }

    /// Adds a member. Returns `false` and changes nothing if it exceeds the remaining budget.
    #[must_use = "false means that the member is not in the state"]
    pub fn push_member(&mut self, member: &MemberTime<'_>) -> bool {
        let before = (self.times.bytes.len(), self.left.bytes.len());
        append_text(&mut self.times.bytes, member.name.as_bytes());
        append_uint(&mut self.times.bytes, member.ltime.get());
        if member.left {
            append_text(&mut self.left.bytes, member.name.as_bytes());
        }
        let taken = self.times.bytes.len() - before.0 + self.left.bytes.len() - before.1;
        if taken > self.remaining {
            self.times.bytes.truncate(before.0);
            self.left.bytes.truncate(before.1);
            return false;
        }
        self.remaining -= taken;
        self.times.count += 1;
        self.left.count += usize::from(member.left);
        true
    }

    /// Adds an event. Returns `false` and changes nothing if it exceeds the remaining budget.
    #[must_use = "false means that the event is not in the state"]
    pub fn push_event(&mut self, event: &UserEvent<'_>) -> bool {
        let before = self.events.bytes.len();
        let out = &mut self.events.bytes;
        append_record!(out, {
            b"Events" => append_slot_events(event),
            b"LTime" => append_uint(event.ltime.get()),
        });
        let taken = out.len() - before;
        if taken > self.remaining {
            out.truncate(before);
            return false;
        }
        self.remaining -= taken;
        self.events.count += 1;
        true
    }

    /// Appends the state, for [`SyncWriter::finish`](super::SyncWriter::finish).
    pub fn finish(self, out: &mut Vec<u8>) {
        out.push(kind::STATE);
        append_record!(out, {
            b"EventLTime" => append_uint(self.clocks.event.get()),
            b"Events" => append_array(&self.events),
            b"LTime" => append_uint(self.clocks.member.get()),
            b"LeftMembers" => append_array(&self.left),
            b"QueryLTime" => append_uint(self.clocks.query.get()),
            b"StatusLTimes" => append_map_len(self.times.count),
        });
        out.extend_from_slice(&self.times.bytes);
    }
}

fn append_array(out: &mut Vec<u8>, entries: &Entries) {
    append_array_len(out, entries.count);
    out.extend_from_slice(&entries.bytes);
}

/// Each event gets a slot of its own.
fn append_slot_events(out: &mut Vec<u8>, event: &UserEvent<'_>) {
    append_array_len(out, 1);
    append_record!(out, {
        b"Name" => append_text(event.name.as_bytes()),
        b"Payload" => append_bytes(event.payload),
    });
}

/// An iterator over the Serf layer's push/pull state: the clocks, then the members, then the
/// events.
///
/// An invalid entry yields an `Err`. If the remaining entries of its kind are lost with it,
/// iteration continues with the next kind. There is at most one item per input byte.
///
/// The format lists the members that left separately from their Lamport times. To join the two, the
/// iterator keeps a sorted index of those names. It takes four bytes per name, and each name takes
/// at least two bytes of `state`.
#[derive(Debug, Clone)]
pub struct StateEntries<'a> {
    state: &'a [u8],
    clocks: Option<Clocks>,
    /// The offsets in `state` of the names of members that left, sorted by name.
    left: Vec<u32>,
    times: List<'a>,
    slots: List<'a>,
    /// The events of the current slot, and their Lamport time.
    events: List<'a>,
    ltime: LamportTime,
}

impl<'a> StateEntries<'a> {
    /// Creates an iterator over the user state of a [`Sync`](crate::message::Sync).
    ///
    /// # Errors
    /// Fails if the state is not Serf's, or is too malformed to yield any entry.
    pub fn new(state: &'a [u8]) -> Result<Self, MessageError> {
        let (&kind, body) = state.split_first().ok_or(MessageError::Empty)?;
        if kind != kind::STATE {
            return Err(MessageError::UnknownSerf { kind });
        }
        let mut clocks = Clocks::default();
        let mut times = List::EMPTY;
        let mut left = List::EMPTY;
        let mut slots = List::EMPTY;
        let mut left_end = 0;
        let reader = &mut Reader::new(body);
        let read = record!(reader: MessageError, {
            b"LTime" => clocks.member = read_ltime(reader)?,
            b"StatusLTimes" => {
                let mut map = Reader::new(reader.raw()?);
                times = map.map_len().map(|len| List::new(map, len))?;
            },
            b"LeftMembers" => {
                left = List::array(reader.raw()?)?;
                left_end = state.len() - reader.rest().len();
            },
            b"EventLTime" => clocks.event = read_ltime(reader)?,
            b"Events" => slots = List::array(reader.raw()?)?,
            b"QueryLTime" => clocks.query = read_ltime(reader)?,
        });
        read?;
        Ok(Self {
            state,
            clocks: Some(clocks),
            left: name_offsets(state, left, left_end),
            times,
            slots,
            events: List::EMPTY,
            ltime: LamportTime::ZERO,
        })
    }

    fn has_left(&self, name: &[u8]) -> bool {
        self.left
            .binary_search_by(|&offset| text_at(self.state, offset).cmp(name))
            .is_ok()
    }

    fn next_slot(&mut self) -> Option<Result<(), MessageError>> {
        let slot = self.slots.next(|reader| {
            let mut ltime = LamportTime::ZERO;
            let mut events = List::EMPTY;
            record!(reader: MessageError, {
                b"LTime" => ltime = read_ltime(reader)?,
                b"Events" => events = List::array(reader.raw()?)?,
            })
            .map(|()| (ltime, events))
        })?;
        Some(slot.map(|(ltime, events)| (self.ltime, self.events) = (ltime, events)))
    }
}

/// Returns the offsets in `state` of the non-empty names in a list that ends at `end`, sorted by
/// name.
fn name_offsets(state: &[u8], mut names: List<'_>, end: usize) -> Vec<u32> {
    let mut name_offsets = Vec::new();
    loop {
        let offset = end - names.reader.rest().len();
        match (names.next(read_name), u32::try_from(offset)) {
            (Some(Ok(name)), Ok(offset)) if !name.as_bytes().is_empty() => {
                name_offsets.push(offset)
            }
            (Some(Ok(_)), _) => {}
            _ => break,
        }
    }
    name_offsets.sort_unstable_by(|&a, &b| text_at(state, a).cmp(text_at(state, b)));
    name_offsets
}

fn text_at(state: &[u8], offset: u32) -> &[u8] {
    Reader::new(&state[offset as usize..])
        .text()
        .unwrap_or_default()
}

impl<'a> Iterator for StateEntries<'a> {
    type Item = Result<StateEntry<'a>, MessageError>;

    fn next(&mut self) -> Option<Self::Item> {
        if let Some(clocks) = self.clocks.take() {
            return Some(Ok(StateEntry::Clocks(clocks)));
        }
        let member = self
            .times
            .next(|reader| Ok((read_name(reader)?, read_ltime(reader)?)));
        if let Some(member) = member {
            return Some(member.map(|(name, ltime)| {
                let left = self.has_left(name.as_bytes());
                StateEntry::Member(MemberTime { name, ltime, left })
            }));
        }
        loop {
            let ltime = self.ltime;
            if let Some(event) = self.events.next(|reader| read_event(reader, ltime)) {
                return Some(event.map(StateEntry::Event));
            }
            match self.next_slot()? {
                Ok(()) => {}
                Err(error) => return Some(Err(error)),
            }
        }
    }
}

impl core::iter::FusedIterator for StateEntries<'_> {}

fn read_event<'a>(
    reader: &mut Reader<'a>,
    ltime: LamportTime,
) -> Result<UserEvent<'a>, MessageError> {
    let mut name = "";
    let mut payload = &[][..];
    record!(reader: MessageError, {
        b"Name" => name = read_str(reader)?,
        b"Payload" => payload = reader.bytes()?,
    })
    .map(|()| UserEvent {
        ltime,
        name,
        payload,
        coalesce: false,
    })
}
