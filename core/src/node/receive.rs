//! Input from datagrams, direct or on a detour: passes each message to the part that handles it.

use core::mem;
use core::net::SocketAddr;

use super::Node;
use crate::context::Phase;
use crate::context::query::QueuedQuery;
use crate::intent::Intent;
use crate::journal::Input;
use crate::legacy::Legacy;
use crate::member::Slot;
use crate::membership::Source;
use crate::paths::{Arrival, Content, Received};
use crate::time::Instant;
use crate::wire::message::{Message, Query, SerfMessage};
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
            Some(Received::Detoured {
                from,
                arrival,
                content,
                new_path,
            }) => {
                // A search would find no new path any more, so a silent link would keep waiting.
                if let Some(peer) = new_path
                    && let Some(record) = self.members.get(peer)
                    && self.broadcast.is_silent(record.profile.id)
                {
                    self.on_new_path(peer);
                }
                match content {
                    Content::Datagram(datagram) => self.receive_detoured(from, arrival, datagram),
                    Content::Fragment(fragment) => {
                        if let Some(datagram) = self.broadcast.reassemble(&fragment, &self.cx) {
                            self.receive_detoured(from, arrival, &datagram);
                        }
                    }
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
        self.search_for_failing_links();
    }

    /// Looks for paths to the peers whose links keep failing, if a detour shows that there may be some. Those links
    /// come last in the budget, so they may not time out again before their items expire.
    pub(super) fn search_for_failing_links(&mut self) {
        if !self.paths.has_detours() {
            return;
        }
        let Self { cx, members, .. } = self;
        for peer in self.broadcast.failing_members(members) {
            let addr = members.get(peer).map(|record| record.profile.addr);
            if addr.is_some_and(|addr| self.paths.has_room_to_search(addr)) {
                self.paths.on_link_timeout(peer, members, cx);
            }
        }
    }

    /// Reads a datagram as if it had come from `from` directly, so the label, bans and keys apply as always.
    #[inline(never)]
    pub(super) fn receive_detoured(&mut self, from: SocketAddr, arrival: Arrival, datagram: &[u8]) {
        let Some(unlabelled) = self.transport.envelope.unlabel(datagram) else {
            self.cx.counters.dropped_other_cluster += 1;
            return;
        };
        // No search reports a detour that was adopted, and a failing link may wait many seconds for its next poll.
        let peer = self.paths.peer_of_new_detour(from, &self.cx);
        if let Some(record) = peer.and_then(|slot| self.members.get(slot))
            && self.broadcast.is_silent(record.profile.id)
        {
            self.broadcast.resend(record.profile.id, &mut self.cx);
        }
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
            Message::Checksums(checksums) => self.repair.on_checksums(*checksums, from, &self.cx),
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
}
