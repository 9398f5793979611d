//! The actions that a [`Node`](crate::Node) produces, and the stream inputs that it consumes.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::fmt;
use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::event::Event;
use crate::keyring::report::KeyReport;
use crate::query::{Answer, QuerySummary};
use crate::time::Instant;
use crate::wire::query::QueryKey;

/// An operation for the driver to perform, returned by
/// [`Node::poll_action`](crate::Node::poll_action).
///
/// If the action carries data, `poll_action` has appended it to the caller's buffer.
#[derive(Debug, Clone, PartialEq)]
#[must_use]
pub enum Action {
    /// Send the appended bytes as one datagram from the node's gossip socket. Loss is expected
    /// and handled; a send error need not be reported.
    SendDatagram {
        /// The destination address.
        to: SocketAddr,
    },
    /// Dial `to` and report [`StreamInput::Opened`] or [`StreamInput::Failed`] under this id.
    OpenStream {
        /// The id to use for all inputs from this stream.
        id: StreamId,
        /// The address to connect to.
        to: SocketAddr,
    },
    /// Write the appended bytes to the stream, after what was written before.
    WriteStream {
        /// The stream to write to.
        id: StreamId,
    },
    /// Flush and close the stream. The node never reuses the id, and ignores further inputs for it.
    CloseStream {
        /// The stream to close.
        id: StreamId,
        /// Whether to close without flushing, because the exchange failed or timed out.
        abort: bool,
    },
    /// Deliver this event to the application.
    Event(Event),
    /// Deliver this answer to the caller of [`Node::query`](crate::Node::query).
    Answer {
        /// The query that was answered.
        query: QueryKey,
        /// The answer and its sender.
        answer: Answer,
    },
    /// A query sent by this node has ended. No more answers follow.
    QueryEnded {
        /// The query that ended.
        query: QueryKey,
        /// The totals of its answers.
        summary: QuerySummary,
    },
    /// An asynchronous command has completed.
    Done {
        /// The id that the command returned.
        id: CommandId,
        /// The result of the command.
        outcome: Outcome,
    },
    /// No actions remain. Call [`Node::handle_tick`](crate::Node::handle_tick) at this deadline;
    /// other inputs may be passed in earlier. `None` means that the node has stopped.
    Wait(Option<Instant>),
}

/// Identifies a stream. A node never reuses an id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct StreamId(pub(crate) u64);

impl StreamId {
    /// Returns the id as an integer.
    #[must_use]
    pub const fn as_u64(self) -> u64 {
        self.0
    }
}

impl fmt::Debug for StreamId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "stream-{}", self.0)
    }
}

/// Identifies a command that completes with [`Action::Done`]. A node never reuses an id.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct CommandId(pub(crate) u64);

impl CommandId {
    /// Returns the id as an integer.
    #[must_use]
    pub const fn as_u64(self) -> u64 {
        self.0
    }
}

impl fmt::Debug for CommandId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "command-{}", self.0)
    }
}

/// An input for [`Node::handle_stream`](crate::Node::handle_stream).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StreamInput<'a> {
    /// The stream requested by [`Action::OpenStream`] is connected.
    Opened,
    /// Data was received. It need not end at a message boundary.
    Data(&'a [u8]),
    /// The peer shut down its write half.
    Finished,
    /// The stream could not be opened or broke.
    Failed(StreamFailure),
}

/// Why a stream exchange failed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[non_exhaustive]
pub enum StreamFailure {
    /// The connection was refused.
    Refused,
    /// No route to the address.
    Unreachable,
    /// The exchange exceeded `stream_timeout`.
    TimedOut,
    /// The other side closed or reset the connection before the exchange was complete.
    Reset,
    /// The peer's response violates the protocol.
    Protocol,
    /// The peer sent or announced a message larger than `max_stream_message`.
    TooLarge,
    /// The two sides speak incompatible protocol versions.
    Incompatible,
    /// The two sides have no key in common, or only one of them encrypts.
    Undecryptable,
    /// The two sides have different cluster labels, or no member in common although neither is joining.
    OtherCluster,
    /// The peer rejected the exchange. [`Event::Declined`] has the reason.
    Declined,
    /// Incomplete messages on all streams exceeded this node's buffer limit.
    Busy,
    /// Any other failure of the operating system.
    Other,
    /// The peer's admission control rejected this node. [`Event::Declined`]
    /// has the reason.
    NotAdmitted,
    /// The receiver's application has too many unread messages or requests.
    QueueFull,
    /// The sender [cancelled](crate::Node::cancel_send) the message.
    Cancelled,
    /// The receiver of a message or request was marked as failed or left, or has restarted since it
    /// accepted the request.
    MemberGone,
    /// The receiver's application does not handle requests.
    NoHandler,
    /// A firewall or a route prohibits the connection.
    Prohibited,
}

impl StreamFailure {
    /// Returns `true` if the peer's host or the network has turned the connection down before it opened.
    pub(crate) const fn is_rejection(self) -> bool {
        matches!(self, Self::Refused | Self::Unreachable | Self::Prohibited)
    }
}

/// Classifies the error of a connection, for [`StreamInput::Failed`]. Needs
/// the feature `std`.
///
/// The distinction matters: a node takes a refusal as evidence that its peer has exited.
#[cfg(feature = "std")]
impl From<&std::io::Error> for StreamFailure {
    fn from(error: &std::io::Error) -> Self {
        use std::io::ErrorKind as Kind;
        match error.kind() {
            Kind::ConnectionRefused => Self::Refused,
            // Linux reports a `blackhole` route as an invalid argument.
            Kind::HostUnreachable
            | Kind::NetworkUnreachable
            | Kind::NetworkDown
            | Kind::AddrNotAvailable
            | Kind::InvalidInput => Self::Unreachable,
            Kind::PermissionDenied => Self::Prohibited,
            Kind::TimedOut => Self::TimedOut,
            Kind::ConnectionReset
            | Kind::ConnectionAborted
            | Kind::BrokenPipe
            | Kind::NotConnected
            | Kind::UnexpectedEof => Self::Reset,
            _ => Self::Other,
        }
    }
}

impl fmt::Display for StreamFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(match self {
            Self::Refused => "connection refused",
            Self::Unreachable => "address unreachable",
            Self::Prohibited => "permission denied by a firewall or a route",
            Self::TimedOut => "timed out",
            Self::Reset => "connection closed before the exchange was complete",
            Self::Protocol => "the response violates the protocol",
            Self::TooLarge => "the response exceeds the size limit",
            Self::Incompatible => "incompatible protocol versions",
            Self::Undecryptable => {
                "the two sides have no encryption key in common, or only one of them encrypts"
            }
            Self::OtherCluster => "the other side belongs to another cluster (it has another label, or no member in common)",
            Self::Declined => "the other side refused",
            Self::Busy => "too many large messages in progress",
            Self::QueueFull => "the receiver has too many unread messages",
            Self::Cancelled => "the message was cancelled",
            Self::MemberGone => "the member has failed or left",
            Self::NoHandler => "the member does not handle requests",
            Self::Other => "connection failed",
            Self::NotAdmitted => "the other side does not admit this node",
        })
    }
}

/// The result of an asynchronous command.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub enum Outcome {
    /// [`Node::join`](crate::Node::join) has tried every address.
    Join {
        /// The addresses with which state was exchanged.
        contacted: Vec<SocketAddr>,
        /// The addresses that failed, each with its error.
        failed: Vec<(SocketAddr, StreamFailure)>,
    },
    /// A leave, force-leave or tag update has been broadcast. This does not imply that every member
    /// has received it.
    Spread {
        /// Whether the broadcast finished within `broadcast_timeout`.
        ///
        /// A tree broadcast finishes when this node's responsive children have acknowledged it. A
        /// gossiped message finishes at its retransmit limit, or immediately if there are no peers. A leave
        /// also needs the ack of a member, unless all peers are leaving or gone.
        complete: bool,
        /// The number of copies acknowledged by children, or sent by gossip, so far.
        packets: u32,
    },
    /// The result of [`Node::key_operation`](crate::Node::key_operation).
    Keys(KeyReport),
    /// The result of [`Node::send`](crate::Node::send): `Ok` if the member acknowledged the
    /// message, or else the reason why delivery over a stream failed. After an error, the message
    /// may still have arrived if only the ack was lost.
    Sent(Result<(), StreamFailure>),
    /// The reply to a [request](crate::Node::request). After an error, the request may still have been
    /// handled.
    Replied(Result<Arc<[u8]>, StreamFailure>),
}
