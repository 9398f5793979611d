//! What a node has decided to do and has not been asked for yet.
//!
//! Kept as values: bytes are written when the action is polled, straight into the caller's
//! buffer, with the newest gossip on top.

use alloc::boxed::Box;
use alloc::collections::VecDeque;
use alloc::sync::Arc;
use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::dest::Dest;
use super::peer::{Peer, PeerId};
use super::query::{QueuedQuery, ReplyTo, Response};
use crate::action::{CommandId, Outcome, StreamId};
use crate::event::Event;
use crate::member::{Name, Slot};
use crate::message::HopAck;
use crate::query::{Answer, QueryKey, QuerySummary};
use crate::secret::Secret;
use crate::wire::Wire;

/// One pending action. What is large and not frequent is boxed: each of them is moved twice.
#[derive(Debug, Clone)]
pub(crate) enum Output {
    /// Probe a member; `suspected` is the incarnation to accuse it at in the same packet.
    Ping {
        seq: u32,
        target: Name,
        to: Dest,
        suspected: Option<u32>,
    },
    /// Ping a suspect, and notify it of the suspicion.
    Verify { seq: u32, suspect: Slot },
    /// Ask a helper to probe a member, or to `dial` it.
    IndirectPing {
        seq: u32,
        target: Box<(Name, SocketAddr)>,
        helper: Dest,
        nack: bool,
        dial: bool,
    },
    /// Answer a ping, or pass on an answer.
    Ack {
        seq: u32,
        to: Dest,
        /// A member that is thought dead, or to be leaving, and should hear so.
        notify: Option<Name>,
        forwarded: bool,
    },
    /// Report that a member did not answer.
    Nack { seq: u32, to: Dest },
    /// Report that a member refused a connection.
    Refused { seq: u32, to: Dest },
    /// Send a member's announcement: this node's to an accuser, or a disputed one to its owner.
    Announcement { member: Slot, to: Dest },
    /// Send what there is to tell, if it counts as told then; first of all what is believed of
    /// `accused`, the receiver.
    Gossip {
        to: Dest,
        /// Whether to say that there is more to be fetched.
        offer: bool,
        accused: Option<Slot>,
        counts: bool,
    },
    /// Send a message to one member.
    Direct { to: Dest, id: u64 },
    /// Say that one has arrived.
    DirectAck { to: Dest, id: u64 },
    /// Send the next packet of a link.
    Transmit(PeerId),
    /// Acknowledge a hop.
    HopAck { to: SocketAddr, ack: HopAck },
    /// Dial.
    OpenStream { id: StreamId, to: SocketAddr },
    /// Write a probe.
    WritePing {
        id: StreamId,
        seq: u32,
        target: Name,
        wire: Wire,
        key: u8,
    },
    /// Write the answer to a probe.
    WriteAck {
        id: StreamId,
        seq: u32,
        wire: Wire,
        key: u8,
    },
    /// Write a message to one member.
    WriteDirect { id: StreamId, message: u64, key: u8 },
    /// Write everything known.
    WriteSync {
        id: StreamId,
        join: bool,
        dialled: bool,
        wire: Wire,
        /// The place in the ring of the key for the peer.
        key: u8,
        /// Members without whom there is no answer, see `Admission::unknown_names`.
        unknown_names: Box<[Name]>,
    },
    /// Write what is known of states, to be sent the rest.
    WriteStateVersions { id: StreamId, key: u8 },
    /// Write the encoded state changes that the peer lacks.
    WriteStates {
        id: StreamId,
        list: Box<[u8]>,
        key: u8,
    },
    /// Say why a stream is refused.
    WriteRefusal {
        id: StreamId,
        reason: &'static str,
        wire: Wire,
        sealed: bool,
    },
    /// Ask a member by itself.
    Question { to: Dest, query: Arc<QueuedQuery> },
    /// Send an answer to the asker: over a link if `link` names one.
    Response {
        to: Dest,
        link: Option<Box<Peer>>,
        response: Box<Response>,
    },
    /// Have an answer passed on to the asker.
    Relay {
        via: Dest,
        relayed: Box<(ReplyTo, Response)>,
    },
    /// Pass on an encoded message, which came on this wire.
    Forward {
        to: Dest,
        wire: Wire,
        message: Secret,
        sealed: bool,
    },
    /// Tell the asker.
    Answer {
        query: QueryKey,
        answer: Box<Answer>,
    },
    /// Tell the asker that this is all.
    QueryEnded {
        query: QueryKey,
        summary: QuerySummary,
    },
    /// Close.
    CloseStream { id: StreamId, abort: bool },
    /// Tell the application.
    Event(Box<Event>),
    /// End a command.
    Done {
        id: CommandId,
        outcome: Box<Outcome>,
    },
}

const _: () = assert!(
    size_of::<Output>() <= 80,
    "an action is moved without a call"
);

impl Output {
    /// True for what the protocol does without: datagrams may get lost anyway, and events are
    /// counted when they are. Streams and commands are bounded by their own tables.
    const fn may_be_dropped(&self) -> bool {
        !matches!(
            self,
            Self::OpenStream { .. }
                | Self::WritePing { .. }
                | Self::WriteAck { .. }
                | Self::WriteDirect { .. }
                | Self::WriteSync { .. }
                | Self::Transmit(_)
                | Self::WriteRefusal { .. }
                | Self::WriteStateVersions { .. }
                | Self::WriteStates { .. }
                | Self::CloseStream { .. }
                | Self::QueryEnded { .. }
                | Self::Done { .. }
        )
    }
}

/// A bounded queue of pending actions. It is saved without them: a drained node has none.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Outbox {
    #[serde(skip)]
    queue: VecDeque<Output>,
    limit: usize,
}

/// Capacity kept when the queue has run empty after a storm.
const KEEP: usize = 32;

impl Outbox {
    pub(crate) const fn new(limit: usize) -> Self {
        Self {
            queue: VecDeque::new(),
            limit,
        }
    }

    /// Adds an action. False if it was dropped because the caller has not drained for long.
    #[inline(always)]
    pub(crate) fn push(&mut self, output: Output) -> bool {
        if self.queue.len() >= self.limit && output.may_be_dropped() {
            return false;
        }
        self.queue.push_back(output);
        true
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    #[inline]
    pub(crate) fn pop(&mut self) -> Option<Output> {
        self.queue.pop_front()
    }

    /// Gets ready for the next input, when everything has been taken.
    #[inline]
    pub(crate) fn rest(&mut self) {
        // The next one goes where the first one was: that is in the processor's cache.
        self.queue.clear();
        if self.queue.capacity() > KEEP {
            self.queue = VecDeque::new();
        }
    }
}
