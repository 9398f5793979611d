//! What is said on streams: full state exchange, pings and user messages (wire-protocol reference,
//! section 4).
//!
//! An exchange is one message each way. The side that was dialled merges what it got *before* it
//! answers, so its answer already holds what it learnt, such as its own refutation.

use alloc::boxed::Box;
use core::net::SocketAddr;

use super::outbox::Output;
use super::streams::{Purpose, Role};
use crate::action::{StreamFailure, StreamId, StreamInput};
use crate::event::Event;
use crate::journal::Input;
use crate::message::{SerfMessage, StreamMessage};
use crate::node::Node;
use crate::node::admission::NOT_ADMITTED;
use crate::node::cx::Phase;
use crate::secret;
use crate::time::Instant;
use crate::wire::memberlist::{self, Unpacker};
use crate::wire::native::{self, Frame};
use crate::wire::{Wire, Wires};

/// Why a stream did not end well.
type Fault = StreamFailure;

impl Node {
    /// Takes in a connection that a peer made. `None` means that it is refused: close it. Where there
    /// are as many as accepted, one makes room that has not said for a second what it wants.
    ///
    /// Otherwise report what happens on it under the id, until [`CloseStream`] is polled for it.
    ///
    /// [`CloseStream`]: crate::Action::CloseStream
    pub fn accept_stream(&mut self, from: SocketAddr, now: Instant) -> Option<StreamId> {
        self.tape.input(Some(now), || Input::Accept { from });
        self.cx.advance(now);
        if self.cx.phase == Phase::Stopped {
            return None;
        }
        if self.transport.streams.is_full(&self.cx) {
            match self.transport.streams.silent(&self.cx) {
                Some(silent) => self.fail_stream(silent, StreamFailure::TimedOut),
                None => {
                    self.cx.counters.refused_streams += 1;
                    return None;
                }
            }
        }
        Some(self.transport.streams.accept(from, &mut self.cx))
    }

    /// Takes in what happened on a stream. Inputs for a stream that is closed are ignored. Never
    /// fires a timer.
    pub fn handle_stream(&mut self, id: StreamId, input: StreamInput<'_>, now: Instant) {
        self.tape.input(Some(now), || Input::stream(id, input));
        self.cx.advance(now);
        let Some(stream) = self.transport.streams.get(id) else {
            return;
        };
        let dialled = stream.role != Role::Inbound;
        match input {
            StreamInput::Opened if dialled => {
                let role = stream.role.clone();
                self.transport.streams.begin_phase(id, false, &mut self.cx);
                self.ask(id, role);
            }
            StreamInput::Opened => {}
            StreamInput::Data(bytes) => {
                if dialled && stream.received.is_empty() {
                    self.transport.streams.begin_phase(id, true, &mut self.cx);
                }
                self.cx.counters.stream_bytes_received += bytes.len() as u64;
                self.handle_stream_bytes(id, bytes);
            }
            StreamInput::Finished => self.fail_stream(id, StreamFailure::Reset),
            StreamInput::Failed(failure) => self.fail_stream(id, failure),
        }
    }

    /// Says what this node has dialled for.
    fn ask(&mut self, id: StreamId, role: Role) {
        let stream = self.transport.streams.get(id);
        let key = stream.map_or(0, |it| self.transport.envelope.key_for(it.peer));
        match role {
            Role::Inbound => {}
            Role::State => self.cx.push(Output::WriteStateVersions { id, key }),
            Role::Batch => self.cx.push(Output::WriteBatchRequest { id, key }),
            // Somebody listens: that was all.
            Role::Knock { .. } => self.close_stream(id, Ok(())),
            Role::Sync { purpose, wire } => self.cx.push(Output::WriteSync {
                id,
                join: purpose.is_join(),
                dialled: true,
                wire,
                key,
                strangers: Box::default(),
            }),
            Role::Fetch { event } => self.cx.push(Output::WriteEventRequest { id, event, key }),
            Role::Ping { seq, target, wire } => self.cx.push(Output::WritePing {
                id,
                seq,
                target,
                wire,
                key,
            }),
            Role::Direct(message) => self.cx.push(Output::WriteDirect { id, message, key }),
        }
    }

    fn handle_stream_bytes(&mut self, id: StreamId, bytes: &[u8]) {
        let cap = self.cx.params.max_stream_message;
        let Some(stream) = self.transport.streams.get(id) else {
            return;
        };
        let dialled = stream.role != Role::Inbound;
        // A message that came in one piece and in clear is read where it lies.
        if stream.received.is_empty()
            && !self.transport.envelope.is_used()
            && let Ok(Frame::Complete { len }) = native::frame(bytes, cap)
        {
            self.cx.counters.dropped_trailing += u64::from(len < bytes.len());
            return self.handle_stream_message(id, &bytes[..len], false);
        }
        let streams = &mut self.transport.streams;
        let Some((mut received, mut framing, fits)) = streams.take_received(id, bytes, &self.cx)
        else {
            return;
        };
        let envelope = &self.transport.envelope;
        match envelope.frame_in(&received, &mut framing, dialled, &self.cx) {
            Ok(Frame::Complete { len }) => {
                self.transport.streams.release(received.len());
                self.cx.counters.dropped_trailing += u64::from(len < received.len());
                self.handle_frame(id, &mut received[..len], dialled);
                if self.transport.envelope.keys().is_some() {
                    secret::truncate(&mut received, 0);
                }
            }
            Ok(Frame::Partial) => {
                self.transport.streams.hold(id, received, framing);
                if !fits {
                    self.fail_stream(id, StreamFailure::Busy);
                }
            }
            Err(fault) => {
                self.transport.streams.release(received.len());
                self.refuse_stream(id, fault, false);
            }
        }
    }

    fn handle_frame(&mut self, id: StreamId, frame: &mut [u8], dialled: bool) {
        let envelope = &mut self.transport.envelope;
        match envelope.unwrap_frame(frame, dialled, &mut self.cx) {
            Ok((message, exposed)) => {
                self.handle_stream_message(id, message, exposed);
                self.transport.envelope.expose(false);
            }
            // Under this node's own key: that the peer cannot read it either tells it what is wrong.
            Err(fault) => self.refuse_stream(id, fault, true),
        }
    }

    /// `exposed` is true if the message came in clear although everything should be encrypted.
    fn handle_stream_message(&mut self, id: StreamId, bytes: &[u8], exposed: bool) {
        let Some(stream) = self.transport.streams.get(id) else {
            return;
        };
        let (role, peer) = (stream.role.clone(), stream.peer);
        let wire = self.cx.wire_of(bytes);
        let cap = self.cx.params.max_stream_message;
        let mut unpacker = Unpacker::new();
        let message = match wire {
            Some(Wire::Native) => native::read_stream_message(bytes).map_err(|_| Fault::Protocol),
            Some(Wire::Memberlist) => {
                self.cx.counters.memberlist_stream_bytes_received += bytes.len() as u64;
                let origin = self.cx.origin(peer);
                memberlist::read_stream_message(bytes, origin, &mut unpacker, cap).map_err(
                    |error| {
                        self.count_stream_error(error);
                        Fault::Protocol
                    },
                )
            }
            None => Err(Fault::Protocol),
        };
        let wire = wire.unwrap_or(self.cx.params.wires.best(false));
        if exposed && !matches!(message, Ok(StreamMessage::Refusal(_))) {
            // An agent of the reference system names the cause by itself, if it cannot read the answer.
            let sealed = wire == Wire::Memberlist;
            return self.refuse_stream(id, StreamFailure::Undecryptable, sealed);
        }
        let ended = match (&role, message) {
            (_, Err(fault)) => Err(fault),
            (Role::Inbound, Ok(StreamMessage::Ping(ping))) if ping.target == self.cx.name => {
                let seq = ping.seq;
                let key = self.transport.envelope.key_in_hand;
                self.cx.push(Output::WriteAck { id, seq, wire, key });
                Ok(())
            }
            (Role::Inbound, Ok(StreamMessage::Serf(SerfMessage::EventRequest(event)))) => {
                self.on_event_request(id, event);
                Ok(())
            }
            (Role::Fetch { .. }, Ok(StreamMessage::Serf(SerfMessage::UserEvent(event)))) => {
                self.on_user_event(&event);
                Ok(())
            }
            (Role::Inbound, Ok(StreamMessage::Serf(message))) => {
                self.on_serf_message(wire, &message);
                Ok(())
            }
            (Role::Inbound, Ok(StreamMessage::Direct(message))) => {
                match self.take_message(&message) {
                    Some(_) => {
                        let key = self.transport.envelope.key_in_hand;
                        let seq = direct_seq(message.id);
                        self.cx.push(Output::WriteAck { id, seq, wire, key });
                        Ok(())
                    }
                    None => Err(StreamFailure::Declined),
                }
            }
            (Role::Direct(id), Ok(StreamMessage::Ack(ack))) if ack.seq == direct_seq(*id) => Ok(()),
            (Role::Inbound, Ok(StreamMessage::Sync(sync))) => {
                self.merge(&sync, peer, wire, false).map(|()| {
                    self.cx.counters.syncs_answered += 1;
                    let strangers = self.strangers(&sync, peer, wire);
                    self.cx.push(Output::WriteSync {
                        id,
                        join: sync.join,
                        dialled: false,
                        wire,
                        key: self.transport.envelope.key_in_hand,
                        strangers,
                    });
                })
            }
            (Role::Sync { .. }, Ok(StreamMessage::Sync(sync))) => {
                self.merge(&sync, peer, wire, true)
            }
            (Role::Ping { seq, .. }, Ok(StreamMessage::Ack(ack))) if ack.seq == *seq => Ok(()),
            (Role::Inbound, Ok(StreamMessage::BatchRequest(heard))) => {
                let key = self.transport.envelope.key_in_hand;
                let packet = self.pack_batch(heard);
                packet.map(|packet| self.cx.push(Output::WriteBatch { id, packet, key }))
            }
            (Role::Batch, Ok(StreamMessage::Batch(batch))) => self.on_batch(batch),
            (Role::Inbound, Ok(StreamMessage::StateVersions(versions))) => {
                let missing = self.missing_states(versions);
                let key = self.transport.envelope.key_in_hand;
                self.cx.push(Output::WriteStates { id, missing, key });
                Ok(())
            }
            (Role::State, Ok(StreamMessage::State(states))) => {
                self.on_fetched_states(states);
                Ok(())
            }
            (_, Ok(StreamMessage::Refusal(reason))) if role != Role::Inbound => {
                let reason = shortened(reason);
                let fault = fault_behind(reason);
                let reason = reason.into();
                self.cx.event(Event::Declined { peer, reason });
                return self.fail_stream(id, fault);
            }
            (_, Ok(_)) => Err(StreamFailure::Protocol),
        };
        match ended {
            Ok(()) => self.close_stream(id, Ok(())),
            Err(fault) => self.refuse_stream_in(wire, id, fault, false),
        }
    }

    fn count_stream_error(&mut self, error: memberlist::StreamError) {
        match error {
            memberlist::StreamError::Message(error) => self.cx.counters.count_refused(error),
            memberlist::StreamError::Inflate(_) => self.cx.counters.dropped_compressed += 1,
            _ => {}
        }
    }

    /// Refuses what may be of either wire, in a way that everybody understands.
    fn refuse_stream(&mut self, id: StreamId, fault: Fault, sealed: bool) {
        self.refuse_stream_in(self.cx.params.wires.best(false), id, fault, sealed);
    }

    /// Ends a stream that brought what it should not. A peer that dialled is told why, if there is
    /// something that its operator can do about it.
    fn refuse_stream_in(&mut self, wire: Wire, id: StreamId, fault: Fault, sealed: bool) {
        let stream = self.transport.streams.get(id);
        let (inbound, peer) = match stream {
            Some(stream) => (stream.role == Role::Inbound, stream.peer),
            None => return,
        };
        if fault == StreamFailure::Undecryptable {
            self.transport.envelope.not_decrypted(peer, &mut self.cx);
        }
        let reason = match fault {
            StreamFailure::Undecryptable => Some("cannot decrypt: no key in common"),
            StreamFailure::Incompatible => Some("incompatible protocol versions"),
            StreamFailure::Declined => Some("the message is for or from nobody known here"),
            _ => None,
        };
        match reason.filter(|_| inbound) {
            Some(reason) => {
                self.count_fault(fault);
                self.cx.push(Output::WriteRefusal {
                    id,
                    reason,
                    wire,
                    sealed,
                });
                self.close_stream(id, Ok(()));
            }
            None => self.fail_stream(id, fault),
        }
    }

    fn fail_stream(&mut self, id: StreamId, fault: Fault) {
        self.count_fault(fault);
        self.close_stream(id, Err(fault));
    }

    fn count_fault(&mut self, fault: Fault) {
        let counter = match fault {
            StreamFailure::TimedOut => &mut self.cx.counters.timed_out_streams,
            StreamFailure::Incompatible => &mut self.cx.counters.refused_incompatible,
            StreamFailure::Busy => &mut self.cx.counters.refused_streams,
            StreamFailure::TooLarge => &mut self.cx.counters.oversized_streams,
            _ => &mut self.cx.counters.failed_streams,
        };
        *counter += 1;
    }

    /// Ends a stream and tells whoever waits for it.
    fn close_stream(&mut self, id: StreamId, result: Result<(), Fault>) {
        let Some(stream) = self.transport.streams.remove(id, &mut self.cx) else {
            return;
        };
        self.cx.push(Output::CloseStream {
            id,
            abort: result.is_err(),
        });
        match stream.role {
            Role::Sync {
                purpose,
                wire: Wire::Native,
            } if self.may_redial(result) => {
                self.cx.counters.redials += 1;
                self.exchange(purpose, (stream.peer, Wire::Memberlist));
            }
            Role::Sync {
                purpose: Purpose::Join(command),
                wire,
            } => self.on_seed_done(command, stream.peer, result.map(|()| wire)),
            Role::Direct(message) => self.end_message(message, result),
            Role::Ping { seq, .. } => {
                self.detector.on_stream_ping_done(seq, result.is_ok());
                if result == Err(Fault::Refused) {
                    let Self { cx, members, .. } = self;
                    self.detector.ask_who_is_refused(seq, members, cx);
                }
            }
            Role::Knock { seq, requester } => {
                if result == Err(Fault::Refused) {
                    let to = requester;
                    self.cx.push(Output::Refused { seq, to });
                }
            }
            Role::Fetch { event } => self.on_fetch_ended(event),
            Role::Sync {
                purpose: Purpose::LargeEvent,
                ..
            } => {}
            Role::Sync { .. } if result.is_ok() => self.repair.exchanged(&self.cx),
            Role::State if result.is_err() => self.on_states_not_fetched(),
            Role::Inbound | Role::Sync { .. } | Role::State | Role::Batch => {}
        }
    }

    /// True if a peer was dialled in the native wire and may not understand that. An agent of the
    /// reference system closes such a stream without a word, at its first byte.
    fn may_redial(&self, result: Result<(), Fault>) -> bool {
        let misunderstood = matches!(result, Err(Fault::Reset | Fault::Protocol));
        misunderstood && self.cx.params.wires == Wires::Auto && self.cx.phase != Phase::Stopped
    }

    pub(in crate::node) fn expire_streams(&mut self) {
        while let Some(late) = self.transport.streams.late(&self.cx) {
            self.fail_stream(late, StreamFailure::TimedOut);
        }
    }
}

/// The number of the ack to a message with this id.
const fn direct_seq(id: u64) -> u32 {
    // The lower half is meant.
    id as u32
}

/// What a peer means that refuses in these words. Those about keys are in the refusals of every release of
/// ours and of the reference system.
fn fault_behind(reason: &str) -> Fault {
    let speaks_of = |word| reason.contains(word);
    if reason.starts_with(NOT_ADMITTED) {
        StreamFailure::NotAdmitted
    } else if ["encrypt", "decrypt", "Encrypt"].into_iter().any(speaks_of) {
        StreamFailure::Undecryptable
    } else {
        StreamFailure::Declined
    }
}

/// A peer's words, of which people need no more than this.
fn shortened(text: &str) -> &str {
    const MAX: usize = 200;
    let end = text.char_indices().map(|(at, c)| at + c.len_utf8());
    let end = end.take_while(|&end| end <= MAX).last();
    &text[..end.unwrap_or(0)]
}
