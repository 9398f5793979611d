//! Decoding errors. Each cause has its own variant, so that it can be counted.

use crate::wire::msgpack::Fault;

/// An error in one message or push/pull entry. It does not affect the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum MessageError {
    /// The message is empty.
    #[error("an empty message")]
    Empty,
    /// The message type is unknown, or not allowed in this position.
    #[error("a message of unknown type {kind}")]
    Unknown {
        /// The message type.
        kind: u8,
    },
    /// The Serf message type is unknown, or not allowed in this position.
    #[error("a Serf message of unknown type {kind}")]
    UnknownSerf {
        /// The Serf message type.
        kind: u8,
    },
    /// The message is truncated.
    #[error("a truncated message")]
    Truncated,
    /// Unexpected bytes follow the last message of a compound.
    #[error("{len} bytes after the last message")]
    Trailing {
        /// The number of trailing bytes.
        len: usize,
    },
    /// A field has the wrong type or an invalid value.
    #[error("a malformed message")]
    Malformed,
    /// A member's versions are not six bytes.
    #[error("a member with {len} bytes of versions, expected 6")]
    Versions {
        /// The length in bytes.
        len: usize,
    },
    /// An IP address is neither 4 nor 16 bytes.
    #[error("an IP address of {len} bytes, expected 4 or 16")]
    Address {
        /// The length in bytes.
        len: usize,
    },
    /// The message cannot be decompressed.
    #[error(transparent)]
    Inflate(#[from] InflateError),
    /// Compound or compressed messages are nested deeper than [`MAX_DEPTH`](super::MAX_DEPTH).
    #[error("messages nested too deeply")]
    TooDeep,
    /// The packet has more than [`MAX_PARTS`](super::MAX_PARTS) messages.
    #[error("too many messages in one packet")]
    TooMany,
}

impl From<Fault> for MessageError {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Short { .. } => Self::Truncated,
            Fault::Malformed => Self::Malformed,
        }
    }
}

/// The reason why a packet cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum PacketError {
    /// The packet is empty.
    #[error("an empty packet")]
    Empty,
    /// The checksum does not match.
    #[error("a damaged packet")]
    Corrupt,
    /// A compound's length table is truncated.
    #[error("a truncated packet")]
    Truncated,
    /// The packet cannot be decompressed.
    #[error(transparent)]
    Inflate(#[from] InflateError),
}

/// The reason why a stream message cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum StreamError {
    /// The actual or declared length exceeds the limit.
    #[error("a message of {len} bytes exceeds the limit of {cap}")]
    TooLarge {
        /// The length in bytes, as far as it is known.
        len: u64,
        /// The limit in bytes.
        cap: usize,
    },
    /// The message cannot be decompressed.
    #[error(transparent)]
    Inflate(#[from] InflateError),
    /// The message is invalid.
    #[error(transparent)]
    Message(#[from] MessageError),
}

impl From<Fault> for StreamError {
    fn from(fault: Fault) -> Self {
        Self::Message(fault.into())
    }
}

/// The reason why a message cannot be decompressed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum InflateError {
    /// The compression algorithm is unknown.
    #[error("compressed by an unknown algorithm {0}")]
    Algorithm(u64),
    /// The decompressed size exceeds the limit.
    #[error("a message that decompresses to more than {cap} bytes")]
    TooLarge {
        /// The limit in bytes.
        cap: usize,
    },
    /// The message is empty.
    #[error("an empty compressed message")]
    Empty,
    /// The data is truncated or not compressed.
    #[error("a compressed message that cannot be decompressed")]
    Malformed,
}
