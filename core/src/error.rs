//! Command errors. Invalid network input is counted instead of being returned as an error.

use alloc::string::String;
use core::net::SocketAddr;

use crate::name::{InvalidName, Name};
use crate::status::Status;
use crate::versions::Versions;

/// The reason why a command was rejected. A rejected command has no effect.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum CommandError {
    /// The node is leaving or has left.
    #[error("the node is leaving or has left the cluster")]
    NotRunning,
    /// A leave is already in progress.
    #[error("a leave is already in progress")]
    AlreadyLeaving,
    /// `join` was given no address.
    #[error("no address to join was given")]
    NoSeeds,
    /// `join` was given too many addresses.
    #[error("cannot join {count} addresses at once; the limit is {limit}")]
    TooManySeeds {
        /// The number of addresses.
        count: usize,
        /// The maximum number.
        limit: usize,
    },
    /// The encoded tags do not fit in a member's metadata.
    // The prefix matches HashiCorp Serf's message.
    #[error("Encoded length of tags exceeds limit of {limit} bytes: it is {size}")]
    TagsTooLarge {
        /// The encoded size in bytes.
        size: usize,
        /// The maximum size in bytes.
        limit: usize,
    },
    /// A user event or a query is too large.
    #[error(transparent)]
    TooLarge(SizeError),
    /// A query has too many filters.
    #[error("the query has {count} filters; the limit is {limit}")]
    TooManyFilters {
        /// The number of filters.
        count: usize,
        /// The maximum number.
        limit: usize,
    },
    /// A tag filter is an invalid regular expression, or exceeds the memory limit.
    #[error(
        "the filter '{pattern}' on the tag '{key}' is not a regular expression (RE2 syntax), or too large"
    )]
    BadFilter {
        /// The key of the tag.
        key: String,
        /// The expression.
        pattern: String,
    },
    /// The node's Serf protocol version does not support queries.
    // The prefix matches HashiCorp Serf's message.
    #[error(
        "Feature not supported: queries need Serf protocol {} or later, this node speaks {spoken}",
        Versions::QUERIES_SINCE
    )]
    NoQueries {
        /// The version in use.
        spoken: u8,
    },
    /// The receiver of a direct message is not a known member.
    #[error("no member '{name}' is known")]
    UnknownMember {
        /// The name.
        name: String,
    },
    /// The receiver of a direct message has failed or left.
    #[error("the member '{name}' has {status}")]
    MemberGone {
        /// The member.
        name: Name,
        /// The member's status.
        status: Status,
    },
    /// The receiver does not support direct messages.
    #[error(
        "the member '{name}' does not support this kind of message: it runs HashiCorp's agent or an older \
                 release, or its tags are too large for it to advertise support"
    )]
    NoMessages {
        /// The member.
        name: Name,
    },
    /// The member name is invalid.
    #[error(transparent)]
    InvalidName(InvalidName),
    /// The advertised address has an unspecified IP address or port.
    #[error("{addr} cannot be advertised: peers need a specific IP address and a port")]
    UnspecifiedAddress {
        /// The address.
        addr: SocketAddr,
    },
    /// A state key is empty or too long.
    #[error("a state key must have 1 to {limit} bytes, but this one has {size}")]
    BadStateKey {
        /// The key's length in bytes.
        size: usize,
        /// The maximum length in bytes.
        limit: usize,
    },
    /// The node's state would exceed its size limit.
    #[error(
        "this node's keys would take {size} bytes, including 32 per key, but the limit is {limit}"
    )]
    StateTooLarge {
        /// The size in bytes after the write.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// Too many commands of this kind are in progress.
    #[error("{limit} commands of this kind are already in progress")]
    Busy {
        /// The maximum number.
        limit: usize,
    },
    /// The node cannot broadcast as fast as it is asked to. Retry once
    /// [`Node::is_congested`](crate::Node::is_congested) returns false.
    #[error("the broadcast queue is full; retry later, or send more slowly")]
    Overloaded,
    /// The cluster's keys would exceed [`ClusterState::SIZE_LIMIT`](crate::ClusterState::SIZE_LIMIT).
    #[error(
        "the cluster's keys would take {size} bytes, but the limit is {limit}; delete some, or use local keys"
    )]
    ClusterStateTooLarge {
        /// Their size in bytes after the write.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// One write to the cluster's keys exceeds [`state_size_limit`](crate::Config::state_size_limit).
    #[error("the write has {size} bytes, including 32 per key, but state_size_limit is {limit}")]
    WriteTooLarge {
        /// Its size in bytes.
        size: usize,
        /// The limit in bytes.
        limit: usize,
    },
    /// A cluster key was given a TTL.
    #[error("cluster keys cannot expire; use a local key")]
    ClusterKeyWithTtl,
}

/// An outgoing message exceeds a size limit. All sizes are in bytes.
// The messages match HashiCorp Serf's, because scripts may depend on them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum SizeError {
    /// A user event's name and payload exceed the configured limit.
    #[error("user event exceeds configured limit of {limit} bytes before encoding")]
    UserEvent {
        /// Their size.
        size: usize,
        /// The limit.
        limit: usize,
    },
    /// A user event's name and payload exceed the largest configurable limit.
    #[error("user event exceeds sane limit of {limit} bytes before encoding")]
    InsaneUserEvent {
        /// Their size.
        size: usize,
        /// The limit.
        limit: usize,
    },
    /// The encoded user event exceeds the configured limit.
    #[error("encoded user event exceeds configured limit of {limit} bytes after encoding")]
    EncodedUserEvent {
        /// Its size.
        size: usize,
        /// The limit.
        limit: usize,
    },
    /// The encoded query exceeds the limit.
    #[error("query exceeds limit of {limit} bytes")]
    Query {
        /// Its size.
        size: usize,
        /// The limit.
        limit: usize,
    },
    /// The encoded response exceeds the limit.
    #[error("response exceeds limit of {limit} bytes")]
    Response {
        /// Its size.
        size: usize,
        /// The limit.
        limit: usize,
    },
    /// The payload of a direct message exceeds the limit.
    #[error("message exceeds limit of {limit} bytes")]
    Message {
        /// Its size.
        size: usize,
        /// The limit.
        limit: usize,
    },
}
