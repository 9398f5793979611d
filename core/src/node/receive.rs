//! Input from datagrams, direct or on a detour: passes each message to the part that handles it.

use core::mem;
use core::net::SocketAddr;

use super::Node;
use crate::context::Phase;
use crate::context::dest::{Dest, given_or};
use crate::context::outbox::Output;
use crate::context::query::QueuedQuery;
use crate::intent::Intent;
use crate::journal::Input;
use crate::legacy::Legacy;
use crate::member::Slot;
use crate::membership::{Source, same_endpoint};
use crate::paths::{Arrival, Received};
use crate::probe::{Acked, round_trips};
use crate::time::Instant;
use crate::transport::UNAWAITED_SEQ;
use crate::wire::message::{Ack, HopAck, IndirectPing, Message, Ping, Query, SerfMessage};
use crate::wire::native::{self, MessageError, read_message, read_packet};
use crate::wire::{Wire, memberlist};

impl Node {
    /// Processes a datagram received from `from`. Invalid input is dropped and recorded in
    /// [`Counters`](crate::Counters). Never fires a timer.
    ///
    /// # Examples
    ///
    /// ```
    /// # use serf_core::*;
    /// # fn example(node: &mut Node, now: Instant) -> Result<(), Box<dyn std::error::Error>> {
    /// # let socket = std::net::UdpSocket::bind("127.0.0.1:0")?;
    /// let mut buf = [0; 65_536];
    /// let (len, from) = socket.recv_from(&mut buf)?;
    /// node.handle_datagram(from, &buf[..len], now);
    /// # Ok(()) }
    /// ```
    #[inline]
    pub fn handle_datagram(&mut self, from: SocketAddr, bytes: &[u8], now: Instant) {
        self.begin_input(now, || Input::Datagram { from, bytes });
        if self.cx.phase == Phase::Stopped {
            return;
        }
        self.check_for_overdue_timer();
        if let Some(bytes) = self.transport.accept_datagram(bytes, &mut self.cx) {
            self.receive(from, bytes);
        }
    }

    /// Decrypts a datagram whose label has been removed, and dispatches its messages.
    #[inline(always)]
    fn receive(&mut self, from: SocketAddr, bytes: &[u8]) {
        if self.members.blocks_datagram(from, &mut self.cx) {
            return;
        }
        match self.keyring() {
            None => self.read_packet(from, bytes),
            Some(_) => self.receive_sealed(from, bytes),
        }
        // These apply only to later messages of the same packet.
        self.repair.received = None;
        self.legacy.digest = None;
    }

    #[inline(never)]
    fn receive_sealed(&mut self, from: SocketAddr, bytes: &[u8]) {
        let mut copy = self.transport.envelope.take_scratch();
        let envelope = &mut self.transport.envelope;
        if let Some(packet) = envelope.unseal(from, bytes, &mut copy, &mut self.cx) {
            self.read_packet(from, packet);
            self.transport.envelope.expose(false);
        }
        self.transport.envelope.put_back(copy);
    }

    // Each copy of this function would hold the whole dispatch of messages.
    #[inline(never)]
    fn read_packet(&mut self, from: SocketAddr, bytes: &[u8]) {
        let mut messages = match read_packet(bytes) {
            Ok(messages) if self.cx.params.wires.include(Wire::Native) => messages,
            Err(native::PacketError::Foreign) => return self.read_memberlist_packet(from, bytes),
            Err(native::PacketError::Corrupt) => {
                self.cx.counters.dropped_corrupt += 1;
                return;
            }
            Ok(_) | Err(native::PacketError::Version(_)) => {
                self.cx.counters.dropped_foreign += 1;
                return;
            }
        };
        while let Some(encoded) = messages.next_encoded() {
            // Matching by reference avoids a move, which costs more than decoding.
            match &encoded.and_then(read_message) {
                Ok(message) if self.members.is_misdirected(message, &mut self.cx) => return,
                Ok(message) => self.on_message(from, Wire::Native, message),
                Err(MessageError::Unknown { .. }) => self.cx.counters.skipped_unknown += 1,
                Err(MessageError::Malformed) => self.cx.counters.dropped_malformed += 1,
            }
        }
    }

    #[inline(never)]
    fn read_memberlist_packet(&mut self, from: SocketAddr, bytes: &[u8]) {
        if !self.cx.accept_memberlist(bytes) {
            return;
        }
        let mut unpacker = mem::take(&mut self.transport.unpacker);
        match memberlist::read_packet(bytes, self.cx.origin(from), &mut unpacker) {
            Ok(mut messages) => {
                for message in messages.by_ref() {
                    match message {
                        Ok(message) if self.members.is_misdirected(&message, &mut self.cx) => break,
                        Ok(message) => self.on_message(from, Wire::Memberlist, &message),
                        Err(error) => self.cx.counters.count_refused(error),
                    }
                }
                self.cx.counters.dropped_trailing += messages.trailed();
            }
            Err(error) => self.cx.counters.count_unreadable(error),
        }
        unpacker.wipe();
        self.transport.unpacker = unpacker;
    }

    #[inline(never)]
    fn on_path_message(&mut self, bytes: &[u8]) {
        match self.paths.on_message(bytes, &self.members, &mut self.cx) {
            None => {}
            Some(Received::Path(peer)) => self.on_new_path(peer),
            Some(Received::Datagram(from, arrival, datagram)) => {
                self.receive_detoured(from, arrival, datagram)
            }
            Some(Received::Fragment(from, arrival, fragment)) => {
                if let Some(datagram) = self.broadcast.reassemble(&fragment, &self.cx) {
                    self.receive_detoured(from, arrival, &datagram);
                }
            }
        }
    }

    /// Sends again what a peer has not answered.
    fn on_new_path(&mut self, peer: Slot) {
        if let Some(record) = self.members.get(peer) {
            self.broadcast.resend(record.profile.id, &mut self.cx);
            self.detector.on_reached(peer);
            self.detector
                .ping_again(peer, &record.profile, &mut self.cx);
        }
    }

    /// Reads a datagram as if it had come from `from` directly, so the label, bans and keys apply as always.
    #[inline(never)]
    pub(super) fn receive_detoured(&mut self, from: SocketAddr, arrival: Arrival, datagram: &[u8]) {
        let Some(unlabelled) = self.transport.envelope.unlabel(datagram) else {
            self.cx.counters.dropped_other_cluster += 1;
            return;
        };
        // The enclosing packet may have further messages.
        let outer_arrival = mem::replace(&mut self.paths.arrival, arrival);
        let is_outer_exposed = self.transport.envelope.is_exposed();
        self.transport.envelope.expose(false);
        self.receive(from, unlabelled);
        self.transport.envelope.expose(is_outer_exposed);
        self.paths.arrival = outer_arrival;
    }

    // Inlined into both decoding loops, because passing a message costs as much as decoding it.
    #[inline(always)]
    fn on_message(&mut self, from: SocketAddr, wire: Wire, message: &Message<'_>) {
        match message {
            Message::Ping(ping) => self.on_ping(from, wire, ping),
            Message::Ack(ack) => self.on_ack(from, wire, ack),
            Message::IndirectPing(ping) => self.on_indirect_ping(from, wire, ping),
            Message::Nack(nack) => self.detector.on_nack(nack.seq, &mut self.cx),
            Message::Alive(alive) => self.on_alive(alive, Source::Local),
            Message::Suspect(accusation) => {
                self.on_suspect(accusation, Source::Local);
                self.detector
                    .reply_to_accuser(accusation, from, wire, &self.members, &mut self.cx);
            }
            Message::Dead(accusation) => {
                self.on_dead(accusation, Source::Local);
                self.detector
                    .reply_to_accuser(accusation, from, wire, &self.members, &mut self.cx);
            }
            Message::Serf(message) => self.on_serf_message(wire, message),
            Message::Hop(hop) => self.on_hop(hop),
            Message::Path(encoded) => self.on_path_message(encoded),
            Message::HopAck(ack) => {
                self.on_hop_ack(from, *ack);
                self.share_delays();
                self.spreader().flush_state();
            }
            Message::Recipient(_) | Message::BatchOffer(_) => {}
            Message::Checksums(checksums) => self.repair.received = Some(*checksums),
            Message::Digest(digest) => self.legacy.digest = Some(*digest),
            Message::Direct(message) => {
                self.direct
                    .on_datagram(message, &self.members, &mut self.cx)
            }
            Message::DirectAck(id) => self.direct.on_result(*id, Ok(()), &mut self.cx),
            Message::StateDigest(digest) => self.legacy.on_state_digest(
                digest,
                self.states.state_digest(&self.members),
                &self.members,
                &mut self.transport.streams,
                &mut self.cx,
            ),
            Message::State(offer) if offer.changes.is_empty() => Legacy::on_state_offer(
                offer,
                &self.states,
                &self.members,
                &mut self.transport.streams,
                &mut self.cx,
            ),
            Message::State(delta) => self.spreader().on_state(delta, true),
            Message::IndirectDial(dial) => {
                self.transport
                    .on_indirect_dial(from, wire, dial, &self.members, &mut self.cx)
            }
            Message::Refused(refused) => self.detector.on_refused(refused.seq, from),
        }
    }

    pub(super) fn on_serf_message(&mut self, wire: Wire, message: &SerfMessage<'_>) {
        let Self { cx, members, .. } = self;
        let streams = &mut self.transport.streams;
        match message {
            SerfMessage::LeaveIntent(leave) => {
                self.on_intent(leave.node, Intent::leave(leave.ltime), leave.prune);
            }
            SerfMessage::JoinIntent(join) => {
                self.on_intent(join.node, Intent::join(join.ltime), false);
            }
            SerfMessage::UserEvent(event) => self.spreader().on_user_event(event),
            SerfMessage::Query(query) => {
                let to_gossip = self.on_query(query);
                self.spreader().spread_query(to_gossip);
            }
            SerfMessage::QueryResponse(response) => self.query_handler().on_response(response),
            SerfMessage::Relay(relay) => self.query_handler().on_relay(wire, relay),
            SerfMessage::EventOffer(offer) => {
                self.legacy
                    .on_event_offer(offer, &self.events.buffer, members, streams, cx)
            }
            // This node never sends an offer of events, so no request for them is valid.
            SerfMessage::EventRequest(_) => self.cx.counters.dropped_malformed += 1,
        }
    }

    /// Handles a query. Returns it if it is to be passed on.
    pub(super) fn on_query(&mut self, query: &Query<'_>) -> Option<QueuedQuery> {
        let has_joined = self.events.buffer.has_joined();
        self.query_handler().on_query(query, has_joined)
    }

    #[inline]
    fn on_ping(&mut self, from: SocketAddr, wire: Wire, ping: &Ping<'_>) {
        if self
            .members
            .bans
            .blocks_name(ping.source_name, from, &mut self.cx)
        {
            return;
        }
        let notify = self.members.name_if_departed(ping.source_name, &self.cx);
        let to = given_or(ping.source, from);
        // A ping in this node's name from another address reveals a name conflict. The checksums need not show it.
        if ping.source_name == self.cx.name && !same_endpoint(to, self.cx.addr) {
            self.on_claimed(self.cx.me, to);
        }
        let checksums = self.repair.received.take();
        let digest = self.legacy.digest.take();
        // Matching checksums save the lookup of the sender.
        let mut may_be_unknown = checksums.is_none() || !self.events.buffer.has_joined();
        if let Some(theirs) = checksums {
            let differ = self.on_checksums(theirs, |members| {
                members
                    .named(ping.source_name)
                    .filter(|it| it.profile.addr == to)
            });
            may_be_unknown |= differ;
            self.dialler()
                .dial_if_namesake(ping.source_name, (to, wire), differ);
        }
        if may_be_unknown {
            self.dialler().on_probed(ping, from, wire);
        }
        if let Some(theirs) = digest {
            let Self { cx, members, .. } = self;
            let streams = &mut self.transport.streams;
            self.legacy.on_digest(
                (ping.source_name, theirs),
                &self.events.buffer,
                members,
                streams,
                cx,
            );
        }
        let to = self.cx.answer_to(&self.members, ping.source_name, to, wire);
        self.cx.push(Output::Ack {
            seq: ping.seq,
            to: Dest {
                extended: digest.is_some(),
                tree: checksums.is_some(),
                ..to
            },
            notify,
            forwarded: false,
        });
    }

    fn on_indirect_ping(&mut self, from: SocketAddr, wire: Wire, ping: &IndirectPing<'_>) {
        let requester = given_or(ping.source, from);
        if let Some(theirs) = self.repair.received.take() {
            self.on_checksums(theirs, |members| {
                let named = members.named(ping.source_name);
                named.filter(|it| it.profile.addr == requester)
            });
        }
        let Self { cx, members, .. } = self;
        let requester = cx.answer_to(members, ping.source_name, requester, wire);
        let target = cx.dest_named(members, ping.target, ping.target_addr, false);
        self.detector.on_indirect_ping(ping, requester, target, cx);
    }

    #[inline]
    fn on_ack(&mut self, from: SocketAddr, wire: Wire, ack: &Ack<'_>) {
        let checksums = self.repair.received.take();
        let arrival = self.paths.arrival;
        let acked = self
            .detector
            .on_ack(ack.seq, arrival, &self.members, &mut self.cx);
        if !matches!(acked, Acked::Direct { .. }) && arrival.is_direct() {
            self.detector
                .time_ack(ack.seq, from, &self.members, &mut self.cx);
        }
        match acked {
            // The round trip of a detour says nothing about the distance.
            Acked::Detoured { slot, stream } => {
                self.members.on_probe_answered(slot);
                if let Some(stream) = stream {
                    self.transport.streams.abandon(stream, &mut self.cx);
                }
                if let Some(theirs) = checksums {
                    self.on_checksums(theirs, |members| members.get(slot));
                }
            }
            Acked::Census { slot } => return self.paths.prefer_relay(slot),
            Acked::Direct { slot, sent } => {
                self.members.on_probe_answered(slot);
                let coordinates = &mut self.coordinates;
                let cx = &mut self.cx;
                let is_idle = coordinates.on_ack(slot, sent, wire, ack.payload, cx);
                if let Some(record) = self.members.get(slot) {
                    let envelope = &mut self.transport.envelope;
                    envelope.on_probe_answered(&record.profile, cx);
                    round_trips::on_probe_ack(slot, &record.profile, cx.now.since(sent), cx);
                    if is_idle {
                        self.push_pull.redial.on_idle_member(record, cx);
                    }
                }
                self.share_delays();
                if let Some(theirs) = checksums {
                    let round_trip = self.cx.now.since(sent);
                    self.repair_handler().on_probe_ack(theirs, slot, round_trip);
                } else if !self.events.buffer.has_joined() {
                    // Repair begins only after the first push/pull.
                    self.push_pull.exchange_soon(&mut self.cx);
                }
            }
            Acked::Indirect { slot, stream } => {
                // A late ack from the member itself shows that its path works.
                if let Some(record) = self.members.get(slot)
                    && !same_endpoint(record.profile.addr, from)
                {
                    self.paths
                        .on_indirect_answer(slot, &self.members, &mut self.cx);
                }
                if let Some(stream) = stream {
                    self.transport.streams.abandon(stream, &mut self.cx);
                }
            }
            Acked::Helped | Acked::Late => return,
            Acked::Unknown if ack.seq == UNAWAITED_SEQ => return,
            Acked::Unknown if self.members.on_verification_ack(ack.seq, &mut self.cx) => return,
            Acked::Unknown if self.on_farewell_ack(ack.seq) => return,
            Acked::Unknown => {
                // A legacy peer acknowledges a link's packet by answering the ping in it.
                let seq = ack.seq;
                let partial = false;
                let hop = HopAck { seq, partial };
                let is_expected = self.on_hop_ack(from, hop) || self.queries.take_claimant_ack(seq);
                self.cx.counters.dropped_stale_acks += u64::from(!is_expected);
                return;
            }
        }
        self.detector.adjust_health(-1, &mut self.cx);
    }
}
