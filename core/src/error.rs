//! Command errors. Invalid network input is counted instead of being returned as an error.

use alloc::string::String;
use core::fmt;
use core::net::SocketAddr;

use crate::limits::SizeError;
use crate::member::{InvalidName, Name, Status, Versions};

/// The reason why a command was rejected. A rejected command has no effect.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum CommandError {
    /// The node is leaving or has left.
    NotRunning,
    /// A leave is already in progress.
    AlreadyLeaving,
    /// `join` was given no address.
    NoSeeds,
    /// `join` was given too many addresses.
    TooManySeeds {
        /// The number of addresses.
        count: usize,
        /// The maximum number.
        limit: usize,
    },
    /// The encoded tags do not fit in a member's metadata.
    TagsTooLarge {
        /// The encoded size in bytes.
        size: usize,
        /// The maximum size in bytes.
        limit: usize,
    },
    /// A user event or a query is too large.
    TooLarge(SizeError),
    /// A query has too many filters.
    TooManyFilters {
        /// The number of filters.
        count: usize,
        /// The maximum number.
        limit: usize,
    },
    /// A tag filter is an invalid regular expression, or exceeds the memory limit.
    BadFilter {
        /// The key of the tag.
        key: String,
        /// The expression.
        pattern: String,
    },
    /// The node's Serf protocol version does not support queries.
    NoQueries {
        /// The version in use.
        spoken: u8,
    },
    /// The receiver of a direct message is not a known member.
    UnknownMember {
        /// The name.
        name: String,
    },
    /// The receiver of a direct message has failed or left.
    MemberGone {
        /// The member.
        name: Name,
        /// The member's status.
        status: Status,
    },
    /// The receiver does not support direct messages.
    NoMessages {
        /// The member.
        name: Name,
    },
    /// The member name is invalid.
    InvalidName(InvalidName),
    /// The advertised address has an unspecified IP address or port.
    UnspecifiedAddress {
        /// The address.
        addr: SocketAddr,
    },
    /// A state key is empty or too long.
    BadStateKey {
        /// The key's length in bytes.
        size: usize,
        /// The maximum length in bytes.
        limit: usize,
    },
    /// The node's state would exceed its size limit.
    StateTooLarge {
        /// The size in bytes after the write.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// Too many commands of this kind are in progress.
    Busy {
        /// The maximum number.
        limit: usize,
    },
    /// The node cannot broadcast as fast as it is asked to. Retry once
    /// [`Node::is_congested`](crate::Node::is_congested) returns false.
    Overloaded,
    /// The cluster's keys would exceed [`ClusterState::SIZE_LIMIT`](crate::ClusterState::SIZE_LIMIT).
    ClusterStateTooLarge {
        /// Their size in bytes after the write.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// One write to the cluster's keys exceeds [`state_size_limit`](crate::Config::state_size_limit).
    WriteTooLarge {
        /// Its size in bytes.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// A cluster key was given a TTL.
    ClusterKeyWithTtl,
}

impl fmt::Display for CommandError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::NotRunning => f.write_str("the node is leaving or has left the cluster"),
            Self::AlreadyLeaving => f.write_str("a leave is already in progress"),
            Self::NoSeeds => f.write_str("no address to join was given"),
            Self::TooManySeeds { count, limit } => {
                write!(
                    f,
                    "cannot join {count} addresses at once; the limit is {limit}"
                )
            }
            Self::TagsTooLarge { size, limit } => {
                // The prefix matches HashiCorp Serf's message.
                write!(
                    f,
                    "Encoded length of tags exceeds limit of {limit} bytes: it is {size}"
                )
            }
            Self::TooLarge(error) => error.fmt(f),
            Self::InvalidName(error) => error.fmt(f),
            Self::UnknownMember { name } => write!(f, "no member '{name}' is known"),
            Self::MemberGone { name, status } => write!(f, "the member '{name}' has {status}"),
            Self::NoMessages { name } => write!(
                f,
                "the member '{name}' does not take this kind of message: it runs HashiCorp's agent or an older \
                 release, or its tags are too large for it to advertise support"
            ),
            Self::TooManyFilters { count, limit } => {
                write!(f, "the query has {count} filters; the limit is {limit}")
            }
            Self::BadFilter { key, pattern } => write!(
                f,
                "the filter '{pattern}' on the tag '{key}' is not a regular expression (RE2 syntax), or too large"
            ),
            // The prefix matches HashiCorp Serf's message.
            Self::NoQueries { spoken } => write!(
                f,
                "Feature not supported: queries need Serf protocol {} or later, this node speaks {spoken}",
                Versions::QUERIES_SINCE
            ),
            Self::UnspecifiedAddress { addr } => {
                write!(
                    f,
                    "{addr} cannot be advertised: peers need a specific IP address and a port"
                )
            }
            Self::BadStateKey { size, limit } => {
                write!(
                    f,
                    "a state key must have 1 to {limit} bytes, but this one has {size}"
                )
            }
            Self::StateTooLarge { size, limit } => write!(
                f,
                "this node's keys would take {size} bytes, including 32 per key, but the limit is {limit}"
            ),
            Self::ClusterStateTooLarge { size, limit } => write!(
                f,
                "the cluster's keys would take {size} bytes, but the limit is {limit}; delete some, or use local keys"
            ),
            Self::WriteTooLarge { size, limit } => write!(
                f,
                "the write has {size} bytes, including 32 per key, but state_size_limit is {limit}"
            ),
            Self::ClusterKeyWithTtl => f.write_str("cluster keys cannot expire; use a local key"),
            Self::Overloaded => {
                f.write_str("the broadcast queue is full; retry later, or send more slowly")
            }
            Self::Busy { limit } => {
                write!(f, "{limit} commands of this kind are already in progress")
            }
        }
    }
}

impl core::error::Error for CommandError {}
