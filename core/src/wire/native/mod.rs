//! The native wire: postcard in a checksummed envelope.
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
//! * The **first byte** is [`FIRST_BYTE`]: its upper half says that this is the native wire, its
//!   lower half which version of it. No message of memberlist begins with any byte of that range.
//! * The **checksum** is the lower half of the 64-bit XXH3 hash of all bytes after it. It is there
//!   against damage, not against attackers.
//! * Numbers of fixed size are little-endian. **Fields** are the structs of
//!   [`message`](crate::message) in [postcard](https://postcard.jamesmunns.com/wire-format): numbers
//!   are varints (7 bits to a byte, low ones first), texts and byte strings a length and bytes. An
//!   address is a byte string of 6 (IPv4) or 18 bytes (IPv6): the IP, then the port.
//! * In an **entry** the state is 0 (alive), 1 (suspect), 2 (dead) or 3 (left), and the intent is twice
//!   its time, plus one for a join.
//!
//! A packet has at most [`packet_budget`](crate::Config::packet_budget) bytes; only an answer to a
//! query may need more, where `query_response_size_limit` is raised. A frame has at most
//! [`max_stream_message`](crate::Config::max_stream_message); a larger one is refused as soon as its
//! header is there.
//!
//! | kind | message | fields |
//! |---:|---|---|
//! | 1 | ping | seq, target, source address, source name |
//! | 2 | indirect ping | seq, target, target address, nack wanted, source address, source name |
//! | 3 | ack | seq, payload: the sender's coordinate, empty if passed on |
//! | 4 | nack | seq |
//! | 5 | suspect | incarnation, name, from |
//! | 6 | alive | incarnation, name, address, versions (6 bytes), metadata |
//! | 7 | dead | incarnation, name, from |
//! | 8 | sync | on streams only |
//! | 9 to 14 | leave intent, join intent, user event, query, query response, relay | as in [`message`](crate::message) |
//! | 15 | refusal | on streams only: why, as text |
//! | 16 | digest | members, events, since, until |
//! | 17 | indirect dial | as in an indirect ping |
//! | 18 | direct | id, target, sender's name, payload |
//! | 19 | direct ack | id of what has arrived; on streams an ack with its lower half |
//! | 20 | state digest | name, digest |
//! | 21 | state | of a member: name, generation, since, up to, list of changes; on streams a list of such |
//! | 22 | state versions | on streams only: a list of name, generation, up to |
//! | 23 | event offer | time, hash, name of who has it |
//! | 24 | event request | on streams only: time, hash; the answer is the user event |
//! | 26 | refused | seq |
//! | 27 | batch | on streams only: a packet of any length |
//! | 28 | batch offer | name of who has much news |
//! | 29 | batch request | on streams only: a Bloom filter; the answer is a batch of what is not in it |
//! | 30 | hop | seq (u32), target (u32), source address, list of span, members, payload; see `message/broadcast.rs` |
//! | 31 | hop ack | seq (u32), partial |
//! | 32 | checksums | of members, events, state and gossiped events |
//!
//! Kinds from 30 on go only to members that advertise the broadcast tree. They supersede kinds 16, 20
//! to 24, 27 and 29.
//!
//! Kinds from 16 on only go to members who say that they [understand](crate::member::Profile) them. A list
//! has the length of each item in front of it; later versions may append fields to an item.
//!
//! A **Bloom filter** is a salt and then *n* words, of eight bytes each. With *x* = hash × salt modulo 2⁶⁴,
//! a hash has three bits in the word (*x* >> 32) × *n* >> 32: those whose numbers are the six bits of *x* from
//! bit 14, 20 and 26 on. The hash of a piece of news is that of `node/dissemination/storm.rs`.
//!
//! Pings and acks go over streams, too. Metadata is what the reference system writes: 0xff and a
//! msgpack map of strings, 512 bytes at most; what follows it says that this wire is understood
//! (`docs/protocol.md`, "Wire formats").
//!
//! The messages of a packet, for example, after its five bytes of header:
//!
//! ```text
//! 03 04 ac 02                                   nack, seq 300
//! 15 06 07 02 6e 31 06 0a 01 02 03 0a 1f        alive, incarnation 7, "n1", 10.1.2.3:7946,
//!    01 05 02 02 05 05 02 ff 80                 versions, metadata of two bytes: no tags
//! 06 07 01 01 61 01 62                          dead, incarnation 1, "a", says "b"
//! ```
//!
//! # How later versions add to it
//!
//! Within one version of the format the bytes of a known message never change. What is added must
//! be readable as nothing by those who do not know it:
//!
//! * A message or state entry of an **unknown kind** is skipped by its length. A filter of an
//!   unknown kind does not pass.
//! * Bytes **after the known fields** of a message, of an entry, or of the user state are ignored.
//!   A later field goes there: its sender appends it, and a reader that knows it looks whether any
//!   bytes are left, since older senders leave it out. Fields are never inserted, reordered,
//!   retyped or removed; one that lost its meaning stays. So they are not counted either: during an
//!   upgrade every message may have some. A packet ends where its last message does, and bytes after
//!   a frame are counted, since nothing is ever added there.
//!
//! Anything else is a new version, which is a new first byte.
//!
//! # The source
//!
//! `packet` and `stream` write and read whole packets and frames; `serf`, `state`, `filter` and
//! `coordinate` are for what Serf adds, `items` is for lists. Below them are `field` and `sized`, and `alive` and
//! `probe`, which are written by hand because most messages are of these kinds.

mod alive;
mod coordinate;
pub(crate) mod field;
mod filter;
mod items;
mod packet;
mod probe;
mod serf;
mod sized;
mod state;
mod stream;
#[cfg(test)]
mod tests;

pub(crate) use alive::Announcement;
pub use coordinate::{CoordinateError, read_coordinate, write_coordinate};
pub use filter::{FilterEntries, Names, append_node_filter, append_tag_filter};
pub use items::{Items, append_item};
pub use packet::{
    MessageError, Messages, PacketError, PacketWriter, append_message, read_message, read_packet,
};
pub(crate) use sized::encode;
pub(crate) use state::sync_extension;
pub use state::{StateEntries, StateWriter};
pub use stream::{
    Frame, StreamError, SyncEntries, SyncWriter, frame, read_stream_message, write_stream_message,
};

use xxhash_rust::xxh3::xxh3_64;

/// The first byte of every packet and of every frame on a stream.
pub const FIRST_BYTE: u8 = MAGIC | VERSION;

/// The upper half of the first byte, in all versions of this wire. memberlist's bytes are 0 to 13
/// and 244; this one is neither ASCII nor the start of a text in UTF-8 either.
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

/// The kinds of messages. Packets and streams share the numbers, so that a kind means the same
/// everywhere.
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
}

#[inline]
fn checksum(bytes: &[u8]) -> [u8; CHECKSUM_LEN] {
    let [a, b, c, d, ..] = xxh3_64(bytes).to_le_bytes();
    [a, b, c, d]
}

/// Why a first byte is not ours.
enum Strange {
    Foreign,
    Version(u8),
}

fn check_first_byte(byte: u8) -> Result<(), Strange> {
    match byte {
        FIRST_BYTE => Ok(()),
        _ if is_first_byte(byte) => Err(Strange::Version(byte & 0x0f)),
        _ => Err(Strange::Foreign),
    }
}
