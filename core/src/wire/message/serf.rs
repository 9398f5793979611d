//! The messages of Serf: intents, user events and queries (wire-protocol reference, section 7).

use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Filters, RawName};
use crate::clock::LamportTime;
use crate::wire::query::{QueryFlags, QueryKey};

/// A message of the layer above the membership.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum SerfMessage<'a> {
    /// A member is about to leave, or is to be treated as having left.
    LeaveIntent(LeaveIntent<'a>),
    /// A member has joined, or refutes a leave intent.
    JoinIntent(JoinIntent<'a>),
    /// A gossiped user event.
    UserEvent(UserEvent<'a>),
    /// A query.
    Query(Query<'a>),
    /// An answer to a query, or an acknowledgement that the query was received.
    QueryResponse(QueryResponse<'a>),
    /// A message to relay to another member.
    Relay(Relay<'a>),
    /// An older release's offer of an event larger than a packet. It triggers a push/pull.
    /// Superseded by fragmentation; native wire format only.
    EventOffer(EventOffer<'a>),
    /// An older release's stream request for an offered event. Superseded by fragmentation; native
    /// wire format only.
    EventRequest(EventId),
}

/// A leave intent, from the member itself or from a force-leave.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct LeaveIntent<'a> {
    /// The Lamport time on the member clock.
    pub ltime: LamportTime,
    /// The member's name.
    #[serde(borrow)]
    pub node: RawName<'a>,
    /// Whether to remove the member without waiting for the tombstone timeout.
    pub prune: bool,
}

/// A join intent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct JoinIntent<'a> {
    /// The Lamport time on the member clock.
    pub ltime: LamportTime,
    /// The member's name.
    #[serde(borrow)]
    pub node: RawName<'a>,
}

/// An application event.
///
/// A gossiped event is identified by its time, name and payload. The broadcast tree identifies an
/// event by its origin and time instead.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct UserEvent<'a> {
    /// The Lamport time on the event clock.
    pub ltime: LamportTime,
    /// Its name.
    pub name: &'a str,
    /// The application's payload.
    #[serde(serialize_with = "crate::wire::native::field::bytes")]
    pub payload: &'a [u8],
    /// Whether a newer event with the same name may supersede this one.
    pub coalesce: bool,
}

/// A compact identifier of a gossiped event.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventId {
    /// The Lamport time on the event clock.
    pub ltime: LamportTime,
    /// A hash of its time, name and payload.
    pub hash: u64,
}

/// Advertises an event that is too large for a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct EventOffer<'a> {
    /// The offered event.
    pub event: EventId,
    /// The member from which to fetch it.
    #[serde(borrow)]
    pub from: RawName<'a>,
}

/// A query for the members that match its filters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Query<'a> {
    /// The Lamport time on the query clock.
    pub ltime: LamportTime,
    /// Distinguishes queries with the same Lamport time.
    pub id: u32,
    /// The sender's advertised address, for acks and responses.
    #[serde(with = "crate::wire::native::field::addr")]
    pub source: SocketAddr,
    /// The sender's name. Older versions leave it empty.
    #[serde(borrow)]
    pub source_name: RawName<'a>,
    /// The filters that select the targets.
    #[serde(borrow, with = "crate::wire::native::filter::field")]
    pub filters: Filters<'a>,
    /// Whether acks are requested, and whether the query is rebroadcast.
    pub flags: QueryFlags,
    /// The number of members that relay a copy of each ack and response.
    pub relay_factor: u8,
    /// How long the sender collects answers.
    #[serde(with = "crate::wire::native::field::nanos")]
    pub timeout: Duration,
    /// Its name.
    pub name: &'a str,
    /// The application's payload.
    #[serde(serialize_with = "crate::wire::native::field::bytes")]
    pub payload: &'a [u8],
}

impl Query<'_> {
    /// Returns the key that identifies the query.
    #[must_use]
    pub const fn key(&self) -> QueryKey {
        QueryKey {
            ltime: self.ltime,
            id: self.id,
        }
    }
}

/// An answer to a query.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct QueryResponse<'a> {
    /// The time of the query.
    pub ltime: LamportTime,
    /// The id of the query.
    pub id: u32,
    /// The responder's name.
    #[serde(borrow)]
    pub from: RawName<'a>,
    /// Whether this is an ack, and whether the requester supports the native wire format.
    pub flags: QueryFlags,
    /// The answer; empty in an ack.
    #[serde(serialize_with = "crate::wire::native::field::bytes")]
    pub payload: &'a [u8],
}

impl QueryResponse<'_> {
    /// Returns the key of the query.
    #[must_use]
    pub const fn key(&self) -> QueryKey {
        QueryKey {
            ltime: self.ltime,
            id: self.id,
        }
    }

    /// Returns `true` if this is an ack.
    #[must_use]
    pub const fn is_ack(&self) -> bool {
        self.flags.contains(QueryFlags::ACK)
    }
}

/// An envelope for a message that is relayed to another member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Relay<'a> {
    /// The destination address.
    #[serde(with = "crate::wire::native::field::addr")]
    pub dest: SocketAddr,
    /// The destination's name. Older versions leave it empty.
    #[serde(borrow)]
    pub dest_name: RawName<'a>,
    /// The message, in the envelope's wire format. A [`Node`](crate::Node) re-encodes it for the
    /// destination.
    #[serde(serialize_with = "crate::wire::native::field::bytes")]
    pub message: &'a [u8],
}

/// An entry of the Serf layer's push/pull state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum StateEntry<'a> {
    /// The sender's clocks. They come before everything else.
    Clocks(Clocks),
    /// A member's latest join or leave.
    Member(MemberTime<'a>),
    /// A recent event.
    Event(UserEvent<'a>),
}

/// The three clocks of a node.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Clocks {
    /// The clock of joins and leaves.
    pub member: LamportTime,
    /// The clock of user events.
    pub event: LamportTime,
    /// The clock of queries.
    pub query: LamportTime,
}

/// A member's latest join or leave intent.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MemberTime<'a> {
    /// The member.
    #[serde(borrow)]
    pub name: RawName<'a>,
    /// The Lamport time of the intent.
    pub ltime: LamportTime,
    /// Whether the member has left.
    pub left: bool,
}
