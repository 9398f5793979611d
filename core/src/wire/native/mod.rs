//! The native wire format: postcard in a checksummed envelope.
//!
//! ```text
//! packet  = first byte | checksum | message*
//! message = length (varint) | kind | fields
//! frame   = first byte | body length (u32) | checksum | kind | body
//! sync    = join (0 or 1) | versions (8 bytes) | count (u32) | bytes of entries (u32)
//!           | entry* | user state
//! entry   = length (varint) | state | intent | fields of alive
//! user state = length (varint) | state entry*
//! state entry = length (varint) | kind | fields
//! filter = length (varint) | kind | fields
//! ```
//!
//! * The **first byte** is [`FIRST_BYTE`]. Its upper half identifies the native format, and its
//!   lower half is the version. No memberlist message starts with a byte in that range.
//! * The **checksum** is the lower half of the 64-bit XXH3 hash of all following bytes. It detects
//!   corruption, not tampering.
//! * Fixed-size integers are little-endian. **Fields** are the structs of
//!   [`message`](crate::message) in [postcard](https://postcard.jamesmunns.com/wire-format):
//!   integers are varints (7 bits per byte, least significant first), and strings and byte strings
//!   have a length prefix. An address is a byte string of 6 (IPv4) or 18 bytes (IPv6): the IP
//!   address, then the port.
//! * In an **entry**, the state is 0 (alive), 1 (suspect), 2 (dead) or 3 (left). The intent is
//!   twice its Lamport time, plus one for a join.
//!
//! A packet has at most [`packet_budget`](crate::Config::packet_budget) bytes. Only a query
//! response can exceed that, if `query_response_size_limit` is raised. A frame has at most
//! [`max_stream_message`](crate::Config::max_stream_message) bytes, and a larger one is rejected as
//! soon as its header arrives.
//!
//! | kind | message | fields |
//! |---:|---|---|
//! | 1 | ping | seq, target, source address, source name |
//! | 2 | indirect ping | seq, target, target address, nack wanted, source address, source name |
//! | 3 | ack | seq, payload: the sender's coordinate, empty if forwarded |
//! | 4 | nack | seq |
//! | 5 | suspect | incarnation, name, from |
//! | 6 | alive | incarnation, name, address, versions (6 bytes), metadata |
//! | 7 | dead | incarnation, name, from |
//! | 8 | sync | on streams only |
//! | 9 to 14 | leave intent, join intent, user event, query, query response, relay | as in [`message`](crate::message) |
//! | 15 | refusal | on streams only: the reason, as text |
//! | 16 | digest | members, events, since, until |
//! | 17 | indirect dial | as in an indirect ping |
//! | 18 | direct | id, target, sender's name, payload |
//! | 19 | direct ack | id of the received message; on streams, an ack with the id's lower half, and a payload of 1 if the stream stays open |
//! | 20 | state digest | name, digest |
//! | 21 | state | of a member: name, generation, since, up to, list of changes; on streams, a list of these |
//! | 22 | state versions | on streams only: a list of name, generation, up to |
//! | 23 | event offer | time, hash, name of the holder |
//! | 24 | event request | on streams only: time, hash; the response is the user event |
//! | 26 | refused | seq |
//! | 27 | batch | on streams only: a packet of any length |
//! | 28 | batch offer | name of the member with many updates |
//! | 29 | batch request | on streams only: a Bloom filter; the response is a batch of the updates that are not in it |
//! | 30 | hop | seq (u32), target (u32), source address, list of span, members, payload and an optional class; see `message/broadcast.rs` |
//! | 31 | hop ack | seq (u32), partial |
//! | 32 | checksums | one for each topic of repair, then the query clock |
//! | 33 | call | on streams only: as in direct, then 1 and a timeout (request), or 2, the request's id and whether it was handled (reply) |
//! | 34 | recipient | hash of the receiver's name (u16); precedes gossip that has no ping or ack |
//! | 35 | path | sender, hash of the receiver (u32), leg, body; see `message/path.rs` |
//! | 36 | tunnel | on streams only: as in a ping; datagrams follow, see `transport/tunnels.rs` |
//!
//! Kinds from 30 on go only to members that advertise the broadcast tree. They supersede kinds 16, 20
//! to 24 and 27 to 29. `batch/codec.rs` defines the membership updates in a hop.
//!
//! Kinds from 16 on go only to members that [advertise support](crate::member::Profile) for them.
//! Each item of a list has a length prefix, so later versions can append fields to an item.
//!
//! Pings and acks are also sent over streams. Metadata has the same encoding as in HashiCorp's
//! Serf: 0xff and a MessagePack map of strings, at most 512 bytes. The bytes after the map
//! advertise support for the native format (`docs/internals/protocol.md`, "Wire formats").
//!
//! Examples of messages, as they follow a packet's five-byte header:
//!
//! ```text
//! 03 04 ac 02                                   nack, seq 300
//! 15 06 07 02 6e 31 06 0a 01 02 03 0a 1f        alive, incarnation 7, "n1", 10.1.2.3:7946,
//!    01 05 02 02 05 05 02 ff 80                 versions, metadata of two bytes: no tags
//! 06 07 01 01 61 01 62                          dead, incarnation 1, "a", from "b"
//! ```
//!
//! # Extending the format
//!
//! Within one version of the format, the encoding of a known message never changes. Older readers
//! must be able to ignore every addition:
//!
//! * A message or state entry of an **unknown kind** is skipped by its length. A filter of an
//!   unknown kind matches no member.
//! * Bytes **after the known fields** of a message, an entry or the user state are ignored. New
//!   fields go there: the sender appends them, and a reader that knows them checks whether any
//!   bytes remain, because older senders omit them. Fields are never inserted, reordered, retyped
//!   or removed, even when they become obsolete. These bytes are not counted as errors, because any
//!   message may have them during an upgrade. A packet ends with its last message. Bytes after a
//!   frame are counted, because nothing is ever added there.
//!
//! Any other change requires a new version, and so a new first byte.
//!
//! # Modules
//!
//! - `packet`, `stream`: complete packets and frames
//! - `serf`, `state`, `filter`, `coordinate`: the Serf layer's additions
//! - `items`: lists
//! - `field`, `sized`: the underlying encodings
//! - `alive`, `probe`: hand-written codecs for the most frequent messages

mod alive;
mod coordinate;
pub(crate) mod field;
pub(crate) mod filter;
mod items;
mod packet;
mod probe;
mod serf;
mod sized;
mod state;
mod stream;
#[cfg(test)]
mod tests;

pub(crate) use alive::{Announcement, take_alive};
pub use coordinate::{CoordinateError, read_coordinate, write_coordinate};
pub use filter::{FilterEntries, Names, append_node_filter, append_tag_filter};
pub use items::{Items, append_item};
pub use packet::{Messages, PacketError, PacketWriter, append_message, read_message, read_packet};
pub(crate) use sized::encode;
pub(crate) use state::sync_extension;
pub use state::{StateEntries, StateWriter};
pub use stream::{
    Frame, StreamError, SyncEntries, SyncWriter, frame, read_stream_message, write_stream_message,
};

use xxhash_rust::xxh3::xxh3_64;

/// The first byte of every packet and of every frame on a stream.
pub const FIRST_BYTE: u8 = MAGIC | VERSION;

/// The upper half of the first byte in every version. It differs from memberlist's first bytes (0
/// to 13, and 244), and cannot start ASCII or UTF-8 text.
const MAGIC: u8 = 0xb0;

/// The version of the format: 0 to 15.
const VERSION: u8 = 1;

const CHECKSUM_LEN: usize = 4;

/// Returns `true` if this byte starts an unlabelled, decrypted packet or frame of any native
/// version.
#[must_use]
pub const fn is_first_byte(byte: u8) -> bool {
    byte & 0xf0 == MAGIC
}

/// An error in one message or push/pull entry. It does not affect the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum MessageError {
    /// The kind is unknown, and may belong to a newer version.
    #[error("a message of unknown kind {kind}")]
    Unknown {
        /// The unknown kind.
        kind: u8,
    },
    /// The message is truncated or has an invalid field.
    #[error("a malformed message")]
    Malformed,
}

/// Message kinds. Packets and streams share one numbering.
mod kind {
    pub(super) const PING: u8 = 1;
    pub(super) const INDIRECT_PING: u8 = 2;
    pub(super) const ACK: u8 = 3;
    pub(super) const NACK: u8 = 4;
    pub(super) const SUSPECT: u8 = 5;
    pub(super) const ALIVE: u8 = 6;
    pub(super) const DEAD: u8 = 7;
    pub(super) const SYNC: u8 = 8;
    pub(super) const LEAVE_INTENT: u8 = 9;
    pub(super) const JOIN_INTENT: u8 = 10;
    pub(super) const USER_EVENT: u8 = 11;
    pub(super) const QUERY: u8 = 12;
    pub(super) const QUERY_RESPONSE: u8 = 13;
    pub(super) const RELAY: u8 = 14;
    pub(super) const REFUSAL: u8 = 15;
    pub(super) const DIGEST: u8 = 16;
    pub(super) const INDIRECT_DIAL: u8 = 17;
    pub(super) const DIRECT: u8 = 18;
    pub(super) const DIRECT_ACK: u8 = 19;
    pub(super) const STATE_DIGEST: u8 = 20;
    pub(super) const STATE: u8 = 21;
    pub(super) const STATE_VERSIONS: u8 = 22;
    pub(super) const EVENT_OFFER: u8 = 23;
    pub(super) const EVENT_REQUEST: u8 = 24;
    pub(super) const REFUSED: u8 = 26;
    pub(super) const BATCH: u8 = 27;
    pub(super) const BATCH_OFFER: u8 = 28;
    pub(super) const BATCH_REQUEST: u8 = 29;
    pub(super) const HOP: u8 = 30;
    pub(super) const HOP_ACK: u8 = 31;
    pub(super) const CHECKSUMS: u8 = 32;
    pub(super) const CALL: u8 = 33;
    pub(super) const RECIPIENT: u8 = 34;
    pub(super) const PATH: u8 = 35;
    pub(super) const TUNNEL: u8 = 36;
}

#[inline]
fn checksum(bytes: &[u8]) -> [u8; CHECKSUM_LEN] {
    let [a, b, c, d, ..] = xxh3_64(bytes).to_le_bytes();
    [a, b, c, d]
}

/// Fails with `foreign` for another protocol, and with `version` for another version of this one.
#[inline]
fn check_first_byte<E>(byte: u8, foreign: E, version: fn(u8) -> E) -> Result<(), E> {
    match byte {
        FIRST_BYTE => Ok(()),
        _ if is_first_byte(byte) => Err(version(byte & 0x0f)),
        _ => Err(foreign),
    }
}
