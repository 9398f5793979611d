//! Turning decisions into actions and bytes.

use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use zeroize::Zeroizing;

use super::outbox::Output;
use super::packet::Fill;
use crate::action::{Action, StreamId};
use crate::member::{Name, VersionRange};
use crate::message::{Ack, Direct, EventOffer, IndirectPing, Message, Nack, Ping, StreamMessage};
use crate::message::{RawName, Relay, SerfMessage, SyncState};
use crate::node::Node;
use crate::node::cx::Phase;
use crate::node::dissemination::accusation;
use crate::node::serf::relayed;
use crate::serf::limits::RESPONSE_PACKET;
use crate::swim::record::{Record, State};
use crate::time::Instant;
use crate::wire::memberlist::Compressor;
use crate::wire::{Wire, memberlist, native};

/// What a state exchange has besides its entries and the state, at the most: headers, seal, label.
const FRAME_ROOM: usize = 512;

impl Node {
    /// The next thing to do. Bytes that go with it are appended to `buf`, which is never cleared
    /// here: a caller may collect several datagrams in one buffer.
    ///
    /// Call it after every input or batch of inputs, until it answers [`Action::Wait`].
    // A simulator asks this several times for each input, mostly to hear that it has to wait.
    #[inline(always)]
    pub fn poll_action(&mut self, buf: &mut Vec<u8>) -> Action {
        if !self.tape.is_recording() {
            return match self.cx.outbox.is_empty() {
                true => self.wait(),
                false => self.next_action(buf),
            };
        }
        let start = buf.len();
        let action = self.next_action(buf);
        self.tape.action(&action, &buf[start..]);
        action
    }

    #[inline(never)]
    fn next_action(&mut self, buf: &mut Vec<u8>) -> Action {
        loop {
            // Pings and acks are most of it, and go by themselves: other actions are as large as the
            // largest of them.
            let sent = match self.cx.outbox.pop() {
                Some(Output::Ping {
                    seq,
                    target,
                    to,
                    suspected,
                }) => self.write_ping(seq, &target, to, suspected, buf),
                Some(Output::Ack {
                    seq,
                    to,
                    told,
                    digest,
                    forwarded,
                }) => {
                    let digest = if digest { self.digest() } else { None };
                    self.write_ack(seq, to, told.as_ref(), digest, forwarded, buf)
                }
                Some(other) => match self.render(other, buf) {
                    Some(action) => return action,
                    None => continue,
                },
                None => return self.wait(),
            };
            if let Some(to) = sent {
                return Action::SendDatagram { to };
            }
        }
    }

    #[inline(always)]
    fn wait(&mut self) -> Action {
        self.cx.outbox.rest();
        if self.cx.phase == Phase::Stopped {
            return Action::Wait(None);
        }
        // What an input made overdue waits for the tick, as inputs fire no timers.
        let deadline = self
            .cx
            .timers
            .first()
            .max(self.cx.now + Duration::from_nanos(1));
        Action::Wait((deadline != Instant::FAR_FUTURE).then_some(deadline))
    }

    /// `None` if there turned out to be nothing to say.
    fn render(&mut self, output: Output, buf: &mut Vec<u8>) -> Option<Action> {
        let name = self.cx.name.clone();
        let (source, source_name) = (self.cx.addr, RawName::from(&name));
        match output {
            Output::IndirectPing {
                seq,
                target,
                helper,
                nack,
                dial,
            } => {
                let (target, target_addr) = *target;
                let target = (&target).into();
                let ping = IndirectPing {
                    seq,
                    target,
                    target_addr,
                    nack,
                    source,
                    source_name,
                };
                let message = match dial {
                    true => Message::IndirectDial(ping),
                    false => Message::IndirectPing(ping),
                };
                sent(self.packet(helper, buf, message))
            }
            Output::Nack { seq, to } => sent(self.packet(to, buf, Message::Nack(Nack { seq }))),
            Output::Refused { seq, to } => {
                sent(self.packet(to, buf, Message::Refused(Nack { seq })))
            }
            Output::Correction { to, subjects } => sent(self.write_corrections(to, &subjects, buf)),
            Output::Gossip {
                to,
                offer,
                accused,
                counts,
            } => {
                let fill = if counts { Fill::Told } else { Fill::Untold };
                let by = accused.and_then(|slot| self.news.told_by(slot));
                let by = by.and_then(|by| self.members.name_of(by).cloned());
                let by = by.as_ref().unwrap_or(&name);
                let accused = accused.and_then(|slot| self.members.table().get(slot).cloned());
                let accusation = accused.as_ref().and_then(|it| accusation(it, || by));
                let offer = offer.then_some(Message::BatchOffer(source_name));
                sent(self.filled_packet(to, buf, None, accusation, &[offer], fill))
            }
            Output::Question { to, query } => {
                let message = Message::Serf(query.message());
                sent(self.lone_packet(to, buf, message, query.is_about_keys()))
            }
            Output::Response { to, response } => {
                let sealed = response.sealed;
                let response = response.message(source_name);
                let message = Message::Serf(SerfMessage::QueryResponse(response));
                sent(self.lone_packet(to, buf, message, sealed))
            }
            Output::Relay { via, relayed } => {
                let (reply_to, response) = *relayed;
                let sealed = response.sealed;
                let response = SerfMessage::QueryResponse(response.message(source_name));
                let mut encoded = Zeroizing::new(Vec::with_capacity(RESPONSE_PACKET));
                match via.wire {
                    Wire::Native => {
                        native::append_message(&mut encoded, &Message::Serf(response));
                    }
                    Wire::Memberlist => {
                        memberlist::append_serf_message(&mut encoded, &response);
                    }
                }
                let relay = Relay {
                    dest: reply_to.addr,
                    dest_name: reply_to.name.as_ref().map_or("".into(), RawName::from),
                    message: &encoded,
                };
                let message = Message::Serf(SerfMessage::Relay(relay));
                sent(self.lone_packet(via, buf, message, sealed))
            }
            Output::Forward {
                to,
                wire,
                message,
                sealed,
            } => {
                let response = relayed(wire, &message)?;
                let message = Message::Serf(SerfMessage::QueryResponse(response));
                sent(self.lone_packet(to, buf, message, sealed))
            }
            Output::Answer { query, answer } => Some(Action::Answer {
                query,
                answer: *answer,
            }),
            Output::QueryEnded { query, summary } => Some(Action::QueryEnded { query, summary }),
            Output::OfferEvent { to, event } => {
                let offer = EventOffer {
                    event,
                    from: source_name,
                };
                let message = Message::Serf(SerfMessage::EventOffer(offer));
                sent(self.packet(to, buf, message))
            }
            Output::OpenStream { id, to } => Some(Action::OpenStream { id, to }),
            Output::WritePing {
                id,
                seq,
                target,
                wire,
                key,
            } => {
                let ping = Ping {
                    seq,
                    target: (&target).into(),
                    source,
                    source_name,
                };
                Some(self.write_message(id, wire, buf, &StreamMessage::Ping(ping), key, true))
            }
            Output::WriteAck { id, seq, wire, key } => {
                let ack = StreamMessage::Ack(Ack { seq, payload: &[] });
                Some(self.write_message(id, wire, buf, &ack, key, false))
            }
            Output::Direct { to, id } => {
                let (target, payload) = self.direct.get(id)?;
                let message = direct(id, &target, &name, &payload);
                sent(self.lone_packet(to, buf, Message::Direct(message), false))
            }
            Output::DirectAck { to, id } => {
                sent(self.lone_packet(to, buf, Message::DirectAck(id), false))
            }
            Output::WriteDirect { id, message, key } => {
                let (target, payload) = self.direct.get(message)?;
                let message = StreamMessage::Direct(direct(message, &target, &name, &payload));
                Some(self.write_message(id, Wire::Native, buf, &message, key, true))
            }
            Output::WriteEventRequest { id, event, key } => {
                let request = StreamMessage::Serf(SerfMessage::EventRequest(event));
                Some(self.write_message(id, Wire::Native, buf, &request, key, true))
            }
            Output::WriteEvent { id, event, key } => {
                let event = StreamMessage::Serf(SerfMessage::UserEvent(event.message()));
                Some(self.write_message(id, Wire::Native, buf, &event, key, false))
            }
            Output::WriteRefusal {
                id,
                reason,
                wire,
                sealed,
            } => {
                let (start, refusal) = (buf.len(), StreamMessage::Refusal(reason));
                match wire {
                    Wire::Native => native::write_stream_message(buf, &refusal),
                    Wire::Memberlist => memberlist::write_stream_message(buf, &refusal, None),
                };
                if sealed {
                    self.transport.envelope.seal_frame(buf, start, 0);
                }
                self.cx.counters.stream_bytes_sent += (buf.len() - start) as u64;
                Some(Action::WriteStream { id })
            }
            Output::WriteSync {
                id,
                join,
                dialled,
                wire,
                key,
                strangers,
            } => {
                if let Some(refusal) = self.refusal(&strangers) {
                    let refusal = StreamMessage::Refusal(&refusal);
                    return Some(self.write_message(id, wire, buf, &refusal, key, dialled));
                }
                let start = buf.len();
                match wire {
                    Wire::Native => self.write_sync(buf, join),
                    Wire::Memberlist => self.write_memberlist_sync(buf, join),
                }
                Some(self.write_stream(id, wire, buf, start, key, dialled))
            }
            Output::WriteStateVersions { id, key } => {
                let versions = self.write_state_versions();
                let message = StreamMessage::StateVersions(&versions);
                Some(self.write_message(id, Wire::Native, buf, &message, key, true))
            }
            Output::WriteStates { id, missing, key } => {
                let states = self.write_states(&missing);
                let message = StreamMessage::State(&states);
                Some(self.write_message(id, Wire::Native, buf, &message, key, false))
            }
            Output::WriteBatchRequest { id, key } => {
                let heard = self.news.heard(&self.cx);
                let message = StreamMessage::BatchRequest(&heard);
                Some(self.write_message(id, Wire::Native, buf, &message, key, true))
            }
            Output::WriteBatch { id, packet, key } => {
                let message = StreamMessage::Batch(&packet);
                Some(self.write_message(id, Wire::Native, buf, &message, key, false))
            }
            Output::CloseStream { id, abort } => Some(Action::CloseStream { id, abort }),
            // Written before.
            Output::Ping { .. } | Output::Ack { .. } => None,
            Output::Event(event) => Some(Action::Event(*event)),
            Output::Done { id, outcome } => Some(Action::Done {
                id,
                outcome: *outcome,
            }),
        }
    }

    fn write_sync(&mut self, buf: &mut Vec<u8>, join: bool) {
        let mut versions = VersionRange::EMPTY;
        self.members.table().census().survey(&mut versions);
        let state = self.write_state();
        let budget = self
            .cx
            .params
            .max_stream_message
            .saturating_sub(state.len() + FRAME_ROOM);
        // About what members take with short names and few tags; it saves growing step by step.
        buf.reserve((self.members.table().len() * 64).min(budget));
        let mut writer = native::SyncWriter::new(buf, join, versions, budget);
        for (_, record) in self.members.table().iter() {
            let Record {
                profile,
                intent,
                incarnation,
                ..
            } = record;
            let state = sync_state(record.state());
            if !writer.push_encoded(state, *intent, *incarnation, &profile.announced) {
                self.cx.counters.sync_entries_left_out += 1;
            }
        }
        writer.finish(&state);
    }

    fn write_memberlist_sync(&mut self, buf: &mut Vec<u8>, join: bool) {
        let state = self.write_memberlist_state();
        let budget = self
            .cx
            .params
            .max_stream_message
            .saturating_sub(state.len() + FRAME_ROOM);
        let mut writer = memberlist::SyncWriter::new(buf, join, budget);
        for (_, record) in self.members.table().iter() {
            let state = sync_state(record.state());
            if !writer.push_profile(state, record.incarnation, &record.profile) {
                self.cx.counters.sync_entries_left_out += 1;
            }
        }
        let mut compressor = Compressor::new();
        let compressor = self.cx.params.compress_streams.then_some(&mut compressor);
        writer.finish(&state, compressor);
    }

    fn write_message(
        &mut self,
        id: StreamId,
        wire: Wire,
        buf: &mut Vec<u8>,
        message: &StreamMessage<'_>,
        key: u8,
        dialled: bool,
    ) -> Action {
        let start = buf.len();
        match wire {
            Wire::Native => native::write_stream_message(buf, message),
            Wire::Memberlist => {
                let mut compressor = Compressor::new();
                let compressor = self.cx.params.compress_streams.then_some(&mut compressor);
                memberlist::write_stream_message(buf, message, compressor)
            }
        };
        self.write_stream(id, wire, buf, start, key, dialled)
    }

    /// Has the frame written that begins at `start`, in its envelope.
    fn write_stream(
        &mut self,
        id: StreamId,
        wire: Wire,
        buf: &mut Vec<u8>,
        start: usize,
        key: u8,
        dialled: bool,
    ) -> Action {
        self.transport
            .envelope
            .wrap_frame(buf, start, key, dialled, &self.cx);
        let len = (buf.len() - start) as u64;
        self.cx.counters.stream_bytes_sent += len;
        if wire == Wire::Memberlist {
            self.cx.counters.memberlist_stream_bytes_sent += len;
        }
        Action::WriteStream { id }
    }
}

fn direct<'a>(id: u64, target: &'a Name, from: &'a Name, payload: &'a [u8]) -> Direct<'a> {
    Direct {
        id,
        target: target.into(),
        from: from.into(),
        payload,
    }
}

/// The action for a packet, if there is one.
fn sent(to: Option<SocketAddr>) -> Option<Action> {
    to.map(|to| Action::SendDatagram { to })
}

const fn sync_state(state: State) -> SyncState {
    match state {
        State::Alive => SyncState::Alive,
        State::Suspect => SyncState::Suspect,
        State::Dead => SyncState::Dead,
        State::Left => SyncState::Left,
    }
}
