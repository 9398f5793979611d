//! Decoding errors. Each cause has its own variant, so that it can be counted.

use core::fmt;

use super::compress::InflateError;
use crate::wire::msgpack::Fault;

/// An error in one message or push/pull entry. It does not affect the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum MessageError {
    /// The message is empty.
    Empty,
    /// The message type is unknown, or not allowed in this position.
    Unknown {
        /// The message type.
        kind: u8,
    },
    /// The Serf message type is unknown, or not allowed in this position.
    UnknownSerf {
        /// The Serf message type.
        kind: u8,
    },
    /// The message is truncated.
    Truncated,
    /// Unexpected bytes follow the last message of a compound.
    Trailing {
        /// The number of trailing bytes.
        len: usize,
    },
    /// A field has the wrong type or an invalid value.
    Malformed,
    /// A member's versions are not six bytes.
    Versions {
        /// The length in bytes.
        len: usize,
    },
    /// An IP address is neither 4 nor 16 bytes.
    Address {
        /// The length in bytes.
        len: usize,
    },
    /// The message cannot be decompressed.
    Inflate(InflateError),
    /// Compound or compressed messages are nested deeper than [`MAX_DEPTH`](super::MAX_DEPTH).
    TooDeep,
    /// The packet has more than [`MAX_PARTS`](super::MAX_PARTS) messages.
    TooMany,
}

impl fmt::Display for MessageError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Empty => f.write_str("an empty message"),
            Self::Unknown { kind } => write!(f, "a message of unknown type {kind}"),
            Self::UnknownSerf { kind } => write!(f, "a Serf message of unknown type {kind}"),
            Self::Truncated => f.write_str("a truncated message"),
            Self::Trailing { len } => write!(f, "{len} bytes after the last message"),
            Self::Malformed => f.write_str("a malformed message"),
            Self::Versions { len } => {
                write!(f, "a member with {len} bytes of versions, expected 6")
            }
            Self::Address { len } => {
                write!(f, "an IP address of {len} bytes, expected 4 or 16")
            }
            Self::Inflate(error) => error.fmt(f),
            Self::TooDeep => f.write_str("messages nested too deeply"),
            Self::TooMany => f.write_str("too many messages in one packet"),
        }
    }
}

impl core::error::Error for MessageError {}

impl From<Fault> for MessageError {
    fn from(fault: Fault) -> Self {
        match fault {
            Fault::Short { .. } => Self::Truncated,
            Fault::Malformed => Self::Malformed,
        }
    }
}

impl From<InflateError> for MessageError {
    fn from(error: InflateError) -> Self {
        Self::Inflate(error)
    }
}

/// The reason why a packet cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum PacketError {
    /// The packet is empty.
    Empty,
    /// The checksum does not match.
    Corrupt,
    /// A compound's length table is truncated.
    Truncated,
    /// The packet cannot be decompressed.
    Inflate(InflateError),
}

impl fmt::Display for PacketError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Empty => f.write_str("an empty packet"),
            Self::Corrupt => f.write_str("a damaged packet"),
            Self::Truncated => f.write_str("a truncated packet"),
            Self::Inflate(error) => error.fmt(f),
        }
    }
}

impl core::error::Error for PacketError {}

impl From<InflateError> for PacketError {
    fn from(error: InflateError) -> Self {
        Self::Inflate(error)
    }
}

/// The reason why a stream message cannot be decoded.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum StreamError {
    /// The actual or declared length exceeds the limit.
    TooLarge {
        /// The length in bytes, as far as it is known.
        len: u64,
        /// The limit in bytes.
        cap: usize,
    },
    /// The message cannot be decompressed.
    Inflate(InflateError),
    /// The message is invalid.
    Message(MessageError),
}

impl fmt::Display for StreamError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::TooLarge { len, cap } => {
                write!(f, "a message of {len} bytes exceeds the limit of {cap}")
            }
            Self::Inflate(error) => error.fmt(f),
            Self::Message(error) => error.fmt(f),
        }
    }
}

impl core::error::Error for StreamError {}

impl From<InflateError> for StreamError {
    fn from(error: InflateError) -> Self {
        Self::Inflate(error)
    }
}

impl From<MessageError> for StreamError {
    fn from(error: MessageError) -> Self {
        Self::Message(error)
    }
}

impl From<Fault> for StreamError {
    fn from(fault: Fault) -> Self {
        Self::Message(fault.into())
    }
}
