//! The open streams, with their roles and deadlines.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::UNAWAITED_SEQ;
use crate::action::{CommandId, StreamId};
use crate::config::Config;
use crate::context::Cx;
use crate::context::dest::Dest;
use crate::context::outbox::Output;
use crate::context::timers::Timer;
use crate::member::{Name, Profile};
use crate::time::Instant;
use crate::wire::Wire;
use crate::wire::memberlist::Framing;

/// The buffer for incomplete messages on all streams, in multiples of `max_stream_message`.
const HELD_MESSAGES: usize = 4;

/// The time after which a silent inbound stream can be evicted.
const SILENT: Duration = Duration::from_secs(1);

/// Probe intervals within which a redial or a tunnel must connect. Many of their targets are down, and each attempt
/// holds a file descriptor.
const CONNECT_PROBES: u32 = 3;

/// The sequence number in the ping of [`Role::Identify`].
pub(crate) const IDENTIFY_SEQ: u32 = 0;

/// The open streams, by id.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Streams {
    open: BTreeMap<u64, Stream>,
    by_deadline: BTreeSet<(Instant, u64)>,
    next: u64,
    inbound: usize,
    /// Bytes of unfinished messages in all streams.
    held: usize,
    /// The push/pulls that this node has started, up to 255.
    dialled_syncs: u8,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Stream {
    pub(crate) role: Role,
    pub(crate) peer: SocketAddr,
    pub(super) received: Vec<u8>,
    /// The progress of the search for the end of a memberlist message.
    pub(super) framing: Framing,
    pub(super) opened: Instant,
    deadline: Instant,
}

/// What a stream is for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Role {
    /// A peer has connected and has not sent its request yet.
    Inbound,
    /// A push/pull.
    Sync { purpose: Purpose, wire: Wire },
    /// A ping ahead of a push/pull. It names its target, so that a node of another cluster at a reused
    /// address neither answers nor learns of this one.
    Identify {
        purpose: Purpose,
        wire: Wire,
        target: Name,
    },
    /// A probe of a member that does not answer datagrams.
    Ping { seq: u32, target: Name, wire: Wire },
    /// The direct message with this id.
    Direct(u64),
    /// A request for missing key-value state.
    State,
    /// A check, on a peer's behalf, whether a member accepts connections.
    IndirectDial { seq: u32, requester: Dest },
}

/// The reason for a push/pull.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Purpose {
    /// A join command.
    Join(CommandId),
    /// Repairing what gossip missed.
    Periodic,
    /// Redialling a failed member.
    Reconnect,
    /// Redialling a lost seed.
    Seed,
    /// Passing a large event to a legacy member.
    LargeEvent,
}

impl Purpose {
    pub(super) const fn is_redial(self) -> bool {
        matches!(self, Self::Reconnect | Self::Seed)
    }

    pub(super) const fn is_join(self) -> bool {
        matches!(self, Self::Join(_) | Self::Reconnect | Self::Seed)
    }
}

impl Streams {
    pub(crate) fn get(&self, id: StreamId) -> Option<&Stream> {
        self.open.get(&id.0)
    }

    fn add(&mut self, role: Role, peer: SocketAddr, cx: &mut Cx) -> StreamId {
        let id = self.take_id();
        self.insert(id, role, peer, cx);
        id
    }

    /// Starts an exchange on a stream that has an id.
    pub(super) fn insert(&mut self, id: StreamId, role: Role, peer: SocketAddr, cx: &mut Cx) {
        let timeout = match role {
            Role::Identify { .. }
            | Role::Sync {
                purpose: Purpose::Seed,
                ..
            } => connect_timeout(cx),
            _ => cx.params.stream_timeout,
        };
        let deadline = cx.now + timeout;
        self.inbound += usize::from(role == Role::Inbound);
        self.by_deadline.insert((deadline, id.0));
        self.open.insert(
            id.0,
            Stream {
                role,
                peer,
                received: Vec::new(),
                framing: Framing::new(),
                opened: cx.now,
                deadline,
            },
        );
        self.watch(cx);
    }

    /// Registers an inbound stream. The caller has checked [`is_full`](Self::is_full).
    pub(crate) fn accept(&mut self, from: SocketAddr, cx: &mut Cx) -> StreamId {
        self.add(Role::Inbound, from, cx)
    }

    /// Returns `true` if this node has started exactly one push/pull so far.
    pub(crate) const fn has_dialled_one_sync(&self) -> bool {
        self.dialled_syncs == 1
    }

    /// Allocates the id of a stream.
    pub(super) const fn take_id(&mut self) -> StreamId {
        self.next += 1;
        StreamId(self.next - 1)
    }

    /// Opens an outbound stream.
    pub(crate) fn dial(&mut self, role: Role, to: SocketAddr, cx: &mut Cx) -> StreamId {
        if matches!(role, Role::Sync { .. }) {
            cx.counters.syncs_started += 1;
            self.dialled_syncs = self.dialled_syncs.saturating_add(1);
        }
        let id = self.add(role, to, cx);
        cx.push(Output::OpenStream { id, to });
        id
    }

    /// Opens an outbound stream, unless an equal one is still open.
    pub(crate) fn redial(&mut self, role: Role, to: SocketAddr, cx: &mut Cx) {
        if !self
            .open
            .values()
            .any(|it| it.peer == to && it.role == role)
        {
            self.dial(role, to, cx);
        }
    }

    /// Starts a push/pull.
    pub(crate) fn exchange(&mut self, purpose: Purpose, to: SocketAddr, wire: Wire, cx: &mut Cx) {
        self.dial(Role::Sync { purpose, wire }, to, cx);
    }

    /// Probes a member over a stream.
    pub(crate) fn ping(&mut self, seq: u32, member: &Profile, cx: &mut Cx) -> StreamId {
        let target = member.name.clone();
        let wire = cx.wire_to(member);
        self.dial(Role::Ping { seq, target, wire }, member.addr, cx)
    }

    /// Dials a suspect to see whether it refuses, unless such a dial is in flight.
    pub(crate) fn test_refusal(&mut self, member: &Profile, cx: &mut Cx) {
        let role = Role::Ping {
            seq: UNAWAITED_SEQ,
            target: member.name.clone(),
            wire: cx.wire_to(member),
        };
        self.redial(role, member.addr, cx);
    }

    /// Requests missing key-value state.
    pub(crate) fn fetch_state(&mut self, to: SocketAddr, cx: &mut Cx) {
        cx.counters.state_fetches += 1;
        self.dial(Role::State, to, cx);
    }

    pub(crate) fn fetches_state(&self) -> bool {
        self.open.values().any(|stream| stream.role == Role::State)
    }

    pub(super) fn remove(&mut self, id: StreamId, cx: &mut Cx) -> Option<Stream> {
        let stream = self.open.remove(&id.0)?;
        self.by_deadline.remove(&(stream.deadline, id.0));
        self.inbound -= usize::from(stream.role == Role::Inbound);
        self.held -= stream.received.len();
        self.watch(cx);
        Some(stream)
    }

    /// Restarts the timeout. Connecting, sending and receiving each get the full timeout, so that a
    /// slow request leaves enough time for the response.
    pub(super) fn begin_phase(&mut self, id: StreamId, cx: &mut Cx) {
        self.set_deadline(id, cx.now + cx.params.stream_timeout, cx);
    }

    /// Extends the timeout by the time that `len` received bytes may take. No time can be saved up, so
    /// that silence still ends a stream that began fast.
    pub(super) fn on_received(&mut self, id: StreamId, len: usize, cx: &mut Cx) {
        if let Some(stream) = self.get(id) {
            let earned = stream.deadline + transfer_time(len);
            self.set_deadline(id, earned.min(cx.now + cx.params.stream_timeout), cx);
        }
    }

    /// Leaves time for a request of `len` bytes. Only the peer sees its progress, and closes
    /// the stream if that is too slow.
    pub(super) fn on_written(&mut self, id: StreamId, len: usize, cx: &mut Cx) {
        if let Some(stream) = self.get(id) {
            let needed = cx.now + transfer_time(len) + cx.params.stream_timeout / 2;
            self.set_deadline(id, stream.deadline.max(needed), cx);
        }
    }

    /// Lets a stream time out at another time.
    pub(crate) fn set_deadline(&mut self, id: StreamId, deadline: Instant, cx: &mut Cx) {
        if let Some(stream) = self.open.get_mut(&id.0) {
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

    /// Appends bytes to a stream's message and takes its buffer. The flag is false if all streams
    /// together exceed their limit.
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

    /// Puts back the buffer of an incomplete message.
    pub(super) fn hold(&mut self, id: StreamId, received: Vec<u8>, framing: Framing) {
        if let Some(stream) = self.open.get_mut(&id.0) {
            stream.received = received;
            stream.framing = framing;
        }
    }

    /// Accounts for a buffer that is not put back.
    pub(super) fn release(&mut self, bytes: usize) {
        self.held -= bytes;
    }

    /// Returns the number of push/pulls in flight for this purpose.
    pub(crate) fn count(&self, purpose: Purpose) -> usize {
        let matches =
            |it: &&Stream| matches!(it.role, Role::Sync { purpose: p, .. } if p == purpose);
        self.open.values().filter(matches).count()
    }

    /// Returns the number of dials in flight on behalf of peers.
    pub(crate) fn indirect_dials(&self) -> usize {
        let roles = self.open.values().map(|stream| &stream.role);
        roles
            .filter(|role| matches!(role, Role::IndirectDial { .. }))
            .count()
    }

    /// Returns true at the limit of inbound streams.
    pub(crate) fn is_full(&self, cx: &Cx) -> bool {
        self.inbound >= cx.params.max_inbound_streams
    }

    /// Returns the oldest inbound stream if it can be evicted. Peers send their request at once, and idle
    /// connections would lock them out.
    pub(crate) fn silent(&self, cx: &Cx) -> Option<StreamId> {
        let limit = cx.params.stream_timeout;
        let mut inbound = self.open.iter();
        let (&id, oldest) = inbound.find(|(_, stream)| stream.role == Role::Inbound)?;
        let silent = cx.now >= oldest.opened + SILENT.min(limit / 2);
        silent.then_some(StreamId(id))
    }

    /// Aborts a stream without reporting a result.
    pub(crate) fn abandon(&mut self, id: StreamId, cx: &mut Cx) {
        if self.remove(id, cx).is_some() {
            cx.push(Output::CloseStream { id, abort: true });
        }
    }

    /// Aborts all streams.
    pub(crate) fn abandon_all(&mut self, cx: &mut Cx) {
        while let Some((&id, _)) = self.open.first_key_value() {
            self.abandon(StreamId(id), cx);
        }
    }

    /// Returns `true` if the counts and deadlines match the open streams.
    pub(crate) fn is_consistent(&self) -> bool {
        let open = || self.open.values();
        self.by_deadline.len() == self.open.len()
            && self.inbound == open().filter(|it| it.role == Role::Inbound).count()
            && self.held == open().map(|it| it.received.len()).sum::<usize>()
    }
}

/// Returns how long a dial may take if its peer is likely to be down.
pub(super) fn connect_timeout(cx: &Cx) -> Duration {
    let timeout = cx.params.probe_interval * CONNECT_PROBES;
    timeout.min(cx.params.stream_timeout)
}

/// Returns the time that `len` bytes take at the minimum rate.
fn transfer_time(len: usize) -> Duration {
    Duration::from_millis(len as u64 * 1_000 / u64::from(Config::MIN_STREAM_RATE))
}
