//! Delivers the messages of peers, each at most once.

use alloc::boxed::Box;
use alloc::sync::Arc;
use core::mem;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Direct;
use crate::action::StreamFailure;
use crate::context::Cx;
use crate::context::outbox::Output;
use crate::event::{Event, MessageIntake, Request};
use crate::member::Name;
use crate::membership::Members;
use crate::wire::message::{self, DirectKind};

/// Received messages per generation of the duplicate filter.
const REMEMBERED: usize = 32_768;

impl Direct {
    /// Delivers a message unless it is a duplicate. Returns `Ok` if it must be acknowledged.
    pub(crate) fn receive(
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

    /// Returns `true` if this run has recently accepted a peer's message or request.
    pub(super) fn has_accepted(&self, from: &Name, id: u64) -> bool {
        let hash = fingerprint(from, id);
        self.received.iter().any(|it| it.contains(&hash))
    }
}

fn fingerprint(from: &Name, id: u64) -> u64 {
    xxh3_64_with_seed(from.as_bytes(), id)
}
