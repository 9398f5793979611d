//! The table of open streams, with their roles and deadlines.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::action::{CommandId, StreamId};
use crate::context::Cx;
use crate::context::dest::Dest;
use crate::context::outbox::Output;
use crate::context::timers::Timer;
use crate::member::{Name, Profile};
use crate::time::Instant;
use crate::wire::Wire;
use crate::wire::memberlist::Framing;

/// The limit on partially received data, in messages of the maximum size.
const HELD_MESSAGES: usize = 4;

/// At the connection limit, a stream without a request for this long is evicted.
const SILENT: Duration = Duration::from_secs(1);

/// The open streams, by id.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Streams {
    open: BTreeMap<u64, Stream>,
    by_deadline: BTreeSet<(Instant, u64)>,
    next: u64,
    inbound: usize,
    /// Bytes of unfinished messages in all streams.
    held: usize,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Stream {
    pub(crate) role: Role,
    pub(crate) peer: SocketAddr,
    pub(super) received: Vec<u8>,
    /// The progress of the search for the end of a memberlist message.
    pub(super) framing: Framing,
    deadline: Instant,
}

/// The role of a stream.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Role {
    /// An inbound stream whose request has not arrived.
    Inbound,
    /// An outbound push/pull.
    Sync { purpose: Purpose, wire: Wire },
    /// An outbound ping to a member that does not answer datagrams.
    Ping { seq: u32, target: Name, wire: Wire },
    /// An outbound direct message with this id.
    Direct(u64),
    /// An outbound request for missing key-value state.
    State,

    /// An outbound connection attempt on behalf of a peer.
    IndirectDial { seq: u32, requester: Dest },
}

/// The reason for a push/pull.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Purpose {
    /// A join command.
    Join(CommandId),
    /// Periodic anti-entropy.
    Periodic,
    /// Redialling a failed member.
    Reconnect,
    /// Pushing a large event to a legacy member.
    LargeEvent,
}

impl Purpose {
    pub(super) const fn is_join(self) -> bool {
        matches!(self, Self::Join(_) | Self::Reconnect)
    }
}

impl Streams {
    pub(crate) fn get(&self, id: StreamId) -> Option<&Stream> {
        self.open.get(&id.0)
    }

    fn add(&mut self, role: Role, peer: SocketAddr, cx: &mut Cx) -> StreamId {
        let deadline = cx.now + cx.params.stream_timeout;
        let id = self.next;
        self.next += 1;
        self.inbound += usize::from(role == Role::Inbound);
        self.by_deadline.insert((deadline, id));
        self.open.insert(
            id,
            Stream {
                role,
                peer,
                received: Vec::new(),
                framing: Framing::new(),
                deadline,
            },
        );
        self.watch(cx);
        StreamId(id)
    }

    /// Registers an inbound stream. The caller checks the connection limit.
    pub(crate) fn accept(&mut self, from: SocketAddr, cx: &mut Cx) -> StreamId {
        self.add(Role::Inbound, from, cx)
    }

    /// Dials a peer for a push/pull.
    pub(crate) fn exchange(&mut self, purpose: Purpose, to: SocketAddr, wire: Wire, cx: &mut Cx) {
        let id = self.add(Role::Sync { purpose, wire }, to, cx);
        cx.counters.syncs_started += 1;
        cx.push(Output::OpenStream { id, to });
    }

    /// Dials a member to ping it with this sequence number.
    pub(crate) fn ping(&mut self, seq: u32, member: &Profile, cx: &mut Cx) -> StreamId {
        let (target, to) = (member.name.clone(), member.addr);
        let wire = cx.wire_to(member);
        let id = self.add(Role::Ping { seq, target, wire }, to, cx);
        cx.push(Output::OpenStream { id, to });
        id
    }

    /// Dials a member to send a direct message.
    pub(crate) fn direct(&mut self, message: u64, to: SocketAddr, cx: &mut Cx) -> StreamId {
        let id = self.add(Role::Direct(message), to, cx);
        cx.push(Output::OpenStream { id, to });
        id
    }

    /// Dials a member to fetch missing key-value state.
    pub(crate) fn fetch_state(&mut self, to: SocketAddr, cx: &mut Cx) {
        let id = self.add(Role::State, to, cx);
        cx.counters.state_fetches += 1;
        cx.push(Output::OpenStream { id, to });
    }

    /// Returns `true` if a state fetch is in flight.
    pub(crate) fn fetches_state(&self) -> bool {
        self.open.values().any(|stream| stream.role == Role::State)
    }

    /// Dials a member on behalf of `requester`, whose own connection was refused.
    pub(crate) fn dial_for_peer(&mut self, seq: u32, requester: Dest, to: SocketAddr, cx: &mut Cx) {
        let id = self.add(Role::IndirectDial { seq, requester }, to, cx);
        cx.push(Output::OpenStream { id, to });
    }

    pub(super) fn remove(&mut self, id: StreamId, cx: &mut Cx) -> Option<Stream> {
        let stream = self.open.remove(&id.0)?;
        self.by_deadline.remove(&(stream.deadline, id.0));
        self.inbound -= usize::from(stream.role == Role::Inbound);
        self.held -= stream.received.len();
        self.watch(cx);
        Some(stream)
    }

    /// Restarts a stream's timeout. Connecting, the request and the reply each get a full timeout,
    /// so a slow upload does not shorten the time for the reply.
    pub(super) fn begin_phase(&mut self, id: StreamId, cx: &mut Cx) {
        if let Some(stream) = self.open.get_mut(&id.0) {
            let deadline = cx.now + cx.params.stream_timeout;
            self.by_deadline.remove(&(stream.deadline, id.0));
            self.by_deadline.insert((deadline, id.0));
            stream.deadline = deadline;
        }
        self.watch(cx);
    }

    fn watch(&self, cx: &mut Cx) {
        let first = self.by_deadline.first().map(|(deadline, _)| *deadline);
        cx.timers.set_first(Timer::Stream, first);
    }

    /// Returns a stream that has timed out.
    pub(crate) fn late(&self, cx: &Cx) -> Option<StreamId> {
        let &(deadline, id) = self.by_deadline.first()?;
        (deadline <= cx.now).then_some(StreamId(id))
    }

    /// Appends bytes to a stream's partial message, and takes what has arrived. Fails if all
    /// streams together hold too much.
    pub(super) fn take_received(
        &mut self,
        id: StreamId,
        bytes: &[u8],
        cx: &Cx,
    ) -> Option<(Vec<u8>, Framing, bool)> {
        let stream = self.open.get_mut(&id.0)?;
        let mut received = core::mem::take(&mut stream.received);
        received.extend_from_slice(bytes);
        self.held += bytes.len();
        let most = cx.params.max_stream_message.saturating_mul(HELD_MESSAGES);
        Some((received, stream.framing, self.held <= most))
    }

    /// Stores an incomplete message.
    pub(super) fn hold(&mut self, id: StreamId, received: Vec<u8>, framing: Framing) {
        if let Some(stream) = self.open.get_mut(&id.0) {
            stream.received = received;
            stream.framing = framing;
        }
    }

    /// Releases the bytes of a complete message from the limit.
    pub(super) fn release(&mut self, bytes: usize) {
        self.held -= bytes;
    }

    /// Returns `true` if a push/pull with this purpose is in flight.
    pub(crate) fn any(&self, purpose: Purpose) -> bool {
        self.open.values().any(
            |stream| matches!(stream.role, Role::Sync { purpose: other, .. } if other == purpose),
        )
    }

    /// Returns the number of dials in flight on behalf of peers.
    pub(crate) fn indirect_dials(&self) -> usize {
        let roles = self.open.values().map(|stream| &stream.role);
        roles
            .filter(|role| matches!(role, Role::IndirectDial { .. }))
            .count()
    }

    /// Returns `true` at the limit of inbound streams.
    pub(crate) fn is_full(&self, cx: &Cx) -> bool {
        self.inbound >= cx.params.max_inbound_streams
    }

    /// Returns the oldest inbound stream without a request, if it may be evicted. Real clients send
    /// at once, and idle connections must not lock them out.
    pub(crate) fn silent(&self, cx: &Cx) -> Option<StreamId> {
        let limit = cx.params.stream_timeout;
        let mut inbound = self.open.iter();
        let (&id, oldest) = inbound.find(|(_, stream)| stream.role == Role::Inbound)?;
        let silent = cx.now + limit >= oldest.deadline + SILENT.min(limit / 2);
        silent.then_some(StreamId(id))
    }

    /// Closes a stream whose reply is not needed.
    pub(crate) fn abandon(&mut self, id: StreamId, cx: &mut Cx) {
        if self.remove(id, cx).is_some() {
            cx.push(Output::CloseStream { id, abort: true });
        }
    }

    /// Closes all streams.
    pub(crate) fn abandon_all(&mut self, cx: &mut Cx) {
        while let Some((&id, _)) = self.open.first_key_value() {
            self.abandon(StreamId(id), cx);
        }
    }
}
