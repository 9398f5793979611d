//! Delivers the messages of peers, each at most once, and acknowledges them on the way that they came.

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::mem;
use core::net::SocketAddr;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Direct;
use crate::action::StreamFailure;
use crate::broadcast::Broadcast;
use crate::context::Cx;
use crate::context::dest::Dest;
use crate::context::outbox::{Output, StreamContent, StreamWrite};
use crate::context::peer::Peer;
use crate::event::{Event, MessageIntake, Request};
use crate::member::Name;
use crate::membership::Members;
use crate::transport::Transport;
use crate::transport::exchange::Closed;
use crate::transport::kept::{KEPT, may_keep};
use crate::wire::Wire;
use crate::wire::message::{self, DirectKind, Payload};

/// Received messages per generation of the duplicate filter.
const REMEMBERED: usize = 32_768;

impl Direct {
    /// Delivers a message unless it is a duplicate. Returns `Ok` if it must be acknowledged.
    pub(super) fn receive(
        &mut self,
        message: &message::Direct<'_>,
        kind: DirectKind,
        members: &Members,
        cx: &mut Cx,
    ) -> Result<(), StreamFailure> {
        if message.target != cx.name {
            cx.counters.dropped_misdirected += 1;
            return Err(StreamFailure::Declined);
        }
        let Some(sender) = members.named(message.from) else {
            cx.counters.dropped_unknown_member += 1;
            return Err(StreamFailure::Declined);
        };
        let id = message.id;
        let from = sender.profile.name.clone();
        let hash = fingerprint(&from, id);
        if self.has_accepted(&from, id) {
            cx.counters.duplicate_messages += 1;
            return Ok(());
        }
        let payload = Arc::from(message.payload);
        let event = match kind {
            DirectKind::Message => Event::Message { from, payload },
            DirectKind::Request { .. } if self.is_departing => {
                return Err(StreamFailure::MemberGone);
            }
            DirectKind::Request { timeout } => Event::Request(Request {
                from,
                payload,
                timeout,
                deadline: cx.now + timeout,
                id,
            }),
            // A reply ends its request, so it is idempotent and is never queued.
            DirectKind::Reply { request, handled } => {
                let result = handled.then_some(payload).ok_or(StreamFailure::NoHandler);
                if self.in_flight.get(&request).is_some_and(|it| it.to == from) {
                    self.end(request, result, cx);
                }
                return Ok(());
            }
        };
        let is_held = kind == DirectKind::Message && self.message_intake != MessageIntake::Open;
        if self.paused || is_held || !cx.outbox.push(Output::Event(Box::new(event))) {
            cx.counters.refused_messages += 1;
            return Err(StreamFailure::QueueFull);
        }
        cx.counters.messages += 1;
        let [current, previous] = &mut self.received;
        if current.len() >= REMEMBERED {
            *previous = mem::take(current);
        }
        current.insert(hash);
        Ok(())
    }

    /// Handles a message in a datagram, as older releases send small ones.
    pub(crate) fn on_datagram(
        &mut self,
        message: &message::Direct<'_>,
        members: &Members,
        cx: &mut Cx,
    ) {
        let result = self.receive(message, DirectKind::Message, members, cx);
        if let (Ok(()), Some(sender)) = (result, members.named(message.from)) {
            let to = Dest::unknown(sender.profile.addr, Wire::Native);
            let id = message.id;
            cx.push(Output::DirectAck { to, id });
        }
    }

    /// Handles a message from a link, and returns true if it is accepted. A sender that gets neither a receipt nor a
    /// refusal tries a stream.
    ///
    /// `ack_to` is where the hop's ack goes, if the receipt may travel with it.
    pub(crate) fn on_linked_message(
        &mut self,
        message: &message::Direct<'_>,
        kind: DirectKind,
        ack_to: Option<SocketAddr>,
        members: &Members,
        links: &mut Broadcast,
        cx: &mut Cx,
    ) -> bool {
        if let Err(failure) = self.receive(message, kind, members, cx) {
            if let Some(why) = self.refusal_for(kind, failure)
                && let Some(sender) = members.named(message.from)
            {
                self.refuse(&sender.profile, message.id, why, links, cx);
            }
            return false;
        }
        if let Some(to) = ack_to {
            links.acks.push_receipt(to, message.id);
        } else if let Some(sender) = members.named(message.from).filter(|it| it.profile.tree) {
            let peer = Peer::member(&sender.profile, cx);
            let receipt = Payload::Receipt(message.id);
            links.send(&peer, &receipt, cx);
        }
        true
    }

    /// Handles a message from a stream, which is kept for the next one if possible.
    pub(crate) fn on_streamed_message(
        &mut self,
        stream: StreamWrite,
        message: &message::Direct<'_>,
        kind: DirectKind,
        members: &Members,
        transport: &mut Transport,
        cx: &mut Cx,
    ) -> Option<Closed> {
        if let Err(fault) = self.receive(message, kind, members, cx) {
            return transport.refuse_stream_in(stream.wire, stream.id, fault, false, cx);
        }
        // The ack carries the lower half of the message's id.
        let ack = |payload: &[u8]| StreamContent::Ack(message.id as u32, payload.to_vec());
        if may_keep(cx) {
            cx.push(Output::Write(stream, ack(KEPT)));
            transport.keep_stream(stream.id, cx)
        } else {
            cx.push(Output::Write(stream, ack(&[])));
            transport.close_stream(stream.id, Ok(()), cx)
        }
    }

    /// Returns `true` if this run has recently accepted a peer's message or request.
    pub(super) fn has_accepted(&self, from: &Name, id: u64) -> bool {
        let hash = fingerprint(from, id);
        self.received.iter().any(|it| it.contains(&hash))
    }
}

fn fingerprint(from: &Name, id: u64) -> u64 {
    xxh3_64_with_seed(from.as_bytes(), id)
}
