//! The messages of the gossip protocol as plain values (wire-protocol reference, section 3).
//!
//! The state machine reads and writes these; only [`wire`](crate::wire) knows bytes. Fields
//! borrow from the received packet, so that looking at a message allocates nothing.

use core::fmt;
use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use crate::member::{Name, VersionRange, Versions};
use crate::serf::clock::LamportTime;
use crate::serf::intent::Intent;

mod broadcast;
mod serf;
mod state;

pub(crate) use broadcast::{
    ChainedEvent, Fragment, HopItem, Payload, RepairMessage, RepairStep, SyncExtension, Topic,
};
pub use broadcast::{Checksums, Hop, HopAck};
pub use serf::{
    Clocks, EventId, EventOffer, Filter, Filters, JoinIntent, LeaveIntent, MemberTime, Names,
    Query, QueryResponse, Relay, SerfMessage, StateEntry, UserEvent,
};
pub use state::{StateChange, StateDelta, StateDigest, StateVersion};

/// A member's name as it came over the network: any bytes at all.
///
/// It is only compared, until it has to be kept: then [`Name::try_from`] checks it.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct RawName<'a>(
    #[serde(borrow, serialize_with = "crate::wire::native::field::bytes")] &'a [u8],
);

impl<'a> RawName<'a> {
    /// These bytes, as a name.
    #[must_use]
    pub const fn new(bytes: &'a [u8]) -> Self {
        Self(bytes)
    }

    /// Its bytes.
    #[must_use]
    pub const fn as_bytes(self) -> &'a [u8] {
        self.0
    }
}

impl<'a> From<&'a str> for RawName<'a> {
    fn from(name: &'a str) -> Self {
        Self(name.as_bytes())
    }
}

impl<'a> From<&'a Name> for RawName<'a> {
    fn from(name: &'a Name) -> Self {
        Self(name.as_bytes())
    }
}

impl PartialEq<Name> for RawName<'_> {
    fn eq(&self, name: &Name) -> bool {
        self.0 == name.as_bytes()
    }
}

impl fmt::Debug for RawName<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "\"{}\"", self.0.escape_ascii())
    }
}

/// One message in a datagram.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Message<'a> {
    /// Are you there?
    Ping(Ping<'a>),
    /// Ask somebody else whether they are there.
    IndirectPing(IndirectPing<'a>),
    /// I am here, or the one you asked me about is.
    Ack(Ack<'a>),
    /// I am here, but the one you asked me about did not answer me either.
    Nack(Nack),
    /// This member seems to have failed.
    Suspect(Accusation<'a>),
    /// This member is here.
    Alive(Alive<'a>),
    /// This member has failed, or, when it says so itself, leaves.
    Dead(Accusation<'a>),
    /// What Serf adds to the membership.
    Serf(SerfMessage<'a>),
    /// What the sender holds; on the native wire only.
    Digest(Digest),
    /// What an application says to this member alone; on the native wire only.
    Direct(Direct<'a>),
    /// The direct message with this id has arrived.
    DirectAck(u64),
    /// What the sender holds of the state of all; on the native wire only.
    StateDigest(StateDigest<'a>),
    /// What has changed in the state of a member; on the native wire only.
    State(StateDelta<'a>),
    /// Nobody listens where this member should be: dial it, too. On the native wire only.
    IndirectDial(IndirectPing<'a>),
    /// The one you asked me to dial refuses connections. On the native wire only.
    Refused(Nack),
    /// This member, the sender, has more news of members than packets hold. On the native wire only.
    BatchOffer(RawName<'a>),
    /// Payloads of the broadcast tree or of repair. Native wire format only.
    Hop(Hop<'a>),
    /// Acknowledges a hop. Native wire format only.
    HopAck(HopAck),
    /// Precedes a ping or an ack, and supersedes both digests. Native wire format only.
    Checksums(Checksums),
}

/// What the sender of a ping or an ack holds, in a few bytes: it stands before either in the packet.
/// Whoever holds something else exchanges state with it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Digest {
    /// Of the live members, their incarnations, and the clock of their intents. Zero if any of that
    /// was new a moment ago, so that others may not know it yet.
    pub members: u32,
    /// Of the user events from `since` on, and before `until`.
    pub events: u32,
    /// The first time of which the sender would know an event.
    pub since: LamportTime,
    /// The first time of which others may not know the events yet. Less than `since` if the sender says
    /// nothing of events.
    pub until: LamportTime,
}

impl Digest {
    /// Whether it says anything of events.
    pub(crate) fn says_events(&self) -> bool {
        self.since <= self.until
    }
}

/// What an application says to one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Direct<'a> {
    /// Comes back in the ack; with the sender's name it is the message's identity.
    pub id: u64,
    /// Who is meant.
    #[serde(borrow)]
    pub target: RawName<'a>,
    /// The sender's name.
    #[serde(borrow)]
    pub from: RawName<'a>,
    /// What is said.
    #[serde(serialize_with = "crate::wire::native::field::bytes")]
    pub payload: &'a [u8],
}

/// A probe of one member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Ping<'a> {
    /// Comes back in the ack.
    pub seq: u32,
    /// Who is meant; anyone else at that address stays silent.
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
    /// The requester's number; comes back in the ack or nack.
    pub seq: u32,
    /// Who is to be probed.
    #[serde(borrow)]
    pub target: RawName<'a>,
    /// Where it is.
    #[serde(with = "crate::wire::native::field::addr")]
    pub target_addr: SocketAddr,
    /// True if the requester of a ping wants to hear of a failure, too.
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
    /// The number of the ping.
    pub seq: u32,
    /// What the layer above adds (Serf: its coordinate); empty when forwarded.
    #[serde(serialize_with = "crate::wire::native::field::bytes")]
    pub payload: &'a [u8],
}

/// The helper's answer when the target did not ack in time, or refused the connection.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Nack {
    /// The number of the indirect ping.
    pub seq: u32,
}

/// A claim that a member failed ([`Message::Suspect`]), or is dead or leaves ([`Message::Dead`]).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Accusation<'a> {
    /// The incarnation of the member that is meant.
    pub incarnation: u32,
    /// The member.
    #[serde(borrow)]
    pub name: RawName<'a>,
    /// Who says so. In a dead message, a member's own name means that it leaves.
    #[serde(borrow)]
    pub from: RawName<'a>,
}

/// A member's announcement of itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Alive<'a> {
    /// Grows with every renewal; at least 1.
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
    /// Its answer.
    Ack(Ack<'a>),
    /// Everything the sender knows; the receiver answers with the same.
    Sync(Sync<'a>),
    /// What Serf adds to the membership. Nobody sends that over a stream of their own accord, but
    /// applications of the reference system's library can.
    Serf(SerfMessage<'a>),
    /// The receiver of a stream will not answer it; why, in words for people.
    Refusal(&'a str),
    /// Which news of members the sender has heard of late, as a Bloom filter. It wants the rest.
    BatchRequest(&'a [u8]),
    /// The answer: news of members, as a packet of any length.
    Batch(&'a [u8]),
    /// What an application says to this member alone. It is answered by an ack, whose number is the
    /// lower half of the id.
    Direct(Direct<'a>),
    /// A list of [`StateVersion`]s: what the sender knows of the state of all. It wants what it misses.
    StateVersions(&'a [u8]),
    /// A list of [`StateDelta`]s: what the other side was missing.
    State(&'a [u8]),
}

/// A full state exchange (push/pull), readable one entry at a time.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sync<'a> {
    /// True if the exchange is a join: a new connection between clusters.
    pub join: bool,
    /// The versions of all members that the sender knows, its own included, so that the receiver
    /// can refuse before it takes over the first of them.
    pub versions: VersionRange,
    /// How many entries there are.
    pub count: u32,
    /// The encoded entries; `SyncEntries` of the wire on which they came iterates over them.
    pub entries: &'a [u8],
    /// What the layer above adds.
    pub user_state: &'a [u8],
}

/// One member in a state exchange.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct SyncEntry<'a> {
    /// What the sender thinks of it.
    pub state: SyncState,
    /// The latest word on whether it stays.
    pub intent: Intent,
    /// Its announcement as the sender knows it.
    #[serde(borrow)]
    pub alive: Alive<'a>,
}

/// A member's state in a state exchange.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum SyncState {
    /// Takes part.
    Alive,
    /// Is suspected.
    Suspect,
    /// Failed.
    Dead,
    /// Left.
    Left,
}
