//! Streams: one message per length-prefixed frame.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::MessageError;
use super::alive::{Announcement, append_entry, read_entry};
use super::serf::{append_serf, read_serf};
use super::sized::{append, append_bytes, append_sized, next_sized, split_sized, take};
use super::{CHECKSUM_LEN, FIRST_BYTE, check_first_byte, checksum, kind};
use crate::intent::Intent;
use crate::versions::{VersionRange, Versions};
use crate::wire::message::{StreamMessage, Sync, SyncEntry, SyncState};

const LEN_LEN: usize = 4;
const HEADER_LEN: usize = 1 + LEN_LEN + CHECKSUM_LEN;

/// The maximum size of a written frame, and the upper bound of
/// [`max_stream_message`](crate::Config::max_stream_message).
const MAX_FRAME: usize = 1 << 30;

/// Whether a frame has been received completely.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Frame {
    /// More bytes are needed.
    Partial,
    /// The frame is complete.
    Complete {
        /// The frame's length in bytes, including the header and excluding any trailing bytes.
        len: usize,
    },
}

/// Checks whether `received` contains a complete frame. Reads only the header.
///
/// `cap` is the maximum size in bytes, including the header. A larger size is rejected as soon as
/// the header arrives, so the caller never buffers more than `cap`.
///
/// # Errors
/// Fails if the protocol or version is unknown, or the frame is too large. Errors are final.
pub fn frame(received: &[u8], cap: usize) -> Result<Frame, StreamError> {
    let Some((&first, rest)) = received.split_first() else {
        return Ok(Frame::Partial);
    };
    check_first_byte(first, StreamError::Foreign, StreamError::Version)?;
    let Some((body_len, _)) = rest.split_first_chunk::<LEN_LEN>() else {
        return Ok(Frame::Partial);
    };
    let len = u64::from(u32::from_le_bytes(*body_len)) + HEADER_LEN as u64;
    match usize::try_from(len) {
        Ok(len) if len <= cap && len <= received.len() => Ok(Frame::Complete { len }),
        Ok(len) if len <= cap => Ok(Frame::Partial),
        _ => Err(StreamError::TooLarge { len, cap }),
    }
}

/// Decodes a complete frame. Trailing bytes are ignored.
///
/// # Errors
/// Fails if the frame or its message is invalid; see [`StreamError`].
pub fn read_stream_message(received: &[u8]) -> Result<StreamMessage<'_>, StreamError> {
    let Frame::Complete { len } = frame(received, usize::MAX)? else {
        return Err(StreamError::Malformed);
    };
    let (sum, body) = received[1 + LEN_LEN..len].split_at(CHECKSUM_LEN);
    if *sum != checksum(body) {
        return Err(StreamError::Corrupt);
    }
    let (&kind, fields) = body.split_first().ok_or(StreamError::Malformed)?;
    match kind {
        kind::PING => take(fields).map(|(m, _)| StreamMessage::Ping(m)),
        kind::ACK => take(fields).map(|(m, _)| StreamMessage::Ack(m)),
        kind::TUNNEL => take(fields).map(|(m, _)| StreamMessage::Tunnel(m)),
        kind::SYNC => read_sync(fields).map(StreamMessage::Sync),
        kind::REFUSAL => take(fields).map(|(text, _)| StreamMessage::Refusal(text)),
        kind::DIRECT => take(fields).map(|(m, _)| StreamMessage::Direct(m)),
        kind::CALL => take(fields).map(|((m, kind), _)| StreamMessage::Call(m, kind)),
        kind::STATE_VERSIONS => Some(StreamMessage::StateVersions(fields)),
        kind::STATE => Some(StreamMessage::State(fields)),
        kind::BATCH_REQUEST => Some(StreamMessage::BatchRequest(fields)),
        kind::BATCH => Some(StreamMessage::Batch(fields)),
        _ => match read_serf(kind, fields) {
            Ok(message) => Some(StreamMessage::Serf(message)),
            Err(MessageError::Malformed) => None,
            Err(MessageError::Unknown { kind }) => return Err(StreamError::Unknown { kind }),
        },
    }
    .ok_or(StreamError::Malformed)
}

/// Appends a complete frame to `buf` and returns its length in bytes. The entries of a [`Sync`]
/// must already be encoded; use [`SyncWriter`] to build one.
pub fn write_stream_message(buf: &mut Vec<u8>, message: &StreamMessage<'_>) -> usize {
    let start = begin_frame(buf);
    match message {
        StreamMessage::Ping(m) => append(buf, &(kind::PING, m)),
        StreamMessage::Tunnel(m) => append(buf, &(kind::TUNNEL, m)),
        StreamMessage::Ack(m) => append(buf, &(kind::ACK, m)),
        StreamMessage::Sync(m) => {
            let header = SyncHeader {
                join: m.join,
                versions: m.versions,
                count: m.count,
                entries_len: size(m.entries.len()),
            };
            append(buf, &(kind::SYNC, header));
            buf.extend_from_slice(m.entries);
            append_bytes(buf, m.user_state);
        }
        StreamMessage::Serf(m) => append_serf(buf, m),
        StreamMessage::Refusal(text) => append(buf, &(kind::REFUSAL, text)),
        StreamMessage::Direct(m) => append(buf, &(kind::DIRECT, m)),
        StreamMessage::Call(m, purpose) => append(buf, &(kind::CALL, m, purpose)),
        StreamMessage::StateVersions(list) => append_list(buf, kind::STATE_VERSIONS, list),
        StreamMessage::State(list) => append_list(buf, kind::STATE, list),
        StreamMessage::BatchRequest(bloom) => append_list(buf, kind::BATCH_REQUEST, bloom),
        StreamMessage::Batch(packet) => append_list(buf, kind::BATCH, packet),
    };
    end_frame(buf, start)
}

/// Appends a list as the whole body of a frame.
fn append_list(buf: &mut Vec<u8>, kind: u8, list: &[u8]) {
    buf.push(kind);
    buf.extend_from_slice(list);
}

/// Reserves space for the header.
fn begin_frame(buf: &mut Vec<u8>) -> usize {
    let start = buf.len();
    buf.extend_from_slice(&[0; HEADER_LEN]);
    start
}

fn end_frame(buf: &mut [u8], start: usize) -> usize {
    let frame = &mut buf[start..];
    let (header, body) = frame.split_at_mut(HEADER_LEN);
    header[0] = FIRST_BYTE;
    header[1..1 + LEN_LEN].copy_from_slice(&size(body.len()).to_le_bytes());
    header[1 + LEN_LEN..].copy_from_slice(&checksum(body));
    frame.len()
}

fn size(len: usize) -> u32 {
    u32::try_from(len).expect("the member table and queues bound the frame size")
}

/// The header that precedes the entries. Both integers have a fixed size, because they are filled
/// in after the entries are written.
#[derive(Serialize, Deserialize)]
struct SyncHeader {
    join: bool,
    versions: VersionRange,
    #[serde(with = "postcard::fixint::le")]
    count: u32,
    #[serde(with = "postcard::fixint::le")]
    entries_len: u32,
}

/// The encoded length of a [`SyncHeader`], excluding the kind.
const SYNC_HEADER_LEN: usize = 17;

fn read_sync(fields: &[u8]) -> Option<Sync<'_>> {
    let (header, rest) = take::<SyncHeader>(fields)?;
    let (entries, rest) = rest.split_at_checked(usize::try_from(header.entries_len).ok()?)?;
    let (user_state, _) = split_sized(rest)?;
    Some(Sync {
        join: header.join,
        versions: header.versions,
        count: header.count,
        entries,
        user_state,
    })
}

/// Appends a push/pull message to the caller's buffer in one pass. Call [`finish`](Self::finish) to
/// complete it.
#[derive(Debug)]
#[must_use = "a frame without `finish` has no header"]
pub struct SyncWriter<'b> {
    buf: &'b mut Vec<u8>,
    start: usize,
    /// The maximum length of `buf` after adding an entry.
    limit: usize,
    join: bool,
    versions: VersionRange,
    count: u32,
}

impl<'b> SyncWriter<'b> {
    /// Starts a frame whose header and entries take at most `budget` bytes. The user state does not
    /// count against the budget, which is capped at 1 GiB. `versions` is the version range of all
    /// members that the sender knows.
    pub fn new(buf: &'b mut Vec<u8>, join: bool, versions: VersionRange, budget: usize) -> Self {
        let start = begin_frame(buf);
        buf.extend_from_slice(&[0; 1 + SYNC_HEADER_LEN]);
        Self {
            limit: start.saturating_add(budget.min(MAX_FRAME)),
            start,
            join,
            versions,
            count: 0,
            buf,
        }
    }

    /// Adds a member. Returns `false` and changes nothing if it exceeds the remaining budget.
    #[must_use = "false means that the entry is not in the frame"]
    pub fn push(&mut self, entry: &SyncEntry<'_>) -> bool {
        let done = append_sized(self.buf, self.limit, |out| append_entry(out, entry));
        self.count += u32::from(done);
        done
    }

    /// Like [`push`](Self::push), for a member whose announcement is already encoded.
    #[must_use = "false means that the entry is not in the frame"]
    pub(crate) fn push_encoded(
        &mut self,
        state: SyncState,
        intent: Intent,
        incarnation: u32,
        announced: &Announcement,
    ) -> bool {
        let numbers = [intent.to_bits(), incarnation.into()];
        let done = announced.append_sized(self.buf, self.limit, state as u8, numbers);
        self.count += u32::from(done);
        done
    }

    /// Adds a member's versions to those in the header.
    pub(crate) fn add_versions(&mut self, versions: Versions, alive: bool) {
        self.versions.add(versions, alive);
    }

    /// Appends the Serf layer's state, finishes the frame and returns its length in bytes.
    pub fn finish(self, user_state: &[u8]) -> usize {
        let body = self.start + HEADER_LEN;
        let entries = body + 1 + SYNC_HEADER_LEN;
        let header = SyncHeader {
            join: self.join,
            versions: self.versions,
            count: self.count,
            entries_len: size(self.buf.len() - entries),
        };
        postcard::to_slice(&(kind::SYNC, header), &mut self.buf[body..entries])
            .expect("the header has a fixed length");
        append_bytes(self.buf, user_state);
        end_frame(self.buf, self.start)
    }
}

/// An iterator over the members in a push/pull. Their number may differ from the unverified
/// [`Sync::count`].
///
/// An invalid item yields an `Err` and iteration continues, unless the framing is broken. There is
/// at most one item per input byte.
#[derive(Debug, Clone)]
pub struct SyncEntries<'a> {
    rest: &'a [u8],
}

impl<'a> SyncEntries<'a> {
    /// Creates an iterator over the entries of `sync`.
    #[must_use]
    pub fn new(sync: &Sync<'a>) -> Self {
        Self { rest: sync.entries }
    }

    /// Skips the next entry if it is redundant, as nearly all are: the member is alive, with this
    /// announcement and no later incarnation or intent. May miss some redundant entries.
    #[inline]
    pub(crate) fn skip_known(
        &mut self,
        announced: &Announcement,
        intent: Intent,
        incarnation: u32,
    ) -> bool {
        let Some(len) = announced.known_entry(self.rest, intent, incarnation) else {
            return false;
        };
        self.rest = &self.rest[len..];
        true
    }
}

impl<'a> Iterator for SyncEntries<'a> {
    type Item = Result<SyncEntry<'a>, MessageError>;

    #[inline(always)]
    fn next(&mut self) -> Option<Self::Item> {
        let entry = next_sized(&mut self.rest)?.and_then(read_entry);
        Some(entry.ok_or(MessageError::Malformed))
    }
}

impl core::iter::FusedIterator for SyncEntries<'_> {}

/// The reason why a frame cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum StreamError {
    /// The first byte does not belong to the native format.
    #[error("a stream of another protocol")]
    Foreign,
    /// The version of the native format is unknown.
    #[error("a stream of unknown version {0}")]
    Version(u8),
    /// The frame's declared length exceeds the limit.
    #[error("a message of {len} bytes exceeds the limit of {cap}")]
    TooLarge {
        /// The length in bytes, including the header.
        len: u64,
        /// The limit in bytes.
        cap: usize,
    },
    /// The checksum does not match.
    #[error("a damaged message")]
    Corrupt,
    /// The message's kind is unknown.
    #[error("a message of unknown kind {kind}")]
    Unknown {
        /// The unknown kind.
        kind: u8,
    },
    /// The message is truncated or has an invalid field.
    #[error("a malformed message")]
    Malformed,
}
