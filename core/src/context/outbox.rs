//! The actions that wait to be polled.
//!
//! They are stored as values and encoded when polled, directly into the caller's buffer and with
//! the newest gossip.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::dest::Dest;
use super::peer::{Peer, PeerId};
use super::query::{QueuedQuery, ReplyTo, Response};
use crate::action::{CommandId, Outcome, StreamId};
use crate::event::{Event, MemberEvent};
use crate::member::{Member, Name, Profile, Slot};
use crate::query::{Answer, QuerySummary};
use crate::secret::Secret;
use crate::wire::Wire;
use crate::wire::message::HopAck;
use crate::wire::query::QueryKey;

/// A pending action. Large, rare variants are boxed, because every output is moved twice.
#[derive(Debug, Clone)]
pub(crate) enum Output {
    /// Ping a member.
    Ping { seq: u32, target: Name, to: Dest },
    /// Ping a suspect, and notify it of the suspicion.
    Verify { seq: u32, suspect: Slot },
    /// Send a suspect its suspicion, in the name of its accuser.
    Suspicion { suspect: Slot, by: Name },
    /// Ping a member, and notify it of this node's departure.
    Farewell { seq: u32, to: Arc<Profile> },
    /// Ask a helper to probe a member, or to `dial` it.
    IndirectPing {
        seq: u32,
        target: Box<(Name, SocketAddr)>,
        helper: Dest,
        nack: bool,
        dial: bool,
    },
    /// Answer a ping, or forward an ack.
    Ack {
        seq: u32,
        to: Dest,
        /// The receiver, if it must be notified that this node lists it as dead or leaving.
        notify: Option<Name>,
        forwarded: bool,
    },
    /// Report that a member did not answer.
    Nack { seq: u32, to: Dest },
    /// Report that a member refused a connection.
    Refused { seq: u32, to: Dest },
    /// Send a member's announcement: this node's to an accuser, or a disputed one to its owner.
    Announcement { member: Slot, to: Dest },
    /// Send queued gossip, beginning with the accusation of the receiver if it is `accused`.
    /// `counts` is false if this does not count as a transmission.
    Gossip {
        to: Dest,
        accused: Option<Slot>,
        counts: bool,
    },
    /// Acknowledge an older release's direct message.
    DirectAck { to: Dest, id: u64 },
    /// Send the next packet of a link.
    Transmit(PeerId),
    /// Acknowledge a hop.
    HopAck { to: SocketAddr, ack: HopAck },
    /// Send the acks and receipts that wait for this address.
    Acks(SocketAddr),
    /// Send an encoded path message.
    Path {
        to: Arc<Profile>,
        carrier: Carrier,
        message: Vec<u8>,
    },
    /// Send a finished datagram over a tunnel.
    Tunnel {
        to: Arc<Profile>,
        datagram: Box<[u8]>,
    },
    /// Write whole datagrams, with their lengths, to an open tunnel.
    WriteTunnel { id: StreamId, bytes: Vec<u8> },
    /// Open a stream.
    OpenStream { id: StreamId, to: SocketAddr },
    /// Write a request or a reply.
    Write(StreamWrite, StreamContent),
    /// Write the reason for refusing a stream.
    WriteRefusal {
        id: StreamId,
        reason: &'static str,
        wire: Wire,
        sealed: bool,
    },
    /// Send a query directly to one member.
    Question { to: Dest, query: Arc<QueuedQuery> },
    /// Send a response to the requester, over a link if `link` is set.
    Response {
        to: Dest,
        link: Option<Box<Peer>>,
        response: Box<Response>,
    },
    /// Ask a member to relay a response to the requester.
    Relay {
        via: Dest,
        relayed: Box<(ReplyTo, Response)>,
    },
    /// Forward an encoded message in the format in which it arrived.
    Forward {
        to: Dest,
        wire: Wire,
        message: Secret,
        sealed: bool,
    },
    /// Deliver an answer to the application.
    Answer {
        query: QueryKey,
        answer: Box<Answer>,
    },
    /// Report the end of a query to the application.
    QueryEnded {
        query: QueryKey,
        summary: QuerySummary,
    },
    /// Close a stream.
    CloseStream { id: StreamId, abort: bool },
    /// Deliver an event to the application.
    Event(Box<Event>),
    /// Deliver a member event without allocating, because a batch can cause thousands.
    Member(MemberEvent),
    /// The same for [`Event::Suspected`].
    Suspected { member: Member, by: Name },
    /// Complete a command.
    Done {
        id: CommandId,
        outcome: Box<Outcome>,
    },
}

/// How one leg of a path reaches its recipient.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Carrier {
    /// A datagram on the direct path.
    Datagram,
    /// A tunnel.
    Stream,
    /// A datagram that takes the recipient's detour, if there is one. The leg encloses `nesting` others.
    AnyPath { nesting: u8 },
}

/// The stream to which a message is written, with its wire format and key.
#[derive(Debug, Clone, Copy)]
pub(crate) struct StreamWrite {
    pub(crate) id: StreamId,
    pub(crate) wire: Wire,
    /// The index in the keyring of the key that encrypts the message.
    pub(crate) key: u8,
    /// Whether this node opened the stream.
    pub(crate) dialled: bool,
}

/// A message on a stream.
#[derive(Debug, Clone)]
pub(crate) enum StreamContent {
    /// A probe of the named member.
    Ping(u32, Name),
    /// The answer to a probe or a direct message, with its payload.
    Ack(u32, Vec<u8>),
    /// The request for a tunnel to the named member.
    Tunnel(Name),
    /// The direct message with this id.
    Direct(u64),
    /// The full state for a push/pull. It is a refusal if all of the names are refused; see
    /// `Members::unknown_joiners`.
    Sync {
        join: bool,
        /// Whether a backlog of events and keys may be left to repair.
        brief: bool,
        unknown: Box<[Name]>,
        /// The sorted hashes of the events in a legacy peer's request, which the reply leaves out.
        known_events: Box<[u64]>,
    },
    /// The versions of the key-value state, to request newer entries.
    StateVersions,
    /// The encoded state changes that the peer lacks.
    States(Box<[u8]>),
}

const _: () = assert!(
    size_of::<Output>() <= 80,
    "an action is moved without a call"
);

impl Output {
    /// Returns `true` for datagrams, which the protocol can lose, and for events, whose loss is
    /// counted. Streams and commands are bounded by their own tables.
    const fn may_be_dropped(&self) -> bool {
        !matches!(
            self,
            Self::OpenStream { .. }
                | Self::Write(..)
                | Self::Transmit(_)
                | Self::Acks(_)
                | Self::WriteRefusal { .. }
                | Self::CloseStream { .. }
                | Self::QueryEnded { .. }
                | Self::Done { .. }
        )
    }
}

/// A bounded queue of pending actions. They are not serialised, because only drained nodes are
/// saved.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Outbox {
    #[serde(skip)]
    queue: VecDeque<Output>,
    limit: usize,
    /// Raises the limit, because a single join reports every member.
    pub(crate) members: usize,
}

/// The capacity that is kept after a burst.
const KEEP: usize = 32;

/// The members from which acks go first. The events and the reply of one push/pull can then take tens of milliseconds.
const ACKS_FIRST: usize = 2048;

impl Outbox {
    pub(crate) const fn new(limit: usize) -> Self {
        Self {
            queue: VecDeque::new(),
            limit,
            members: 0,
        }
    }

    /// Queues an action. Returns `false` if it was dropped because the queue is full.
    #[inline(always)]
    pub(crate) fn push(&mut self, output: Output) -> bool {
        if self.queue.len() >= self.limit + self.members && output.may_be_dropped() {
            return false;
        }
        if self.members >= ACKS_FIRST && matches!(output, Output::Ack { .. }) {
            self.queue.push_front(output);
        } else {
            self.queue.push_back(output);
        }
        true
    }

    pub(crate) fn is_half_full(&self) -> bool {
        self.queue.len() >= self.limit / 2
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    #[inline]
    pub(crate) fn pop(&mut self) -> Option<Output> {
        self.queue.pop_front()
    }

    /// Resets the empty queue.
    #[inline]
    pub(crate) fn rest(&mut self) {
        // Rewinding reuses the slot that is in the CPU cache.
        self.queue.clear();
        if self.queue.capacity() > KEEP {
            self.queue = VecDeque::new();
        }
    }
}
