//! The messages that both wire formats encode. Their public path is [`crate::message`].

use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::clock::LamportTime;
use crate::intent::Intent;
use crate::name::Name;
pub use crate::name::RawName;
use crate::versions::{VersionRange, Versions};
pub(crate) use broadcast::{
    Batch, ChainedEvent, Class, Fragment, HopItem, Payload, Refusal, RepairMessage, RepairStep,
    Sender, SyncExtension, Topic, trailing,
};
pub use broadcast::{Checksums, Hop, HopAck};
pub use filter::{Filter, Filters, Names};
pub use kv::{StateChange, StateDelta, StateDigest, StateVersion};
pub(crate) use path::{Endpoint, Leg, PathBody, PathMessage};
pub use serf::{
    Clocks, EventId, EventOffer, JoinIntent, LeaveIntent, MemberTime, Query, QueryResponse, Relay,
    SerfMessage, StateEntry, UserEvent,
};

mod broadcast;
mod filter;
mod kv;
mod path;
mod serf;

/// One message in a datagram.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Message<'a> {
    /// A direct probe.
    Ping(Ping<'a>),
    /// A request to probe another member.
    IndirectPing(IndirectPing<'a>),
    /// Reports that a direct or indirect probe succeeded.
    Ack(Ack<'a>),
    /// Reports that an indirect probe timed out.
    Nack(Nack),
    /// A member is suspected of having failed.
    Suspect(Accusation<'a>),
    /// A member is alive.
    Alive(Alive<'a>),
    /// A member has failed or, if it is the sender, has left.
    Dead(Accusation<'a>),
    /// A message of the Serf layer.
    Serf(SerfMessage<'a>),
    /// A digest from an older release, superseded by [`Checksums`](Self::Checksums). Native wire
    /// format only.
    Digest(Digest),
    /// An application's message to one member. Native wire format only.
    Direct(Direct<'a>),
    /// Acknowledges the direct message with this id.
    DirectAck(u64),
    /// A digest of the sender's copy of all members' state. Native wire format only.
    StateDigest(StateDigest<'a>),
    /// Changes to one member's state. Native wire format only.
    State(StateDelta<'a>),
    /// A request to confirm that a member refuses connections. Native wire format only.
    IndirectDial(IndirectPing<'a>),
    /// Confirms that a member refuses connections. Native wire format only.
    Refused(Nack),
    /// The named sender has more membership updates than fit in its packets. Older releases send
    /// it, and it is ignored.
    BatchOffer(RawName<'a>),
    /// Payloads of the broadcast tree or of repair. Native wire format only.
    Hop(Hop<'a>),
    /// Acknowledges a hop. Native wire format only.
    HopAck(HopAck),
    /// Precedes a ping, an indirect ping or an ack, and supersedes both digests. Native wire format only.
    Checksums(Checksums),
    /// The low 16 bits of the XXH3 hash of the receiver's name. Any other node ignores the rest of the
    /// packet. Native wire format only.
    Recipient(u16),
    /// An encoded message that tests a path to a member, or carries a datagram through a relay. Native wire
    /// format only.
    Path(&'a [u8]),
}

/// Hashes of the sender's members and events, which older releases piggyback on probes. A mismatch
/// triggers a push/pull. Superseded by [`Message::Checksums`].
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Digest {
    /// A hash of the live members, their incarnations and the member clock. Zero after a recent
    /// change.
    pub members: u32,
    /// A hash of the user events in `since..until`.
    pub events: u32,
    /// The start of the event range, inclusive.
    pub since: LamportTime,
    /// The end of the event range, exclusive. Less than `since` if the digest omits events.
    pub until: LamportTime,
}

impl Digest {
    /// Returns `true` if the digest covers events.
    pub(crate) fn covers_events(&self) -> bool {
        self.since <= self.until
    }
}

/// An application's message to one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Direct<'a> {
    /// The id, echoed in the ack. Together with the sender's name, it identifies the message.
    pub id: u64,
    /// The receiver's name.
    #[serde(borrow)]
    pub target: RawName<'a>,
    /// The sender's name.
    #[serde(borrow)]
    pub from: RawName<'a>,
    /// The application's payload.
    #[serde(serialize_with = "crate::wire::native::field::bytes")]
    pub payload: &'a [u8],
}

impl<'a> Direct<'a> {
    pub(crate) fn new(id: u64, target: &'a Name, from: &'a Name, payload: &'a [u8]) -> Self {
        let target = target.into();
        let from = from.into();
        Self {
            id,
            target,
            from,
            payload,
        }
    }
}

/// The purpose of a [`Direct`] message. The order of the variants is part of the wire format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum DirectKind {
    /// It expects no reply.
    Message,
    /// It expects a reply.
    Request {
        /// How long the sender waits.
        timeout: Duration,
    },
    /// It is a reply.
    Reply {
        /// The id of the request.
        request: u64,
        /// False if the application handles no requests.
        handled: bool,
    },
}

impl DirectKind {
    pub(crate) const fn is_reply(self) -> bool {
        matches!(self, Self::Reply { .. })
    }
}

/// A probe of one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ping<'a> {
    /// The sequence number, echoed in the ack.
    pub seq: u32,
    /// The target's name. A node with another name ignores the ping.
    #[serde(borrow)]
    pub target: RawName<'a>,
    /// Where the ack goes: the prober's advertised address.
    #[serde(with = "crate::wire::native::field::addr")]
    pub source: SocketAddr,
    /// The prober's name.
    #[serde(borrow)]
    pub source_name: RawName<'a>,
}

/// A request to probe a member on behalf of the sender: to ping it ([`Message::IndirectPing`]), or to
/// dial it ([`Message::IndirectDial`]).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct IndirectPing<'a> {
    /// The requester's sequence number, echoed in the ack or nack.
    pub seq: u32,
    /// The target's name.
    #[serde(borrow)]
    pub target: RawName<'a>,
    /// The target's address.
    #[serde(with = "crate::wire::native::field::addr")]
    pub target_addr: SocketAddr,
    /// Whether to send a nack if the ping times out.
    pub nack: bool,
    /// Where the ack or nack goes: the requester's advertised address.
    #[serde(with = "crate::wire::native::field::addr")]
    pub source: SocketAddr,
    /// The requester's name.
    #[serde(borrow)]
    pub source_name: RawName<'a>,
}

/// The answer to a ping.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ack<'a> {
    /// The sequence number of the ping.
    pub seq: u32,
    /// The responder's encoded coordinate. Empty in a forwarded ack.
    #[serde(serialize_with = "crate::wire::native::field::bytes")]
    pub payload: &'a [u8],
}

/// The helper's answer when the target did not ack in time, or refused the connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Nack {
    /// The sequence number of the indirect ping.
    pub seq: u32,
}

/// A claim that a member failed ([`Message::Suspect`]), or is dead or leaves ([`Message::Dead`]).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Accusation<'a> {
    /// The incarnation of the accused member.
    pub incarnation: u32,
    /// The member.
    #[serde(borrow)]
    pub name: RawName<'a>,
    /// The accuser. In a dead message, the member's own name indicates a graceful leave.
    #[serde(borrow)]
    pub from: RawName<'a>,
}

/// An alive message: a member's address, versions and metadata at one incarnation.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alive<'a> {
    /// The incarnation number, at least 1.
    pub incarnation: u32,
    /// Its name.
    #[serde(borrow)]
    pub name: RawName<'a>,
    /// Its advertised address.
    #[serde(with = "crate::wire::native::field::addr")]
    pub addr: SocketAddr,
    /// Its protocol versions.
    pub versions: Versions,
    /// Its metadata: the encoded tags.
    #[serde(serialize_with = "crate::wire::native::field::bytes")]
    pub meta: &'a [u8],
}

/// One message on a stream.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum StreamMessage<'a> {
    /// A probe over a stream, tried when datagrams get no answer.
    Ping(Ping<'a>),
    /// The response to a ping.
    Ack(Ack<'a>),
    /// A push/pull request or response, with the sender's full state.
    Sync(Sync<'a>),
    /// A message of the Serf layer. Applications of HashiCorp's library can send these on a stream.
    Serf(SerfMessage<'a>),
    /// Rejects the stream, with a human-readable reason.
    Refusal(&'a str),
    /// Requests the membership updates that are absent from a Bloom filter. Only older releases
    /// send it. It is superseded by batches over [`Message::Hop`].
    BatchRequest(&'a [u8]),
    /// The response to [`BatchRequest`](Self::BatchRequest): membership updates, as a packet of any
    /// length.
    Batch(&'a [u8]),
    /// An application's message to one member. The response is an ack whose sequence number is the
    /// lower half of the id.
    Direct(Direct<'a>),
    /// A list of [`StateVersion`]s that describes the sender's copy of all members' state, and
    /// requests the missing changes.
    StateVersions(&'a [u8]),
    /// A list of [`StateDelta`]s with the changes that the peer was missing.
    State(&'a [u8]),
    /// A request or a reply, which is acknowledged like [`Direct`](Self::Direct).
    Call(Direct<'a>, DirectKind),
    /// Asks to use the stream for datagrams. The ping names both ends. Native wire format only.
    Tunnel(Ping<'a>),
}

/// A full state exchange (push/pull), readable one entry at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sync<'a> {
    /// Whether the push/pull is a join, which connects two clusters.
    pub join: bool,
    /// The versions of all members known to the sender, so that the receiver can check
    /// compatibility before it merges.
    pub versions: VersionRange,
    /// The number of entries.
    pub count: u32,
    /// The encoded entries. Iterate over them with the `SyncEntries` of their wire format.
    pub entries: &'a [u8],
    /// The encoded state of the Serf layer.
    pub user_state: &'a [u8],
}

/// One member in a push/pull.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SyncEntry<'a> {
    /// The member's state at the sender.
    pub state: SyncState,
    /// The member's latest join or leave intent.
    pub intent: Intent,
    /// Its announcement as the sender knows it.
    #[serde(borrow)]
    pub alive: Alive<'a>,
}

/// A member's state in a push/pull.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SyncState {
    /// The member is alive.
    Alive,
    /// The member is suspected.
    Suspect,
    /// The member has failed.
    Dead,
    /// The member has left.
    Left,
}

impl SyncState {
    /// Decodes the number that stands for a state in both wire formats.
    #[inline(always)]
    pub(crate) fn from_number(number: u64) -> Option<Self> {
        let states = [Self::Alive, Self::Suspect, Self::Dead, Self::Left];
        states.get(usize::try_from(number).ok()?).copied()
    }
}
