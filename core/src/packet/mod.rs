//! Encodes datagrams and piggybacks gossip on them.
//!
//! - `outputs`: indirect pings, gossip packets, and the datagrams of queries

mod outputs;

use alloc::vec::Vec;
use core::net::SocketAddr;

use crate::broadcast::{Content, PendingAck, Transmission};
use crate::context::Cx;
use crate::context::dest::Dest;
use crate::context::outbox::Carrier;
use crate::coordinates::Coordinates;
use crate::gossip::{Gossip, accusation};
use crate::kv::States;
use crate::limits::RESPONSE_PACKET;
use crate::member::{Name, Profile, Slot};
use crate::membership::Members;
use crate::membership::table::record::State;
use crate::paths::Paths;
use crate::queries::Queries;
use crate::transport::Transport;
use crate::transport::writer::Writer;
use crate::wire::message::{
    Accusation, Ack, Checksums, Hop, LeaveIntent, Message, Ping, SerfMessage, StateDigest,
};
use crate::wire::{Wire, memberlist, native};

/// The parts that contribute to a datagram, borrowed while one is written.
pub(crate) struct Packer<'a> {
    pub(crate) members: &'a Members,
    pub(crate) coordinates: &'a Coordinates,
    pub(crate) queries: &'a Queries,
    pub(crate) states: &'a mut States,
    pub(crate) gossip: &'a mut Gossip,
    pub(crate) transport: &'a mut Transport,
    pub(crate) paths: &'a mut Paths,
    pub(crate) routing: Routing,
    pub(crate) cx: &'a mut Cx,
}

/// Which way a finished datagram takes.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Routing {
    /// The current path to its receiver.
    Current,
    /// The same, and that path to this member is [tested](Paths::watch).
    Watched(Slot),
    /// The same, but without a guess: the request has shown the way. Extra copies would also hide a lossy sender.
    Reply,
    Direct,
    Tunnel(Slot),
    /// The receiver's detour, for a leg with this nesting. Only the innermost also goes directly, so that copies
    /// do not multiply.
    Nested(u8),
}

impl Packer<'_> {
    /// Writes one leg of a path.
    #[inline(never)]
    pub(crate) fn write_leg(
        &mut self,
        to: &Profile,
        carrier: Carrier,
        message: &[u8],
        buf: &mut Vec<u8>,
    ) -> Option<SocketAddr> {
        self.routing = match carrier {
            Carrier::Datagram => Routing::Direct,
            Carrier::Stream => Routing::Tunnel(self.members.table().find((&to.name).into())?),
            Carrier::AnyPath { nesting } => Routing::Nested(nesting),
        };
        // Nothing is piggybacked, and unlike a lone packet it keeps to the packet budget.
        let to = Dest {
            piggyback: false,
            ..self.cx.dest(to)
        };
        self.packet(to, buf, Message::Path(message))
    }

    /// Has the path of the next datagram tested, if it goes to a member.
    pub(crate) fn watching(&mut self, peer: Option<Slot>) -> &mut Self {
        self.routing = peer.map_or(Routing::Current, Routing::Watched);
        self
    }

    /// Returns `true` if a finished datagram has taken a detour instead of the direct path.
    #[inline(always)]
    fn divert(&mut self, to: Dest, datagram: &[u8]) -> bool {
        match self.routing {
            Routing::Current => {}
            Routing::Watched(peer) => self.paths.watch(peer, datagram, self.members, self.cx),
            Routing::Reply if self.paths.has_detour_to(to.addr) => {}
            Routing::Reply | Routing::Direct => return false,
            Routing::Tunnel(peer) => {
                if let Some(peer) = self.members.get(peer) {
                    self.transport
                        .send_tunnelled(&peer.profile, datagram, self.cx);
                }
                return true;
            }
            Routing::Nested(nesting) => {
                self.paths
                    .divert(to, datagram, nesting + 1, self.members, self.cx);
                return nesting > 0;
            }
        }
        self.paths.has_detours() && self.paths.divert(to, datagram, 0, self.members, self.cx)
    }

    /// Writes a ping, with the suspicion if its target is a suspect. Like the other `write_`
    /// methods, it returns the destination.
    pub(crate) fn write_ping(
        &mut self,
        seq: u32,
        target: &Name,
        to: Dest,
        checksums: Option<Checksums>,
        buf: &mut Vec<u8>,
    ) -> Option<SocketAddr> {
        let source = self.cx.addr;
        let name = self.cx.name.clone();
        let target = target.into();
        let source_name = (&name).into();
        let ping = Message::Ping(Ping {
            seq,
            target,
            source,
            source_name,
        });
        // Gossip can miss a suspect, which cannot refute what it has not heard. Every ping therefore tells it (the buddy system
        // of Lifeguard, section IV.C). An ack without a refutation would only make its timeout start over.
        let suspected = self.members.suspected_incarnation(target);
        let suspected = suspected.filter(|_| self.cx.params.lifeguard.buddy);
        let accusation = suspected.map(|incarnation| {
            Message::Suspect(Accusation {
                incarnation,
                name: target,
                from: source_name,
            })
        });
        let leaving = self.members.leave_notice(target);

        // A node with the same name is not a member here, so gossip to it would be wasted.
        let fill = if target == source_name {
            Fill::Not
        } else if suspected.is_some() && self.cx.tree {
            // In a small cluster, two pings of a dead member could use up all transmissions of its suspicion.
            Fill::Uncounted
        } else {
            Fill::Sent
        };
        self.filled_packet(to, buf, checksums, Some(ping), &[accusation, leaving], fill)
    }

    /// Writes an ack, with the local coordinate unless it is forwarded, and with the local view of
    /// `notify`.
    pub(crate) fn write_ack(
        &mut self,
        seq: u32,
        to: Dest,
        notify: Option<&Name>,
        checksums: Option<Checksums>,
        forwarded: bool,
        buf: &mut Vec<u8>,
    ) -> Option<SocketAddr> {
        self.routing = Routing::Reply;
        let mut own = Vec::new();
        if !forwarded && let Some(coordinate) = self.coordinates.coordinate() {
            own = core::mem::take(&mut self.transport.scratch);
            own.clear();
            match to.wire {
                Wire::Native => native::write_coordinate(&mut own, coordinate),
                Wire::Memberlist => memberlist::write_coordinate(&mut own, coordinate),
            }
        }
        let ack = Message::Ack(Ack { seq, payload: &own });
        let name = notify.map(|_| self.cx.name.clone());
        let notify = notify.zip(name.as_ref());
        let accusation = notify.and_then(|(notify, name)| {
            let record = self.members.named(notify.into())?;
            let by = |accuser| Accusation {
                incarnation: record.incarnation,
                name: notify.into(),
                from: accuser,
            };
            match record.state() {
                State::Suspect if !record.is_leaving() => Some(Message::Suspect(by(name.into()))),
                State::Alive | State::Suspect => self.members.leave_notice(notify.into()),
                State::Dead => Some(Message::Dead(by(name.into()))),
                State::Left => Some(Message::Dead(by(notify.into()))),
            }
        });
        // During a name conflict the receiver may be the claimant, so gossip could be wasted.
        let fill = match self.queries.is_voting() {
            true => Fill::Not,
            false => Fill::Ack,
        };
        let sent = self.filled_packet(to, buf, checksums, Some(ack), &[accusation], fill);
        if !own.is_empty() {
            self.transport.scratch = own;
        }
        sent
    }

    /// Writes a ping with the suspicion. Nothing is piggybacked: the receiver is probably dead.
    #[inline(never)]
    pub(crate) fn write_verification(
        &mut self,
        seq: u32,
        suspect: Slot,
        buf: &mut Vec<u8>,
    ) -> Option<SocketAddr> {
        let record = self.members.get(suspect)?;
        let name = self.cx.name.clone();
        let ping = Message::Ping(Ping {
            seq,
            target: (&record.profile.name).into(),
            source: self.cx.addr,
            source_name: (&name).into(),
        });
        let to = self.cx.dest(&record.profile);
        let suspicion = accusation(record, || &name);
        self.filled_packet(to, buf, None, Some(ping), &[suspicion], Fill::Not)
    }

    /// Writes a ping with this node's departure, so that the ack shows that the departure has arrived. The intent
    /// comes last, because HashiCorp's agent needs it first and handles waiting messages newest first.
    #[inline(never)]
    pub(crate) fn write_farewell(
        &mut self,
        seq: u32,
        member: &Profile,
        buf: &mut Vec<u8>,
    ) -> Option<SocketAddr> {
        let own = self.members.get(self.cx.me)?;
        let name = &own.profile.name;
        let ping = Message::Ping(Ping {
            seq,
            target: (&member.name).into(),
            source: self.cx.addr,
            source_name: name.into(),
        });
        let intent = Message::Serf(SerfMessage::LeaveIntent(LeaveIntent {
            ltime: own.intent.ltime(),
            node: name.into(),
            prune: false,
        }));
        let more = [accusation(own, || name), Some(intent)];
        let to = self.cx.dest(member);
        self.filled_packet(to, buf, None, Some(ping), &more, Fill::Not)
    }

    /// Writes a member's announcement, if it is alive.
    #[inline(never)]
    pub(crate) fn write_announcement(
        &mut self,
        member: Slot,
        to: Dest,
        buf: &mut Vec<u8>,
    ) -> Option<SocketAddr> {
        let record = self.members.get(member);
        let alive = Message::Alive(record.filter(|it| it.state() == State::Alive)?.alive());
        self.filled_packet(to, buf, None, None, &[Some(alive)], Fill::Ack)
    }

    /// Writes a packet of a link.
    pub(crate) fn write_transmission(
        &mut self,
        Transmission { to, seq, content }: Transmission,
        buf: &mut Vec<u8>,
    ) -> Option<SocketAddr> {
        match &content {
            Content::Hop {
                target,
                items,
                acks,
            } => {
                let hop = Hop {
                    seq,
                    target: *target,
                    source: self.cx.addr,
                    items,
                };
                self.write_acks(to, Some(Message::Hop(hop)), acks, buf)
            }
            Content::Legacy { target, items } => {
                let name = self.cx.name.clone();
                let ping = target.as_ref().map(|target| Ping {
                    seq,
                    target: target.into(),
                    source: self.cx.addr,
                    source_name: (&name).into(),
                });
                let messages = items
                    .iter()
                    .map(|it| native::read_message(&it.payload).ok());
                let messages: Vec<_> = messages.chain([ping.map(Message::Ping)]).collect();
                // Nothing is piggybacked, and unlike a lone packet it keeps to the packet budget.
                self.filled_packet(
                    Dest {
                        piggyback: false,
                        ..to
                    },
                    buf,
                    None,
                    None,
                    &messages,
                    Fill::Ack,
                )
            }
        }
    }

    /// Writes a hop, if there is one, and acks.
    pub(crate) fn write_acks(
        &mut self,
        to: Dest,
        hop: Option<Message<'_>>,
        acks: &[PendingAck],
        buf: &mut Vec<u8>,
    ) -> Option<SocketAddr> {
        let acks: Vec<_> = acks.iter().map(|ack| Some(ack.message())).collect();
        self.filled_packet(to, buf, None, hop, &acks, Fill::Not)
    }

    /// Writes a packet with one message and piggybacked gossip.
    pub(crate) fn packet(
        &mut self,
        to: Dest,
        buf: &mut Vec<u8>,
        message: Message<'_>,
    ) -> Option<SocketAddr> {
        self.filled_packet(to, buf, None, Some(message), &[], Fill::Sent)
    }

    /// Writes a packet with a query response only. The requester has the query already, so
    /// piggybacking would waste its retransmissions.
    ///
    /// `sealed` forces encryption, regardless of the settings.
    pub(crate) fn lone_packet(
        &mut self,
        to: Dest,
        buf: &mut Vec<u8>,
        message: Message<'_>,
        sealed: bool,
    ) -> Option<SocketAddr> {
        let fill = if sealed { Fill::Sealed } else { Fill::Not };
        self.filled_packet(to, buf, None, Some(message), &[], fill)
    }

    /// Returns `true` if a packet may carry keys, and must be encrypted even when outgoing
    /// encryption is off. Key operations travel only in gossip packets.
    #[cold]
    fn must_encrypt(&self, gossip: bool, fill: Fill) -> bool {
        match fill {
            Fill::Sealed => true,
            Fill::Sent | Fill::Uncounted => gossip && self.gossip.has_key_operation(),
            Fill::Ack | Fill::Not => false,
        }
    }

    /// Writes messages and piggybacked gossip. Without a message it is a gossip packet, which is
    /// not sent if it is empty.
    // Inlining with the messages known halves the cost of a ping.
    #[inline(always)]
    pub(crate) fn filled_packet(
        &mut self,
        to: Dest,
        buf: &mut Vec<u8>,
        checksums: Option<Checksums>,
        first: Option<Message<'_>>,
        more: &[Option<Message<'_>>],
        fill: Fill,
    ) -> Option<SocketAddr> {
        let begin = buf.len();
        let budget = match fill {
            Fill::Not | Fill::Sealed => self.cx.params.packet_budget.max(RESPONSE_PACKET),
            _ => self.cx.params.packet_budget,
        };
        let seals = self.cx.params.verify_outgoing || self.must_encrypt(first.is_none(), fill);
        self.transport.envelope.exposes = !seals && self.transport.envelope.keys().is_some();
        self.transport.envelope.open_packet(buf, budget);
        let start = buf.len();
        let room = self.transport.envelope.room(budget);
        let fill = if to.piggyback { fill } else { Fill::Not };
        let len = match to.wire {
            Wire::Native => {
                let mut writer = native::PacketWriter::new(buf, room);
                if let Some(checksums) = checksums {
                    let _ = writer.push(&Message::Checksums(checksums));
                }
                // A ping names its target, and an ack goes to the node that asked for it.
                let is_probe = matches!(first, Some(Message::Ping(_) | Message::Ack(_)));
                if to.tree && !is_probe && !matches!(fill, Fill::Not | Fill::Sealed) {
                    let _ = writer.push(&Message::Recipient(to.id));
                }
                let empty = writer.remaining();
                self.fill_packet(&mut writer, to, first.as_ref(), more, fill);
                match writer.remaining() < empty {
                    true => writer.finish(),
                    false => 0,
                }
            }
            Wire::Memberlist => self.write_memberlist(to, buf, room, first, more, fill),
        };
        if len == 0 {
            buf.truncate(begin);
            return None;
        }
        if seals {
            self.transport.envelope.seal_packet(buf, start, to, self.cx);
        }
        if self.divert(to, &buf[begin..]) {
            buf.truncate(begin);
            return None;
        }
        let len = (buf.len() - begin) as u64;
        self.cx.counters.datagrams_sent += 1;
        self.cx.counters.datagram_bytes_sent += len;
        if to.wire == Wire::Memberlist {
            self.cx.counters.memberlist_datagrams_sent += 1;
            self.cx.counters.memberlist_datagram_bytes_sent += len;
        }
        Some(to.addr)
    }

    /// Writes a packet in memberlist's format and returns its length.
    #[inline(never)]
    fn write_memberlist(
        &mut self,
        to: Dest,
        buf: &mut Vec<u8>,
        room: usize,
        first: Option<Message<'_>>,
        more: &[Option<Message<'_>>],
        fill: Fill,
    ) -> usize {
        let mut writer = memberlist::PacketWriter::new(buf, room, to.checksum);
        self.fill_packet(&mut writer, to, first.as_ref(), more, fill);
        let compress = self.cx.params.compress_packets;
        writer.finish(compress.then_some(&mut self.transport.compressor))
    }

    #[inline(always)]
    fn fill_packet(
        &mut self,
        writer: &mut impl Writer,
        to: Dest,
        first: Option<&Message<'_>>,
        more: &[Option<Message<'_>>],
        fill: Fill,
    ) {
        // A message is omitted only with the smallest budget and two names of maximum length.
        if let Some(message) = first {
            let _ = writer.push(message);
        }
        for message in more.iter().flatten() {
            let _ = push(writer, message);
        }
        let probes = matches!(first, Some(Message::Ping(_) | Message::Ack(_)));
        if self.states.is_in_use() && to.extended && !to.tree && probes {
            self.push_state_digest(writer);
        }
        if !self.gossip.has_updates() {
            return;
        }
        let counts = match fill {
            Fill::Sent => true,
            Fill::Ack if self.gossip.fills_ack(self.cx) => true,
            Fill::Uncounted => false,
            Fill::Ack | Fill::Not | Fill::Sealed => return,
        };
        // Gossip and acks also go to failed members and unknown peers, which must not get keys.
        let exposed = self.transport.envelope.exposes
            || (self.gossip.has_key_operation() && !self.members.is_live_at(to.addr));
        self.gossip
            .fill(writer, self.members, counts, exposed, self.cx);
    }

    /// Adds the digest of the key-value state, unless that is empty.
    #[cold]
    fn push_state_digest(&mut self, writer: &mut impl Writer) {
        let digest = self.states.state_digest(self.members);
        if digest != 0 {
            let from = (&self.cx.name).into();
            let _ = writer.push(&Message::StateDigest(StateDigest { from, digest }));
        }
    }
}

#[inline(never)]
fn push(writer: &mut impl Writer, message: &Message<'_>) -> bool {
    writer.push(message)
}

/// What is piggybacked on a packet.
#[derive(Debug, Clone, Copy)]
pub(crate) enum Fill {
    /// Gossip, which counts as transmitted.
    Sent,
    /// Like `Sent`, unless too many recent acks have carried gossip.
    Ack,
    /// Gossip, which does not count as transmitted.
    Uncounted,
    /// Nothing. The packet is a response, which may exceed the packet budget.
    Not,
    /// Like `Not`, and the packet is always encrypted.
    Sealed,
}
