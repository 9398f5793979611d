//! Encodes pending outputs as actions.

use alloc::vec::Vec;
use core::net::SocketAddr;

use super::Node;
use crate::action::Action;
use crate::context::dest::Dest;
use crate::context::outbox::{Output, StreamContent, StreamWrite};
use crate::event::Event;
use crate::legacy::write_versions;
use crate::packet::{Packer, Routing};
use crate::push_pull::write::LocalState;
use crate::queries::respond::relayed;
use crate::wire::Wire;
use crate::wire::message::{
    Ack, Checksums, Message, Nack, Payload, Ping, SerfMessage, StreamMessage, Topic,
};

impl Node {
    /// Returns the next action, and appends its data to `buf`. The buffer is never cleared, so it
    /// can collect several datagrams.
    ///
    /// After each input, or after several, call this until it returns [`Action::Wait`].
    ///
    /// # Examples
    ///
    /// ```
    /// # use serf_core::*;
    /// # fn example(node: &mut Node, now: Instant) -> Result<(), Box<dyn std::error::Error>> {
    /// # let socket = std::net::UdpSocket::bind("127.0.0.1:0")?;
    /// let mut buf = Vec::new();
    /// let deadline = loop {
    ///     buf.clear();
    ///     match node.poll_action(&mut buf) {
    ///         Action::SendDatagram { to } => drop(socket.send_to(&buf, to)),
    ///         Action::Wait(deadline) => break deadline,
    ///         // The crate documentation shows how to handle streams.
    ///         other => println!("{other:?}"),
    ///     }
    /// };
    /// # Ok(()) }
    /// ```
    // Inlined because simulators call it several times per input, mostly for `Wait`.
    #[inline(always)]
    pub fn poll_action(&mut self, buf: &mut Vec<u8>) -> Action {
        if !self.tape.is_recording() {
            return match self.cx.outbox.is_empty() {
                true => Action::Wait(self.cx.rest()),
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
            // Pings, acks and events dominate, so they avoid moving a whole `Output`.
            let sent = match self.cx.outbox.pop() {
                Some(Output::Ping { seq, target, to }) => {
                    let sums = self.checksums_for(to);
                    self.pack(|it| it.write_ping(seq, &target, to, sums, buf))
                }
                Some(Output::Ack {
                    seq,
                    to,
                    notify,
                    forwarded,
                }) => {
                    let sums = self.checksums_for(to);
                    self.pack(|it| it.write_ack(seq, to, notify.as_ref(), sums, forwarded, buf))
                }
                Some(Output::Member(event)) => return Action::Event(Event::Member(event)),
                Some(Output::Suspected { member, by }) => {
                    return Action::Event(Event::Suspected { member, by });
                }
                Some(Output::Event(event)) => return Action::Event(*event),
                Some(other) => match self.render(other, buf) {
                    Some(action) => return action,
                    None => continue,
                },
                None => return Action::Wait(self.cx.rest()),
            };
            if let Some(to) = sent {
                return Action::SendDatagram { to };
            }
        }
    }

    /// Returns the checksums for a ping or an ack; `None` unless both nodes take part in repair.
    #[inline]
    fn checksums_for(&mut self, to: Dest) -> Option<Checksums> {
        to.tree
            .then(|| self.repair_handler().advertised_checksums())
            .flatten()
    }

    /// Returns the checksums for a helper, which compares them in place of the silent member. Repair would otherwise
    /// pause with each failed probe. The members are left out, because they are probably about to change.
    fn checksums_for_helper(&mut self, helper: Dest) -> Option<Checksums> {
        let mut checksums = self.checksums_for(helper)?;
        checksums.topics[Topic::Members as usize] = 0;
        Some(checksums)
    }

    /// Returns `None` if there is nothing to send.
    fn render(&mut self, output: Output, buf: &mut Vec<u8>) -> Option<Action> {
        match output {
            Output::IndirectPing {
                seq,
                target,
                helper,
                nack,
                dial,
            } => {
                let sums = (!dial).then(|| self.checksums_for_helper(helper)).flatten();
                sent(
                    self.pack(|it| {
                        it.write_indirect_ping(seq, &target, helper, nack, dial, sums, buf)
                    }),
                )
            }
            Output::Nack { seq, to } => {
                sent(self.pack(|it| it.packet(to, buf, Message::Nack(Nack { seq }))))
            }
            Output::Refused { seq, to } => {
                sent(self.pack(|it| it.packet(to, buf, Message::Refused(Nack { seq }))))
            }
            Output::Verify { seq, suspect } => {
                let member = &self.members.get(suspect)?.profile;
                let now = self.cx.now;
                self.cx
                    .delays
                    .pings
                    .insert_new(seq, &member.name, member.addr, now);
                let envelope = &self.transport.envelope;
                envelope.offer_primary_key(seq, member, &mut self.cx);
                if self.members.try_to_dial(suspect, &mut self.cx) {
                    self.transport.streams.test_refusal(member, &mut self.cx);
                }
                // Every node verifies a crash, so only those that know of a partial partition search.
                let watched = self.paths.is_partitioned().then_some(suspect);
                sent(self.pack(|packer| {
                    packer
                        .watching(watched)
                        .write_verification(seq, suspect, buf)
                }))
            }
            Output::Suspicion { suspect, by } => {
                sent(self.pack(|it| it.write_suspicion(suspect, &by, buf)))
            }
            Output::Farewell { seq, to } => sent(self.pack(|it| it.write_farewell(seq, &to, buf))),
            Output::Announcement { member, to } => {
                sent(self.pack(|it| it.write_announcement(member, to, buf)))
            }
            Output::Gossip {
                to,
                accused,
                counts,
            } => sent(self.pack(|it| it.write_gossip(to, accused, counts, buf))),
            Output::Question { to, query } => {
                sent(self.pack(|it| it.write_question(to, &query, buf)))
            }
            Output::Response {
                link: Some(peer),
                response,
                ..
            } => {
                let name = self.cx.name.clone();
                let payload = Payload::Response(response.message((&name).into()));
                self.broadcast.send(&peer, &payload, &mut self.cx);
                None
            }
            Output::Response { to, response, .. } => {
                sent(self.pack(|it| it.write_response(to, &response, buf)))
            }
            Output::Relay { via, relayed } => {
                sent(self.pack(|it| it.write_relay(via, &relayed.0, &relayed.1, buf)))
            }
            Output::Forward {
                to,
                wire,
                message,
                sealed,
            } => {
                let response = relayed(wire, &message)?;
                let message = Message::Serf(SerfMessage::QueryResponse(response));
                sent(self.pack(|it| it.lone_packet(to, buf, message, sealed)))
            }
            Output::Answer { query, answer } => Some(Action::Answer {
                query,
                answer: *answer,
            }),
            Output::QueryEnded { query, summary } => Some(Action::QueryEnded { query, summary }),
            Output::Transmit(peer) => {
                let transmission = self.broadcast.transmit(peer, &mut self.cx)?;
                let detoured_before = self.cx.counters.detoured_datagrams;
                let to = self.pack(|it| it.write_transmission(transmission, buf));
                if self.cx.counters.detoured_datagrams > detoured_before {
                    self.broadcast.on_detour(peer);
                }
                sent(to)
            }
            Output::HopAck { to, ack } => {
                let to = Dest::unknown(to, Wire::Native);
                sent(self.pack(|it| it.lone_packet(to, buf, Message::HopAck(ack), false)))
            }
            Output::Acks(to) => {
                let acks = self.broadcast.acks.take_packet(to, &mut self.cx);
                let to = Dest::unknown(to, Wire::Native);
                sent(self.pack(|packer| packer.write_acks(to, None, &acks, buf)))
            }
            Output::Path {
                to,
                carrier,
                message,
            } => sent(self.pack(|packer| packer.write_leg(&to, carrier, &message, buf))),
            Output::Tunnel { to, datagram } => {
                self.transport.send_tunnelled(&to, &datagram, &mut self.cx);
                None
            }
            Output::WriteTunnel { id, bytes } => {
                self.cx.counters.stream_bytes_sent += bytes.len() as u64;
                buf.extend(bytes);
                Some(Action::WriteStream { id })
            }
            Output::OpenStream { id, to } => Some(Action::OpenStream { id, to }),
            Output::Write(to, content) => self.write_content(to, &content, buf),
            Output::DirectAck { to, id } => {
                sent(self.pack(|it| it.lone_packet(to, buf, Message::DirectAck(id), false)))
            }
            Output::WriteRefusal {
                id,
                reason,
                wire,
                sealed,
            } => {
                self.transport
                    .write_refusal(reason, wire, sealed, buf, &mut self.cx);
                Some(Action::WriteStream { id })
            }
            Output::CloseStream { id, abort } => Some(Action::CloseStream { id, abort }),
            // Handled by the caller.
            Output::Ping { .. }
            | Output::Ack { .. }
            | Output::Member(_)
            | Output::Suspected { .. }
            | Output::Event(_) => None,
            Output::Done { id, outcome } => Some(Action::Done {
                id,
                outcome: *outcome,
            }),
        }
    }

    /// Writes a message to a stream. Returns `None` if it is no longer needed.
    fn write_content(
        &mut self,
        to: StreamWrite,
        content: &StreamContent,
        buf: &mut Vec<u8>,
    ) -> Option<Action> {
        let name = self.cx.name.clone();
        let (versions, refusal);
        let message = match content {
            StreamContent::Ping(seq, target) => StreamMessage::Ping(Ping {
                seq: *seq,
                target: target.into(),
                source: self.cx.addr,
                source_name: (&name).into(),
            }),
            StreamContent::Tunnel(target) => StreamMessage::Tunnel(Ping {
                seq: 0,
                target: target.into(),
                source: self.cx.addr,
                source_name: (&name).into(),
            }),
            StreamContent::Ack(seq, payload) => StreamMessage::Ack(Ack { seq: *seq, payload }),
            StreamContent::Direct(id) => self.direct.on_connected(*id, &name, self.cx.now)?,
            StreamContent::StateVersions => {
                versions = write_versions(&self.states, &self.members, &self.cx);
                StreamMessage::StateVersions(&versions)
            }
            StreamContent::States(list) => StreamMessage::State(list),
            StreamContent::Sync {
                join,
                brief,
                unknown,
                known_events,
            } => {
                refusal = self.members.refusal(unknown);
                match &refusal {
                    Some(reason) => StreamMessage::Refusal(reason),
                    None => {
                        return Some(self.write_full_state(to, *join, *brief, known_events, buf));
                    }
                }
            }
        };
        Some(
            self.transport
                .write_message(to, buf, &message, &mut self.cx),
        )
    }

    /// Writes one direction of a push/pull.
    fn write_full_state(
        &mut self,
        to: StreamWrite,
        join: bool,
        brief: bool,
        known_events: &[u64],
        buf: &mut Vec<u8>,
    ) -> Action {
        let start = buf.len();
        let clocks = self.clocks().times();
        let checksums = self.repair_handler().checksums();
        let state = LocalState {
            members: &self.members,
            events: &self.events,
            states: &self.states,
            clocks,
            checksums,
        };
        let cx = &mut self.cx;
        match to.wire {
            Wire::Native => {
                let peer = self.transport.streams.get(to.id).map(|stream| stream.peer);
                state.write(buf, to, peer, join, brief, cx);
            }
            Wire::Memberlist => state.write_memberlist(buf, join, known_events, cx),
        }
        self.transport.write_sync(to, buf, start, cx)
    }

    /// Writes one datagram, then ends the commands that waited for the gossip in it.
    #[inline(always)]
    fn pack(
        &mut self,
        write: impl FnOnce(&mut Packer<'_>) -> Option<SocketAddr>,
    ) -> Option<SocketAddr> {
        let to = write(&mut Packer {
            members: &self.members,
            coordinates: &self.coordinates,
            queries: &self.queries,
            states: &mut self.states,
            gossip: &mut self.gossip,
            transport: &mut self.transport,
            paths: &mut self.paths,
            routing: Routing::Current,
            cx: &mut self.cx,
        });
        if self.gossip.has_updates() {
            self.finish_sent();
        }
        to
    }
}

/// Returns the action that sends a packet to `to`, if there is one.
fn sent(to: Option<SocketAddr>) -> Option<Action> {
    to.map(|to| Action::SendDatagram { to })
}
