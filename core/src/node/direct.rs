//! Messages to one member, each of them acknowledged.
//!
//! One that fits in a packet goes as a datagram, and again while no acknowledgement comes. After that
//! it goes over a stream, as a larger one does at once, and how that ends is how the message ends. The
//! receiver remembers what it has had, so that its application is told once.

use alloc::borrow::ToOwned;
use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use core::mem;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::commands::MAX_COMMANDS;
use super::cx::Cx;
use super::members::Members;
use super::timers::Timer;
use super::transport::outbox::Output;
use super::transport::streams::Streams;
use super::transport::wires::Dest;
use crate::action::{CommandId, Outcome, StreamFailure, StreamId};
use crate::error::CommandError;
use crate::event::Event;
use crate::member::Name;
use crate::message;
use crate::serf::limits::{MAX_MESSAGE, SizeError};
use crate::time::Instant;
use crate::wire::Wire;

/// Datagrams with a message before a stream is tried.
const DATAGRAMS: u32 = 3;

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
pub(super) struct Direct {
    next: u64,
    sending: BTreeMap<u64, Sending>,
    /// Bytes of their payloads.
    bytes: usize,
    /// What came of late, and what came before that.
    had: [BTreeSet<u64>; 2],
}

/// A message under way.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Sending {
    command: CommandId,
    to: Name,
    payload: Arc<[u8]>,
    /// Datagrams sent.
    tries: u32,
    /// When the next try is due.
    due: Instant,
    stream: Option<StreamId>,
}

impl Direct {
    /// `first` is the id of the first message.
    pub(super) const fn new(first: u64) -> Self {
        Self {
            next: first,
            sending: BTreeMap::new(),
            bytes: 0,
            had: [BTreeSet::new(), BTreeSet::new()],
        }
    }

    /// Whether there is room for one more.
    fn check(&self, len: usize, limit: usize) -> Result<(), CommandError> {
        if len > limit {
            let size = SizeError::Message { size: len, limit };
            return Err(CommandError::TooLarge(size));
        }
        let under_way = self.sending.len();
        if under_way >= MAX_COMMANDS || self.bytes + len > LARGEST_AT_ONCE * limit {
            return Err(CommandError::Busy { limit: under_way });
        }
        Ok(())
    }

    fn add(&mut self, sending: Sending) -> u64 {
        let id = self.next;
        self.next = id.wrapping_add(1);
        self.bytes += sending.payload.len();
        self.sending.insert(id, sending);
        id
    }

    fn remove(&mut self, id: u64, cx: &mut Cx) -> Option<Sending> {
        let sending = self.sending.remove(&id)?;
        self.bytes -= sending.payload.len();
        self.watch(cx);
        Some(sending)
    }

    fn watch(&self, cx: &mut Cx) {
        let first = self.sending.values().map(|it| it.due).min();
        cx.timers.set_first(Timer::Direct, first);
    }

    /// For whom a message is, and what it says.
    pub(super) fn get(&self, id: u64) -> Option<(Name, Arc<[u8]>)> {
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
    pub(super) fn send(
        &mut self,
        member: &str,
        payload: &[u8],
        packet_room: usize,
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
        self.check(payload.len(), limit)?;

        let command = cx.take_command();
        cx.counters.messages_sent += 1;
        if here {
            let delivered = deliver(to, payload, cx);
            let result = delivered.then_some(()).ok_or(StreamFailure::Busy);
            cx.done(command, Outcome::Sent(result));
            return Ok(command);
        }
        let names = to.len() + cx.name.len();
        let fits = payload.len() + names + PACKET_ROOM <= packet_room;
        let id = self.add(Sending {
            command,
            to,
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
        } else {
            sending.due = Instant::FAR_FUTURE;
            let stream = streams.direct(id, record.profile.addr, cx);
            sending.stream = Some(stream);
        }
        self.watch(cx);
    }

    /// Sends again what nobody has acknowledged.
    pub(super) fn retry_messages(&mut self, members: &Members, streams: &mut Streams, cx: &mut Cx) {
        let now = cx.now;
        let due = self.sending.iter().filter(|(_, it)| it.due <= now);
        let due: alloc::vec::Vec<u64> = due.map(|(&id, _)| id).collect();
        for id in due {
            self.try_message(id, members, streams, cx);
        }
    }

    /// A message has arrived, or cannot.
    pub(super) fn end_message(
        &mut self,
        id: u64,
        result: Result<(), StreamFailure>,
        streams: &mut Streams,
        cx: &mut Cx,
    ) {
        let Some(sending) = self.remove(id, cx) else {
            return;
        };
        if let Some(stream) = sending.stream {
            // Still open if a late ack to a datagram came first.
            streams.abandon(stream, cx);
        }
        cx.counters.failed_messages += u64::from(result.is_err());
        cx.done(sending.command, Outcome::Sent(result));
    }

    /// Gives up all messages, as this node stops.
    pub(super) fn end_messages(&mut self, streams: &mut Streams, cx: &mut Cx) {
        while let Some((&id, _)) = self.sending.first_key_value() {
            self.end_message(id, Err(StreamFailure::Reset), streams, cx);
        }
    }

    /// A message came in a datagram.
    #[inline(never)]
    pub(super) fn on_direct(
        &mut self,
        message: &message::Direct<'_>,
        members: &Members,
        cx: &mut Cx,
    ) {
        if let Some(to) = self.take_message(message, members, cx) {
            let id = message.id;
            cx.push(Output::DirectAck { to, id });
        }
    }

    /// Tells the application of a message, unless it was told before. Answers where the ack goes; `None`
    /// if the message is not for this node, or from nobody it knows.
    pub(super) fn take_message(
        &mut self,
        message: &message::Direct<'_>,
        members: &Members,
        cx: &mut Cx,
    ) -> Option<Dest> {
        if message.target != cx.name {
            cx.counters.dropped_misdirected += 1;
            return None;
        }
        let table = members.table();
        let slot = table.find(message.from);
        let Some(record) = slot.and_then(|slot| table.get(slot)) else {
            cx.counters.dropped_unknown_member += 1;
            return None;
        };
        let (from, addr) = (record.profile.name.clone(), record.profile.addr);
        let identity = xxh3_64_with_seed(from.as_bytes(), message.id);
        if self.had.iter().any(|had| had.contains(&identity)) {
            cx.counters.duplicate_messages += 1;
        } else if deliver(from, message.payload, cx) {
            self.remember(identity);
        } else {
            return None;
        }
        Some(Dest::stranger(addr, Wire::Native))
    }
}

/// False if the application takes no more events.
fn deliver(from: Name, payload: &[u8], cx: &mut Cx) -> bool {
    let payload = payload.into();
    let event = Event::Message { from, payload };
    let delivered = cx.outbox.push(Output::Event(Box::new(event)));
    match delivered {
        true => cx.counters.messages += 1,
        false => cx.counters.dropped_actions += 1,
    }
    delivered
}

/// The number of the ack to a message with this id.
pub(super) const fn direct_seq(id: u64) -> u32 {
    // The lower half is meant.
    id as u32
}
