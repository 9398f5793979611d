//! Opens and closes the streams that carry messages.

use alloc::collections::BTreeMap;
use core::mem;

use super::outgoing::Stage;
use super::{Direct, MAX_ATTEMPTS, fallback_delay};
use crate::action::StreamFailure;
use crate::context::Cx;
use crate::context::timers::Timer;
use crate::member::Name;
use crate::paths::Paths;
use crate::time::Instant;
use crate::transport::Transport;
use crate::transport::streams::Role;
use crate::wire::message::{self, DirectKind, StreamMessage};

/// Concurrent streams to one peer: well below its default `max_inbound_streams`.
const STREAMS_PER_PEER: usize = 16;

impl Direct {
    /// Closes the streams that are no longer needed, and gives one to each message that is due.
    pub(super) fn open_streams(&mut self, transport: &mut Transport, cx: &mut Cx) {
        self.released.retain(|released| {
            let role = transport.streams.get(released.stream).map(|it| &it.role);
            let is_open = role == Some(&Role::Direct(released.message));
            if is_open && released.deadline <= cx.now {
                transport.streams.abandon(released.stream, cx);
                return false;
            }
            is_open
        });
        if !mem::take(&mut self.needs_stream) {
            return;
        }
        let mut open = BTreeMap::<u64, usize>::new();
        let streamed = self
            .in_flight
            .iter()
            .filter(|(_, it)| it.stream().is_some());
        let ending = self.released.iter().map(|it| &it.message);
        for id in streamed.map(|(id, _)| id).chain(ending) {
            *open.entry(id >> 32).or_default() += 1;
        }
        let now = cx.now;
        let messages = self.in_flight.iter_mut();
        for (&id, outgoing) in messages.filter(|(_, it)| it.needs_stream(now)) {
            let open = open.entry(id >> 32).or_default();
            if *open < STREAMS_PER_PEER {
                *open += 1;
                outgoing.open_stream(id, transport, cx);
            } else {
                self.needs_stream = true;
            }
        }
    }

    /// Returns what a message's stream carries, now that it has connected.
    pub(crate) fn on_connected<'a>(
        &'a mut self,
        id: u64,
        own: &'a Name,
        now: Instant,
    ) -> Option<StreamMessage<'a>> {
        let outgoing = self.in_flight.get_mut(&id)?;
        // A receipt has released the stream while it connected.
        outgoing.stream()?;
        outgoing.link_due = Instant::FAR_FUTURE;
        let message = message::Direct::new(id, &outgoing.to, own, &outgoing.payload);
        Some(match outgoing.kind_at(now) {
            DirectKind::Message => StreamMessage::Direct(message),
            kind => StreamMessage::Call(message, kind),
        })
    }

    /// Handles the end of a message's stream.
    pub(crate) fn on_stream_closed(
        &mut self,
        id: u64,
        result: Result<(), StreamFailure>,
        paths: &Paths,
        transport: &mut Transport,
        cx: &mut Cx,
    ) {
        let may_have_detour = paths.has_detours() && result.is_err_and(StreamFailure::is_rejection);
        if !may_have_detour || !self.retry_on_link(id, cx) {
            self.on_result(id, result, cx);
        }
        self.open_streams(transport, cx);
    }

    /// Gives the link another turn after a stream was rejected, which a firewall may do while a detour works.
    /// Returns `false` if the failure is final.
    fn retry_on_link(&mut self, id: u64, cx: &mut Cx) -> bool {
        let Some(outgoing) = self.in_flight.get_mut(&id) else {
            return false;
        };
        if !outgoing.fits_link || outgoing.stream().is_none() || outgoing.attempts >= MAX_ATTEMPTS {
            return false;
        }
        let due = cx.now + fallback_delay(cx) * 2;
        outgoing.stage = Stage::Retrying { due };
        outgoing.link_due = cx.now;
        cx.timers.set_earlier(Timer::Direct, cx.now);
        true
    }
}
