//! Acknowledged messages to one member.
//!
//! A message that fits in a packet is sent as a datagram and retransmitted. If that fails, or if it is
//! larger, it uses a stream, whose result is final. The receiver discards duplicates, and acknowledges
//! only what its application has room for. All of the sender's limits are per peer.

use alloc::borrow::ToOwned;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet, VecDeque};
use alloc::sync::Arc;
use core::mem;
use core::net::SocketAddr;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::action::{CommandId, Outcome, StreamFailure, StreamId};
use crate::context::Cx;
use crate::context::dest::Dest;
use crate::context::outbox::Output;
use crate::context::timers::Timer;
use crate::error::CommandError;
use crate::event::Event;
use crate::limits::{MAX_COMMANDS, MAX_MESSAGE, SizeError};
use crate::member::Name;
use crate::membership::Members;
use crate::message;
use crate::time::Instant;
use crate::transport::streams::Streams;
use crate::wire::Wire;

/// Datagrams with a message before a stream is tried.
const DATAGRAMS: u32 = 3;

/// Attempts in all. A stream is retried after a reset, which is how a peer sheds excess connections.
const MAX_TRIES: u32 = DATAGRAMS + 4;

/// Concurrent streams to one peer: well below its default `max_inbound_streams`.
const STREAMS_PER_PEER: usize = 16;

/// What a packet has at the most besides names and payload.
const PACKET_ROOM: usize = 32;

/// The same for a frame on a stream, with names, label and seal.
const FRAME_ROOM: usize = 1024;

/// Messages of the largest size, or as many bytes of others, that may be under way at once.
const LARGEST_AT_ONCE: usize = 4;

/// Of how many messages a node remembers at the least that it has had them, and at the most of twice
/// as many.
const REMEMBERED: usize = 32_768;

/// Messages to single members: those under way, and which ones came.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Direct {
    /// A message's id is this plus the number of its command.
    id_base: u64,
    sending: BTreeMap<u64, Sending>,
    peers: BTreeMap<Name, Load>,
    /// True while the application has no room for messages.
    pub(crate) paused: bool,
    /// What came of late, and what came before that.
    had: [BTreeSet<u64>; 2],
}

/// What is in flight to one peer.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Load {
    messages: usize,
    bytes: usize,
    streams: usize,
    /// The messages that wait for a stream.
    waiting: VecDeque<u64>,
}

/// A message under way.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Sending {
    command: CommandId,
    to: Name,
    /// The peer's address at the last attempt.
    addr: SocketAddr,
    payload: Arc<[u8]>,
    /// Datagrams sent and streams opened.
    tries: u32,
    /// When the next try is due.
    due: Instant,
    stream: Option<StreamId>,
}

impl Direct {
    pub(crate) const fn new(id_base: u64) -> Self {
        Self {
            id_base,
            sending: BTreeMap::new(),
            peers: BTreeMap::new(),
            paused: false,
            had: [BTreeSet::new(), BTreeSet::new()],
        }
    }

    /// Makes the ids differ from those of another run with the same seed.
    pub(crate) fn salt_ids(&mut self, salt: u64) {
        if self.sending.is_empty() {
            self.id_base = xxh3_64_with_seed(&salt.to_le_bytes(), self.id_base);
        }
    }

    pub(crate) const fn id_of(&self, command: CommandId) -> u64 {
        self.id_base.wrapping_add(command.0)
    }

    /// Refuses a message if it is too large, or if too much is in flight to its peer.
    fn check(&self, to: &Name, len: usize, limit: usize) -> Result<(), CommandError> {
        if len > limit {
            let size = SizeError::Message { size: len, limit };
            return Err(CommandError::TooLarge(size));
        }
        if let Some(load) = self.peers.get(to)
            && (load.messages >= MAX_COMMANDS || load.bytes + len > LARGEST_AT_ONCE * limit)
        {
            return Err(CommandError::Busy {
                limit: load.messages,
            });
        }
        Ok(())
    }

    fn add(&mut self, sending: Sending) -> u64 {
        let id = self.id_of(sending.command);
        let load = self.peers.entry(sending.to.clone()).or_default();
        load.messages += 1;
        load.bytes += sending.payload.len();
        self.sending.insert(id, sending);
        id
    }

    fn remove(&mut self, id: u64) -> Option<Sending> {
        let sending = self.sending.remove(&id)?;
        let load = self.peers.get_mut(&sending.to)?;
        load.messages -= 1;
        load.bytes -= sending.payload.len();
        load.streams -= usize::from(sending.stream.is_some());
        load.waiting.retain(|it| *it != id);
        if load.messages == 0 {
            self.peers.remove(&sending.to);
        }
        Some(sending)
    }

    /// For whom a message is, and what it says.
    pub(crate) fn get(&self, id: u64) -> Option<(Name, Arc<[u8]>)> {
        let sending = self.sending.get(&id)?;
        Some((sending.to.clone(), Arc::clone(&sending.payload)))
    }

    fn remember(&mut self, message: u64) {
        let [young, old] = &mut self.had;
        if young.len() >= REMEMBERED {
            *old = mem::take(young);
        }
        young.insert(message);
    }

    /// Starts sending a message to one member.
    pub(crate) fn send(
        &mut self,
        member: &str,
        payload: &[u8],
        packet_capacity: usize,
        members: &Members,
        streams: &mut Streams,
        cx: &mut Cx,
    ) -> Result<CommandId, CommandError> {
        cx.check_running()?;
        let table = members.table();
        let known = table.find(member.into()).and_then(|slot| table.get(slot));
        let Some(record) = known else {
            let name = member.to_owned();
            return Err(CommandError::UnknownMember { name });
        };
        let to = record.profile.name.clone();
        if !record.state().is_live() {
            let status = record.status();
            return Err(CommandError::MemberGone { name: to, status });
        }
        let here = to == cx.name;
        if !here && !cx.dest(&record.profile).extended {
            return Err(CommandError::NoMessages { name: to });
        }
        let frame = cx.params.max_stream_message;
        let limit = frame.saturating_sub(FRAME_ROOM).min(MAX_MESSAGE);
        self.check(&to, payload.len(), limit)?;

        let command = cx.take_command();
        cx.counters.messages_sent += 1;
        if here {
            let result = self.deliver(to, payload, cx);
            cx.counters.failed_messages += u64::from(result.is_err());
            cx.done(command, Outcome::Sent(result));
            return Ok(command);
        }
        let names = to.len() + cx.name.len();
        let fits = payload.len() + names + PACKET_ROOM <= packet_capacity;
        let id = self.add(Sending {
            command,
            to,
            addr: record.profile.addr,
            payload: payload.into(),
            tries: if fits { 0 } else { DATAGRAMS },
            due: cx.now,
            stream: None,
        });
        self.try_message(id, members, streams, cx);
        Ok(command)
    }

    /// Sends a message, perhaps again.
    fn try_message(&mut self, id: u64, members: &Members, streams: &mut Streams, cx: &mut Cx) {
        let Some(sending) = self.sending.get_mut(&id) else {
            return;
        };
        let table = members.table();
        let slot = table.find((&sending.to).into());
        let Some(record) = slot.and_then(|slot| table.get(slot)) else {
            return self.end_message(id, Err(StreamFailure::Unreachable), streams, cx);
        };
        if sending.tries < DATAGRAMS {
            // Most round trips take far less than a probe waits for.
            let patience = cx.params.probe_timeout / 4 * (1 << sending.tries);
            sending.due = cx.now + patience;
            cx.counters.messages_resent += u64::from(sending.tries > 0);
            sending.tries += 1;
            let to = cx.dest(&record.profile);
            cx.push(Output::Direct { to, id });
            cx.timers.set_earlier(Timer::Direct, sending.due);
        } else if let Some(load) = self.peers.get_mut(&sending.to) {
            (sending.due, sending.addr) = (Instant::FAR_FUTURE, record.profile.addr);
            load.waiting.push_back(id);
            self.dial(&record.profile.name, streams, cx);
        }
    }

    /// Opens streams for the messages that wait for one, up to the peer's limit.
    fn dial(&mut self, peer: &Name, streams: &mut Streams, cx: &mut Cx) {
        while let Some(load) = self.peers.get_mut(peer)
            && load.streams < STREAMS_PER_PEER
            && let Some(id) = load.waiting.pop_front()
            && let Some(sending) = self.sending.get_mut(&id)
        {
            load.streams += 1;
            sending.tries += 1;
            sending.stream = Some(streams.direct(id, sending.addr, cx));
        }
    }

    /// Ends or retries the message whose stream has closed.
    pub(crate) fn on_stream_closed(
        &mut self,
        id: u64,
        result: Result<(), StreamFailure>,
        streams: &mut Streams,
        cx: &mut Cx,
    ) {
        if let Some(sending) = self.sending.get_mut(&id)
            && let Some(load) = self.peers.get_mut(&sending.to)
        {
            if result == Err(StreamFailure::Reset) && sending.tries < MAX_TRIES {
                // The free slot stays unused until the retry, which relieves the peer.
                load.streams -= 1;
                sending.stream = None;
                sending.due = cx.now + cx.params.probe_timeout / 128 * (1 << sending.tries);
                return cx.timers.set_earlier(Timer::Direct, sending.due);
            }
            if result == Err(StreamFailure::TimedOut) {
                // Otherwise each of them would wait out a timeout of its own, in turn.
                for waiting in mem::take(&mut load.waiting) {
                    self.end_message(waiting, result, streams, cx);
                }
            }
        }
        self.end_message(id, result, streams, cx);
    }

    /// Sends again what nobody has acknowledged.
    pub(crate) fn retry_messages(&mut self, members: &Members, streams: &mut Streams, cx: &mut Cx) {
        let now = cx.now;
        let due = self.sending.iter().filter(|(_, it)| it.due <= now);
        let due: alloc::vec::Vec<u64> = due.map(|(&id, _)| id).collect();
        for id in due {
            self.try_message(id, members, streams, cx);
        }
        let next = self.sending.values().map(|it| it.due).min();
        cx.timers.set_first(Timer::Direct, next);
    }

    /// A message has arrived, or cannot.
    pub(crate) fn end_message(
        &mut self,
        id: u64,
        result: Result<(), StreamFailure>,
        streams: &mut Streams,
        cx: &mut Cx,
    ) {
        let Some(sending) = self.remove(id) else {
            return;
        };
        if let Some(stream) = sending.stream {
            // Still open if a late ack to a datagram came first.
            streams.abandon(stream, cx);
        }
        cx.counters.failed_messages += u64::from(result.is_err());
        cx.done(sending.command, Outcome::Sent(result));
        self.dial(&sending.to, streams, cx);
    }

    /// Gives up all messages, as this node stops.
    pub(crate) fn end_messages(&mut self, streams: &mut Streams, cx: &mut Cx) {
        self.peers.values_mut().for_each(|it| it.waiting.clear());
        while let Some((&id, _)) = self.sending.first_key_value() {
            self.end_message(id, Err(StreamFailure::Reset), streams, cx);
        }
    }

    /// A message came in a datagram.
    #[inline(never)]
    pub(crate) fn on_direct(
        &mut self,
        message: &message::Direct<'_>,
        members: &Members,
        cx: &mut Cx,
    ) {
        if let Ok(to) = self.take_message(message, members, cx) {
            let id = message.id;
            cx.push(Output::DirectAck { to, id });
        }
    }

    /// Delivers a message unless it is a duplicate. Returns where to send the ack.
    pub(crate) fn take_message(
        &mut self,
        message: &message::Direct<'_>,
        members: &Members,
        cx: &mut Cx,
    ) -> Result<Dest, StreamFailure> {
        if message.target != cx.name {
            cx.counters.dropped_misdirected += 1;
            return Err(StreamFailure::Declined);
        }
        let table = members.table();
        let slot = table.find(message.from);
        let Some(record) = slot.and_then(|slot| table.get(slot)) else {
            cx.counters.dropped_unknown_member += 1;
            return Err(StreamFailure::Declined);
        };
        let (from, addr) = (record.profile.name.clone(), record.profile.addr);
        let identity = xxh3_64_with_seed(from.as_bytes(), message.id);
        if self.had.iter().any(|had| had.contains(&identity)) {
            cx.counters.duplicate_messages += 1;
        } else {
            self.deliver(from, message.payload, cx)?;
            self.remember(identity);
        }
        Ok(Dest::unknown(addr, Wire::Native))
    }

    fn deliver(&self, from: Name, payload: &[u8], cx: &mut Cx) -> Result<(), StreamFailure> {
        let event = || {
            Box::new(Event::Message {
                from,
                payload: payload.into(),
            })
        };
        if self.paused || !cx.outbox.push(Output::Event(event())) {
            cx.counters.refused_messages += 1;
            return Err(StreamFailure::QueueFull);
        }
        cx.counters.messages += 1;
        Ok(())
    }
}

/// The number of the ack to a message with this id.
pub(crate) const fn direct_seq(id: u64) -> u32 {
    // The lower half is meant.
    id as u32
}
