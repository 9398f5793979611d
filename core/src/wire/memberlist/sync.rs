//! Push/pull messages (wire-protocol reference, section 4.2).

use alloc::vec::Vec;

use super::compress::Compressor;
use super::error::{MessageError, StreamError};
use super::field::{NO_NAME, Origin, read_name, read_versions};
use super::kind;
use super::message::{append_member, read_canonical_member};
use crate::intent::Intent;
use crate::versions::VersionRange;
use crate::wire::message::{Alive, Sync, SyncEntry, SyncState};
use crate::wire::msgpack::{Fault, List, Reader, append_bool, append_record, append_uint, record};

/// The header that precedes the entries.
#[derive(Debug, Default)]
pub(super) struct Header {
    pub(super) nodes: u64,
    pub(super) user_state: u64,
    join: bool,
}

impl Header {
    /// The maximum encoded length, including the type.
    const MAX_LEN: usize = 46;

    pub(super) fn read(reader: &mut Reader<'_>) -> Result<Self, Fault> {
        let mut header = Self::default();
        record!(reader: Fault, {
            b"Nodes" => header.nodes = reader.u64()?,
            b"UserStateLen" => header.user_state = reader.u64()?,
            b"Join" => header.join = reader.bool()?,
        })
        .map(|()| header)
    }

    pub(super) fn append(&self, out: &mut Vec<u8>) {
        out.push(kind::PUSH_PULL);
        append_record!(out, {
            b"Join" => append_bool(self.join),
            b"Nodes" => append_uint(self.nodes),
            b"UserStateLen" => append_uint(self.user_state),
        });
    }
}

/// Reads the body after the type. Scans every entry, because the message's version range depends on
/// all of them. Invalid entries are ignored.
pub(super) fn read_sync<'a>(
    reader: &mut Reader<'a>,
    origin: Origin,
) -> Result<Sync<'a>, StreamError> {
    let header = Header::read(reader)?;
    let start = reader.rest();
    let mut versions = VersionRange::EMPTY;
    for _ in 0..header.nodes {
        if let Ok(entry) = read_entry(reader, origin)? {
            versions.add(entry.alive.versions, entry.state == SyncState::Alive);
        }
    }
    let entries = &start[..start.len() - reader.rest().len()];
    let user_state = reader.take(header.user_state)?;
    Ok(Sync {
        join: header.join,
        versions,
        // Each entry takes at least one byte.
        count: u32::try_from(header.nodes).map_err(|_| MessageError::Malformed)?,
        entries,
        user_state,
    })
}

/// Reads an entry, or skips an invalid one. After a [`Fault`], the remaining entries are unreadable too.
#[inline]
fn read_entry<'a>(
    reader: &mut Reader<'a>,
    origin: Origin,
) -> Result<Result<SyncEntry<'a>, MessageError>, Fault> {
    let start = *reader;
    let member = read_canonical_member(reader, origin, true);
    let entry = member
        .map_or_else(|| read_fields(reader, origin), Ok)
        .and_then(sync_entry);
    if entry.is_err() {
        *reader = start;
        reader.skip()?;
    }
    Ok(entry)
}

#[inline]
fn sync_entry((alive, state): (Alive<'_>, u64)) -> Result<SyncEntry<'_>, MessageError> {
    Ok(SyncEntry {
        state: SyncState::from_number(state).ok_or(MessageError::Malformed)?,
        // The intent is in the user state.
        intent: Intent::NONE,
        alive,
    })
}

#[inline(never)]
fn read_fields<'a>(
    reader: &mut Reader<'a>,
    origin: Origin,
) -> Result<(Alive<'a>, u64), MessageError> {
    let mut incarnation = 0;
    let mut name = NO_NAME;
    let mut state = 0;
    let mut ip = &[][..];
    let mut port = 0;
    let mut meta = &[][..];
    let mut versions = &[][..];
    record!(reader: MessageError, {
        b"Name" => name = read_name(reader)?,
        b"Addr" => ip = reader.bytes()?,
        b"Port" => port = reader.u16()?,
        b"Meta" => meta = reader.bytes()?,
        b"Incarnation" => incarnation = reader.u32()?,
        b"State" => state = reader.u64()?,
        b"Vsn" => versions = reader.bytes()?,
    })?;

    let alive = Alive {
        incarnation,
        name,
        addr: origin.member(ip, port)?,
        versions: read_versions(versions)?,
        meta,
    };
    Ok((alive, state))
}

/// Appends a push/pull whose entries are already encoded.
pub(super) fn append_sync(out: &mut Vec<u8>, sync: &Sync<'_>) {
    let header = Header {
        nodes: sync.count.into(),
        user_state: sync.user_state.len() as u64,
        join: sync.join,
    };
    header.append(out);
    out.extend_from_slice(sync.entries);
    out.extend_from_slice(sync.user_state);
}

/// An iterator over the members in a push/pull.
///
/// An invalid item yields an `Err` and iteration continues, unless the framing is broken. There is
/// at most one item per input byte.
#[derive(Debug, Clone)]
pub struct SyncEntries<'a> {
    list: List<'a>,
    origin: Origin,
}

impl<'a> SyncEntries<'a> {
    /// Creates an iterator over the entries of `sync`.
    #[must_use]
    pub fn new(sync: &Sync<'a>, origin: Origin) -> Self {
        let list = List::new(Reader::new(sync.entries), sync.count.into());
        Self { list, origin }
    }
}

impl<'a> Iterator for SyncEntries<'a> {
    type Item = Result<SyncEntry<'a>, MessageError>;

    #[inline]
    fn next(&mut self) -> Option<Self::Item> {
        let entry = self.list.next(|reader| read_entry(reader, self.origin))?;
        Some(entry.unwrap_or_else(|fault| Err(fault.into())))
    }
}

impl core::iter::FusedIterator for SyncEntries<'_> {}

/// Appends a push/pull message to the caller's buffer. Call [`finish`](Self::finish) to complete
/// it.
#[derive(Debug)]
#[must_use = "a push/pull without `finish` has no header"]
pub struct SyncWriter<'b> {
    buf: &'b mut Vec<u8>,
    start: usize,
    /// The maximum length of `buf` after adding an entry.
    limit: usize,
    join: bool,
    count: u32,
}

impl<'b> SyncWriter<'b> {
    /// Starts a message whose header and entries take at most `budget` bytes. The user state does
    /// not count against the budget.
    pub fn new(buf: &'b mut Vec<u8>, join: bool, budget: usize) -> Self {
        let start = buf.len();
        // Reserve the maximum, because the header's length is only known at the end.
        buf.resize(start + Header::MAX_LEN, 0);
        Self {
            limit: start.saturating_add(budget),
            start,
            join,
            count: 0,
            buf,
        }
    }

    /// Adds a member. Returns `false` and changes nothing if it exceeds the remaining budget. In
    /// this format, the member's intent belongs in the user state; add it with
    /// [`push_member`](super::StateWriter::push_member).
    #[must_use = "false means that the entry is not in the message"]
    pub fn push(&mut self, entry: &SyncEntry<'_>) -> bool {
        self.push_entry(entry.state, &entry.alive)
    }

    pub(crate) fn push_entry(&mut self, state: SyncState, alive: &Alive<'_>) -> bool {
        let before = self.buf.len();
        append_member(self.buf, alive, Some(state));
        let fits = self.buf.len() <= self.limit;
        if fits {
            self.count += 1;
        } else {
            self.buf.truncate(before);
        }
        fits
    }

    /// Appends the Serf layer's state, finishes the message and returns its length in bytes. As in
    /// memberlist, a compressor is applied even if the result is larger.
    pub fn finish(self, user_state: &[u8], compressor: Option<&mut Compressor>) -> usize {
        self.buf.extend_from_slice(user_state);
        let header = Header {
            nodes: self.count.into(),
            user_state: user_state.len() as u64,
            join: self.join,
        };
        let mut encoded = Vec::with_capacity(Header::MAX_LEN);
        header.append(&mut encoded);
        let reserved = self.start..self.start + Header::MAX_LEN;
        self.buf.splice(reserved, encoded);
        if let Some(compressor) = compressor {
            compressor.compress(self.buf, self.start, true);
        }
        self.buf.len() - self.start
    }
}
