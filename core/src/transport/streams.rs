//! The streams that are open, what each is for, and until when.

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

/// How many messages of the largest size may be under way to this node at once, in pieces.
const HELD_MESSAGES: usize = 4;

/// A stream whose message has not come for so long makes room for another, if there is none left.
const SILENT: Duration = Duration::from_secs(1);

/// The streams that are open, by id.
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
    /// How far the end of a message of the memberlist wire has been looked for.
    pub(super) framing: Framing,
    deadline: Instant,
}

/// What a stream is for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Role {
    /// A peer dialled and has yet to say what it wants.
    Inbound,
    /// This node dialled to exchange state.
    Sync { purpose: Purpose, wire: Wire },
    /// This node dialled to ping a member that does not answer datagrams.
    Ping { seq: u32, target: Name, wire: Wire },
    /// This node dialled to bring the message with this id.
    Direct(u64),
    /// This node dialled to fetch what it misses of the states of members.
    State,

    /// This node dialled to see for somebody else whether anybody listens there.
    IndirectDial { seq: u32, requester: Dest },
}

/// Why state is exchanged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Purpose {
    /// A command asked for it.
    Join(CommandId),
    /// Repairing what gossip missed.
    Periodic,
    /// Trying to reach a failed member again.
    Reconnect,
    /// Telling a member of an event that it cannot fetch.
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

    /// A peer has dialled. There has to be room.
    pub(crate) fn accept(&mut self, from: SocketAddr, cx: &mut Cx) -> StreamId {
        self.add(Role::Inbound, from, cx)
    }

    /// Dials somebody to exchange state.
    pub(crate) fn exchange(&mut self, purpose: Purpose, to: SocketAddr, wire: Wire, cx: &mut Cx) {
        let id = self.add(Role::Sync { purpose, wire }, to, cx);
        cx.counters.syncs_started += 1;
        cx.push(Output::OpenStream { id, to });
    }

    /// Dials a member to ping it, under this number.
    pub(crate) fn ping(&mut self, seq: u32, member: &Profile, cx: &mut Cx) -> StreamId {
        let (target, to) = (member.name.clone(), member.addr);
        let wire = cx.wire_to(member);
        let id = self.add(Role::Ping { seq, target, wire }, to, cx);
        cx.push(Output::OpenStream { id, to });
        id
    }

    /// Dials a member to bring it a message.
    pub(crate) fn direct(&mut self, message: u64, to: SocketAddr, cx: &mut Cx) -> StreamId {
        let id = self.add(Role::Direct(message), to, cx);
        cx.push(Output::OpenStream { id, to });
        id
    }

    /// Dials a member to fetch what this node misses of the states of all.
    pub(crate) fn fetch_state(&mut self, to: SocketAddr, cx: &mut Cx) {
        let id = self.add(Role::State, to, cx);
        cx.counters.state_fetches += 1;
        cx.push(Output::OpenStream { id, to });
    }

    /// Whether it does so already.
    pub(crate) fn fetches_state(&self) -> bool {
        self.open.values().any(|stream| stream.role == Role::State)
    }

    /// Dials a member to see whether anybody listens there: `requester` is refused.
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

    /// Dialling, asking and the answer have their time each: a large state that went out slowly
    /// leaves no less of it for the answer, which begins when all of that has arrived.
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

    /// The next one whose time is over.
    pub(crate) fn late(&self, cx: &Cx) -> Option<StreamId> {
        let &(deadline, id) = self.by_deadline.first()?;
        (deadline <= cx.now).then_some(StreamId(id))
    }

    /// Adds bytes to the message that a stream brings, and takes all that has come of it. False if there
    /// is too much in all streams together.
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

    /// The message is not complete.
    pub(super) fn hold(&mut self, id: StreamId, received: Vec<u8>, framing: Framing) {
        if let Some(stream) = self.open.get_mut(&id.0) {
            stream.received = received;
            stream.framing = framing;
        }
    }

    /// The message is, and these bytes of it are not held any more.
    pub(super) fn release(&mut self, bytes: usize) {
        self.held -= bytes;
    }

    /// Whether one is open for this.
    pub(crate) fn any(&self, purpose: Purpose) -> bool {
        self.open.values().any(
            |stream| matches!(stream.role, Role::Sync { purpose: other, .. } if other == purpose),
        )
    }

    /// How many members are dialled for others.
    pub(crate) fn indirect_dials(&self) -> usize {
        let roles = self.open.values().map(|stream| &stream.role);
        roles
            .filter(|role| matches!(role, Role::IndirectDial { .. }))
            .count()
    }

    /// Whether there are as many from others as are accepted.
    pub(crate) fn is_full(&self, cx: &Cx) -> bool {
        self.inbound >= cx.params.max_inbound_streams
    }

    /// The inbound stream that has been silent the longest, if it has been for long enough. Whoever
    /// wants something says so at once, and those who only hold places would keep everybody out.
    pub(crate) fn silent(&self, cx: &Cx) -> Option<StreamId> {
        let limit = cx.params.stream_timeout;
        let mut inbound = self.open.iter();
        let (&id, oldest) = inbound.find(|(_, stream)| stream.role == Role::Inbound)?;
        let silent = cx.now + limit >= oldest.deadline + SILENT.min(limit / 2);
        silent.then_some(StreamId(id))
    }

    /// Closes a stream whose answer is of no interest any more.
    pub(crate) fn abandon(&mut self, id: StreamId, cx: &mut Cx) {
        if self.remove(id, cx).is_some() {
            cx.push(Output::CloseStream { id, abort: true });
        }
    }

    /// Closes all of them.
    pub(crate) fn abandon_all(&mut self, cx: &mut Cx) {
        while let Some((&id, _)) = self.open.first_key_value() {
            self.abandon(StreamId(id), cx);
        }
    }
}
