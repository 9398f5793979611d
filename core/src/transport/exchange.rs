//! The life cycle of a stream: request, framing and close (wire-protocol reference, section 4).
//!
//! An exchange is one message each way. The accepting side merges the request before it replies, so
//! the reply contains any refutation.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::Transport;
use super::streams::{IDENTIFY_SEQ, Purpose, Role};
use crate::action::{StreamFailure, StreamId, StreamInput};
use crate::context::outbox::{Output, StreamContent, StreamWrite};
use crate::context::{Cx, Phase};
use crate::time::Instant;
use crate::wire::memberlist::{self, Unpacker};
use crate::wire::message::StreamMessage;
use crate::wire::native::{self, Frame};
use crate::wire::{Wire, Wires};

/// The reason why a stream failed.
type Fault = StreamFailure;

/// A stream that has ended. The part that opened it waits for the result.
pub(crate) struct Closed {
    pub(crate) role: Role,
    pub(crate) peer: SocketAddr,
    pub(crate) result: Result<(), Fault>,
}

/// What an input did to a stream.
#[must_use]
pub(crate) enum Progress<'a> {
    /// There is nothing to dispatch.
    Pending,
    /// The input holds a whole message without an envelope.
    Message(&'a [u8]),
    /// The first `len` bytes are a whole message in its envelope.
    Frame {
        bytes: Vec<u8>,
        len: usize,
        dialled: bool,
    },
    /// The stream has ended.
    Closed(Closed),
}

impl From<Option<Closed>> for Progress<'_> {
    fn from(closed: Option<Closed>) -> Self {
        closed.map_or(Self::Pending, Self::Closed)
    }
}

impl Transport {
    /// Advances a stream by one input.
    pub(crate) fn on_stream_input<'a>(
        &mut self,
        id: StreamId,
        input: StreamInput<'a>,
        cx: &mut Cx,
    ) -> Progress<'a> {
        let Some(stream) = self.streams.get(id) else {
            return Progress::Pending;
        };
        let dialled = stream.role != Role::Inbound;
        match input {
            StreamInput::Opened if dialled => {
                let role = stream.role.clone();
                self.streams.begin_phase(id, cx);
                self.request(id, role, cx).into()
            }
            StreamInput::Opened => Progress::Pending,
            StreamInput::Data(bytes) => {
                if dialled && stream.received.is_empty() {
                    self.streams.begin_phase(id, cx);
                }
                cx.counters.stream_bytes_received += bytes.len() as u64;
                self.handle_stream_bytes(id, bytes, cx)
            }
            // A peer or a load balancer has only tested whether it can connect.
            StreamInput::Finished if !dialled && stream.received.is_empty() => {
                self.close_stream(id, Ok(()), cx).into()
            }
            StreamInput::Finished => self.fail_stream(id, StreamFailure::Reset, cx).into(),
            StreamInput::Failed(failure) => self.fail_stream(id, failure, cx).into(),
        }
    }

    /// Queues the request of an outbound stream.
    pub(super) fn request(&mut self, id: StreamId, role: Role, cx: &mut Cx) -> Option<Closed> {
        let stream = self.streams.get(id);
        let key = stream.map_or(0, |it| self.envelope.key_for(it.peer));
        let (wire, content) = match role {
            Role::Inbound => return None,
            // The connection itself was the test.
            Role::IndirectDial { .. } => return self.close_stream(id, Ok(()), cx),
            Role::Sync { purpose, wire } => {
                let join = purpose.is_join();
                let brief = purpose.is_redial()
                    || purpose == Purpose::Periodic && cx.params.gossip_burst > 0;
                (
                    wire,
                    StreamContent::Sync {
                        join,
                        brief,
                        unknown: Box::default(),
                        known_events: Box::default(),
                    },
                )
            }
            Role::Ping { seq, target, wire } => (wire, StreamContent::Ping(seq, target)),
            Role::Identify { target, wire, .. } => {
                (wire, StreamContent::Ping(IDENTIFY_SEQ, target))
            }
            Role::Direct(message) => (Wire::Native, StreamContent::Direct(message)),
            Role::State => (Wire::Native, StreamContent::StateVersions),
        };
        let to = StreamWrite {
            id,
            wire,
            key,
            dialled: true,
        };
        cx.push(Output::Write(to, content));
        None
    }

    fn handle_stream_bytes<'a>(
        &mut self,
        id: StreamId,
        bytes: &'a [u8],
        cx: &mut Cx,
    ) -> Progress<'a> {
        let cap = cx.params.max_stream_message;
        let Some(stream) = self.streams.get(id) else {
            return Progress::Pending;
        };
        let dialled = stream.role != Role::Inbound;
        // A complete plaintext message is read without copying.
        if stream.received.is_empty()
            && !self.envelope.is_used()
            && let Ok(Frame::Complete { len }) = native::frame(bytes, cap)
        {
            cx.counters.dropped_trailing += u64::from(len < bytes.len());
            return Progress::Message(&bytes[..len]);
        }
        let streams = &mut self.streams;
        let Some((received, mut framing, fits)) = streams.take_received(id, bytes, cx) else {
            return Progress::Pending;
        };
        let envelope = &self.envelope;
        match envelope.frame_in(&received, &mut framing, dialled, cx) {
            Ok(Frame::Complete { len }) => {
                self.streams.release(received.len());
                cx.counters.dropped_trailing += u64::from(len < received.len());
                Progress::Frame {
                    bytes: received,
                    len,
                    dialled,
                }
            }
            Ok(Frame::Partial) => {
                self.streams.hold(id, received, framing);
                self.streams.on_received(id, bytes.len(), cx);
                if !fits {
                    return self.fail_stream(id, StreamFailure::Busy, cx).into();
                }
                Progress::Pending
            }
            Err(fault) => {
                self.streams.release(received.len());
                self.refuse_stream(id, fault, false, cx).into()
            }
        }
    }

    #[must_use]
    pub(crate) fn fail_stream(
        &mut self,
        id: StreamId,
        fault: Fault,
        cx: &mut Cx,
    ) -> Option<Closed> {
        count_fault(fault, cx);
        // The peer has refused this node's key, in a reply that this node may be unable to read.
        if fault == StreamFailure::Undecryptable
            && let Some(stream) = self.streams.get(id)
            && stream.role != Role::Inbound
        {
            self.envelope.on_key_refused(stream.peer, cx);
        }
        self.close_stream(id, Err(fault), cx)
    }

    /// Ends a stream and returns it, unless its exchange is retried in the other wire format.
    #[must_use]
    pub(crate) fn close_stream(
        &mut self,
        id: StreamId,
        result: Result<(), Fault>,
        cx: &mut Cx,
    ) -> Option<Closed> {
        let stream = self.streams.remove(id, cx)?;
        cx.push(Output::CloseStream {
            id,
            abort: result.is_err(),
        });
        let mut role = stream.role;
        let peer = stream.peer;
        if let Role::Sync { wire, .. } | Role::Identify { wire, .. } = &mut role
            && *wire == Wire::Native
            && may_redial(result, stream.opened, cx)
        {
            *wire = Wire::Memberlist;
            cx.counters.redials += 1;
            self.streams.dial(role, peer, cx);
            return None;
        }
        Some(Closed { role, peer, result })
    }
}

/// Decodes a stream message. Also returns the wire format for the response.
pub(crate) fn decode<'a>(
    bytes: &'a [u8],
    peer: SocketAddr,
    unpacker: &'a mut Unpacker,
    cx: &mut Cx,
) -> (Wire, Result<StreamMessage<'a>, Fault>) {
    let wire = cx.wire_of(bytes);
    let cap = cx.params.max_stream_message;

    let message = match wire {
        Some(Wire::Native) => native::read_stream_message(bytes).map_err(|_| Fault::Protocol),
        Some(Wire::Memberlist) => {
            cx.counters.memberlist_stream_bytes_received += bytes.len() as u64;
            let origin = cx.origin(peer);
            memberlist::read_stream_message(bytes, origin, unpacker, cap).map_err(|error| {
                count_stream_error(error, cx);
                Fault::Protocol
            })
        }
        None => Err(Fault::Protocol),
    };
    let wire = wire.unwrap_or(cx.params.wires.best(false));
    (wire, message)
}

pub(super) fn count_fault(fault: Fault, cx: &mut Cx) {
    let counter = match fault {
        StreamFailure::TimedOut => &mut cx.counters.timed_out_streams,
        StreamFailure::Incompatible => &mut cx.counters.refused_incompatible,
        StreamFailure::Busy => &mut cx.counters.refused_streams,
        StreamFailure::TooLarge => &mut cx.counters.oversized_streams,
        _ => &mut cx.counters.failed_streams,
    };
    *counter += 1;
}

fn count_stream_error(error: memberlist::StreamError, cx: &mut Cx) {
    match error {
        memberlist::StreamError::Message(error) => cx.counters.count_refused(error),
        memberlist::StreamError::Inflate(_) => cx.counters.dropped_compressed += 1,
        _ => {}
    }
}

/// Returns `true` if a native stream should be retried in memberlist's format. HashiCorp's agent
/// closes it at the first byte, without a reply. A late reset is the peer's timeout on a slow link, which
/// that larger format would only load further.
fn may_redial(result: Result<(), Fault>, opened: Instant, cx: &Cx) -> bool {
    let is_prompt = cx.now.since(opened) < cx.params.stream_timeout;
    let rejected = matches!(result, Err(Fault::Reset | Fault::Protocol));
    rejected && is_prompt && cx.params.wires == Wires::Auto && cx.phase != Phase::Stopped
}
