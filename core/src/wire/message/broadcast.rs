//! Messages of the broadcast tree and of repair. They exist in the native wire format only.

use alloc::vec::Vec;
use core::net::SocketAddr;

use serde::{Deserialize, Deserializer, Serialize};

use super::{Alive, Direct, DirectKind, Query, QueryResponse, RawName, StateDelta, UserEvent};
use crate::clock::LamportTime;

/// Payloads for one peer, which acknowledges them with a [`HopAck`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Hop<'a> {
    /// Identifies this transmission. A retransmission has a new number.
    #[serde(with = "postcard::fixint::le")]
    pub seq: u32,
    /// The low 32 bits of the XXH3 hash of the receiver's name. Any other node ignores the hop.
    #[serde(with = "postcard::fixint::le")]
    pub target: u32,
    /// The sender's advertised address, to which the ack goes.
    #[serde(with = "crate::wire::native::field::addr")]
    pub source: SocketAddr,
    /// The encoded list of payloads, each with the ring range to forward it to.
    #[serde(serialize_with = "crate::wire::native::field::bytes")]
    pub items: &'a [u8],
}

/// Acknowledges a [`Hop`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct HopAck {
    /// The number of the hop.
    #[serde(with = "postcard::fixint::le")]
    pub seq: u32,
    /// True if the receiver knows fewer members in a range than the sender, which then covers the
    /// range itself.
    pub partial: bool,
}

/// Checksums of the sender's replicated data, piggybacked on pings and acks.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Checksums {
    /// One each for members, events, per-node state, gossiped events and cluster keys.
    /// Zero declines repair.
    pub topics: [u32; 5],
    /// The sender's query clock. Queries are not repaired, so a node that missed some learns the time
    /// here. Otherwise its own queries could be refused as too old.
    pub query_clock: LamportTime,
}

/// One entry of [`Hop::items`].
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct HopItem<'a> {
    /// How many ring positions after its own the receiver has to cover.
    pub(crate) span: u64,
    /// How many members the sender knows there.
    pub(crate) members: u32,
    /// An encoded [`Payload`]. A forwarder sends it on even if it cannot decode it.
    #[serde(serialize_with = "crate::wire::native::field::bytes")]
    pub(crate) payload: &'a [u8],
    /// Versions before 0.1.5 omit and ignore this.
    #[serde(deserialize_with = "trailing", skip_serializing_if = "Option::is_none")]
    pub(crate) class: Option<Class>,
}

impl HopItem<'_> {
    /// Returns true for a direct message whose sender takes a [`DirectAck`](super::Message::DirectAck) beside
    /// the hop's ack, instead of a [`Payload::Receipt`].
    pub(crate) const fn takes_receipt_with_ack(&self) -> bool {
        matches!(self.class, Some(Class::Message | Class::Call))
    }
}

/// What an item for one peer is, or is a fragment of. The order of the variants is part of the wire format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Class {
    /// A direct message.
    Message,
    /// A direct message whose ack may wait briefly: a request or a reply.
    Call,
    /// The delta of a repair.
    Delta,
}

/// A payload on a link. The order of the variants is part of the wire format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Payload<'a> {
    Fragment(#[serde(borrow)] Fragment<'a>),
    Event(ChainedEvent<'a>, Sender<'a>),
    Query(Query<'a>),
    Response(QueryResponse<'a>),
    State(StateDelta<'a>),
    Tags(Alive<'a>),
    Repair(RepairMessage<'a>),
    /// A legacy member's event that is too large for gossip.
    GossipedEvent(UserEvent<'a>),
    /// Encoded writes to the cluster's keys.
    ClusterKeys {
        from: RawName<'a>,
        #[serde(serialize_with = "crate::wire::native::field::bytes")]
        changes: &'a [u8],
    },
    /// A message to one member.
    Direct(Direct<'a>, DirectKind),
    /// The receiver's application has accepted the message with this id.
    Receipt(#[serde(with = "postcard::fixint::le")] u64),
    Batch(Batch<'a>),
    BatchFragment(Fragment<'a>),
    /// The lag that a member has measured. Versions before 0.1.5 forward and skip this.
    LagWarning {
        from: RawName<'a>,
        millis: u32,
        /// Keeps forwarders from dropping an equal warning as a duplicate.
        seq: u32,
        /// The hash of the region that lags. Versions before 0.1.6 omit and ignore this.
        #[serde(deserialize_with = "trailing", skip_serializing_if = "Option::is_none")]
        region: Option<u16>,
    },
    /// The receiver will not handle the message or request with this id. Versions before 0.1.6 skip this.
    Refusal {
        from: RawName<'a>,
        id: u64,
        why: Refusal,
    },
    /// Asks whether this run of the receiver has accepted a request. The answer is a receipt or a refusal. Versions
    /// before 0.1.6 skip this.
    Inquiry {
        from: RawName<'a>,
        id: u64,
    },
    /// The sender is slow or loses packets, and asks for timeouts of at least this length. Versions before 0.1.6 forward
    /// and skip this.
    Ailing {
        from: RawName<'a>,
        millis: u32,
        /// Keeps forwarders from dropping an equal declaration as a duplicate.
        seq: u32,
    },
}

/// Why a message or request is not handled. The order of the variants is part of the wire format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Refusal {
    /// The application has no room for it.
    Full,
    /// The run that it was meant for has ended, or is departing.
    Gone,
}

/// Membership updates, from the root to all members or from one member to the root.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Batch<'a> {
    #[serde(borrow)]
    pub(crate) from: RawName<'a>,
    /// The root's wall time in quarter seconds, or `None` in a report. It also keeps forwarders from
    /// dropping an equal batch as a duplicate.
    pub(crate) sent: Option<u8>,
    #[serde(serialize_with = "crate::wire::native::field::bytes")]
    pub(crate) updates: &'a [u8],
    /// For each verdict, how long its member had been silent before the suspicion. Versions before 0.1.6 omit and ignore this.
    #[serde(
        borrow,
        deserialize_with = "trailing",
        skip_serializing_if = "Option::is_none"
    )]
    pub(crate) leads: Option<&'a [u8]>,
}

impl<'a> Payload<'a> {
    pub(crate) fn encode(&self) -> Vec<u8> {
        crate::wire::native::encode(self)
    }

    /// Returns `true` for a batch or a piece of one.
    pub(crate) const fn is_batch(&self) -> bool {
        matches!(self, Self::Batch(_) | Self::BatchFragment(_))
    }

    pub(crate) fn decode(bytes: &'a [u8]) -> Option<Self> {
        postcard::from_bytes(bytes).ok()
    }
}

/// A piece of an encoded [`Payload`] that is too large for one packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Fragment<'a> {
    /// The XXH3 hash of the whole payload.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) hash: u64,
    pub(crate) index: u32,
    pub(crate) count: u32,
    #[serde(serialize_with = "crate::wire::native::field::bytes")]
    pub(crate) bytes: &'a [u8],
}

/// A user event with its position in its sender's sequence.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ChainedEvent<'a> {
    /// Identifies one run of the sender.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) origin: u64,
    /// The time of the origin's previous event; zero for its first.
    pub(crate) previous: LamportTime,
    #[serde(borrow)]
    pub(crate) event: UserEvent<'a>,
}

/// The fields that follow an event. Older releases omit them, and drop them in repair.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Sender<'a> {
    #[serde(borrow, deserialize_with = "trailing")]
    pub(crate) name: Option<RawName<'a>>,
    /// When a coalesced event was sent, in microseconds since 1970.
    #[serde(deserialize_with = "trailing")]
    pub(crate) sent: Option<u64>,
}

/// Reads an optional field that may be missing at the end of the input.
pub(crate) fn trailing<'a, D: Deserializer<'a>, T: Deserialize<'a>>(
    input: D,
) -> Result<Option<T>, D::Error> {
    Ok(Option::deserialize(input).unwrap_or(None))
}

/// A set of data that repair keeps equal on all nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Topic {
    Members,
    Events,
    State,
    /// Recent events that were gossiped, and so have no origin.
    GossipedEvents,
    ClusterKeys,
}

impl Topic {
    /// The topics of [`Checksums`], in order.
    pub(crate) const COMPARED: [Self; 5] = [
        Self::Members,
        Self::Events,
        Self::State,
        Self::GossipedEvents,
        Self::ClusterKeys,
    ];
}

/// One step of a repair.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct RepairMessage<'a> {
    #[serde(borrow)]
    pub(crate) from: RawName<'a>,
    pub(crate) topic: Topic,
    pub(crate) step: RepairStep,
    #[serde(serialize_with = "crate::wire::native::field::bytes")]
    pub(crate) body: &'a [u8],
}

/// What the body of a [`RepairMessage`] holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum RepairStep {
    /// Bucket hashes of the sender's data.
    Summary,
    /// The versions that the sender has. It asks for about `budget` bytes of newer data.
    Request { budget: u32 },
    /// The newer data; `truncated` if there is more.
    Delta { truncated: bool },
    /// Nothing. After a truncated delta, the sender asks for a new summary.
    Continue,
}

/// What a node that supports the tree appends to the clocks of a push/pull. A receiver that reads it
/// ignores the plain events that follow, which have no origin.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct SyncExtension<'a> {
    #[serde(borrow)]
    pub(crate) from: RawName<'a>,
    pub(crate) checksums: Checksums,
    /// `events` accounts for everything that the sender has seen from this time on.
    pub(crate) floor: LamportTime,
    /// The recent events, as deltas of [`Topic::Events`] and [`Topic::GossipedEvents`].
    #[serde(serialize_with = "crate::wire::native::field::bytes")]
    pub(crate) events: &'a [u8],
    #[serde(serialize_with = "crate::wire::native::field::bytes")]
    pub(crate) gossiped: &'a [u8],
    /// The encoded key-value section; empty if there is no state.
    #[serde(serialize_with = "crate::wire::native::field::bytes")]
    pub(crate) key_values: &'a [u8],
    /// Whether the sender leaves a backlog to repair, and asks for the same in the reply. It is a
    /// trailing byte of 1, which versions before 0.1.5 ignore.
    #[serde(skip)]
    pub(crate) brief: bool,
}
