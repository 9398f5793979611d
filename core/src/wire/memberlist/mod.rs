//! The memberlist wire format of HashiCorp's Serf (wire-protocol reference, sections 1 to 7).
//!
//! ```text
//! packet     = checksum? message
//! checksum   = 12 | CRC-32 of the rest (u32)
//! message    = type | record
//!            | 7 | count (u8) | length (u16) of each part | message*      (compound)
//!            | 8 | Serf message                                           (user)
//!            | 9 | { Algo: 0, Buf: LZW of a message }                     (compressed)
//! Serf message = type | record
//!            | 9 | record | Serf message                                  (relay)
//!
//! frame      = stream message | 9 | { Algo: 0, Buf: LZW of a stream message }
//! stream message = type | record
//!            | 6 | header | entry* | user state                           (push/pull)
//!            | 8 | { UserMsgLen } | Serf message
//! ```
//!
//! Records are [MessagePack](https://msgpack.org) maps keyed by field name. The encoder's output is
//! byte for byte that of Serf 0.9.4, and the decoder accepts everything that any release writes or
//! accepts. As in memberlist, bytes after a record are ignored. Integers outside records are
//! big-endian. `core/tests/vectors` holds bytes written by HashiCorp's Serf. Tests decode each
//! vector, and re-encode it byte for byte wherever the encoding is unique.
//!
//! This format carries the same [messages](crate::message) as the native one, so a node's decisions
//! do not depend on a peer's format. Fields that older releases omit are filled in from the
//! message's [`Origin`]. Only two values are specific to a format: an encoded message, and the
//! coordinate in an ack. A packet has the same size limit as a native one, including the checksum,
//! and at most [`MAX_WRITTEN_PARTS`] messages.
//!
//! # Decoding limits
//!
//! Messages borrow from the packet, and decoding does not allocate, with two exceptions:
//!
//! - A compressed packet is decompressed into a reusable buffer of at most [`MAX_INFLATED`] bytes.
//!   On a stream, the caller sets the limit.
//! - A compound that contains compounds or compressed messages, which no release sends, is also
//!   unpacked into such a buffer. It may have at most [`MAX_PARTS`] messages, nested at most
//!   [`MAX_DEPTH`] deep.
//!
//! In total, packets can make a node allocate 2 MiB, once. Nesting and declared lengths within
//! records need no limit, because the decoder does not recurse and checks each length against the
//! remaining input. Each reason for a rejection has its own error variant.
//!
//! # Modules
//!
//! - `packet`, `write`: decode and encode packets
//! - `compress`, `message`, `serf`, `filter`, `coordinate`: the contents of packets
//! - `internal`: the payloads of Serf's internal queries
//! - `frame`: finds the end of a stream message
//! - `stream`, `sync`, `state`: the contents of stream messages

mod compress;
mod coordinate;
mod error;
mod field;
mod filter;
mod frame;
mod internal;
mod message;
mod packet;
mod serf;
mod state;
mod stream;
mod sync;
#[cfg(test)]
mod tests;
mod write;

pub use compress::{Compressor, Unpacker};
pub use coordinate::{read_coordinate, write_coordinate};
pub use error::{InflateError, MessageError, PacketError, StreamError};
pub use field::Origin;
pub use filter::{FilterEntries, Names};
pub use frame::Framing;
pub use internal::{
    KeyRequest, KeyResponse, Keys, MemberRecord, read_conflict_response, read_key_request,
    read_key_response, write_conflict_response, write_key_request, write_key_response,
};
pub use message::{append_message, read_message};
pub use packet::{MAX_DEPTH, MAX_INFLATED, MAX_PARTS, Messages, read_packet};
pub(crate) use serf::serf_message_len;
pub use serf::{append_serf_message, read_serf_message};
pub use state::{StateEntries, StateWriter};
pub use stream::{read_stream_message, write_stream_message};
pub use sync::{SyncEntries, SyncWriter};
pub use write::{MAX_WRITTEN_PARTS, PacketWriter};

/// Returns `true` if this byte starts an unlabelled, decrypted packet or frame of this format.
#[must_use]
pub const fn is_first_byte(byte: u8) -> bool {
    byte <= kind::ERROR
}

/// Memberlist's message types.
mod kind {
    pub(super) const PING: u8 = 0;
    pub(super) const INDIRECT_PING: u8 = 1;
    pub(super) const ACK: u8 = 2;
    pub(super) const SUSPECT: u8 = 3;
    pub(super) const ALIVE: u8 = 4;
    pub(super) const DEAD: u8 = 5;
    pub(super) const PUSH_PULL: u8 = 6;
    pub(super) const COMPOUND: u8 = 7;
    pub(super) const USER: u8 = 8;
    pub(super) const COMPRESS: u8 = 9;
    pub(super) const NACK: u8 = 11;
    pub(super) const CRC: u8 = 12;
    pub(super) const ERROR: u8 = 13;
}

/// Serf's message types.
mod serf_kind {
    pub(super) const LEAVE_INTENT: u8 = 0;
    pub(super) const JOIN_INTENT: u8 = 1;
    pub(super) const STATE: u8 = 2;
    pub(super) const USER_EVENT: u8 = 3;
    pub(super) const QUERY: u8 = 4;
    pub(super) const QUERY_RESPONSE: u8 = 5;
    pub(super) const CONFLICT_RESPONSE: u8 = 6;
    pub(super) const KEY_REQUEST: u8 = 7;
    pub(super) const KEY_RESPONSE: u8 = 8;
    pub(super) const RELAY: u8 = 9;
}
