//! Input: passes each message, from a datagram or a stream, to the part that handles it.

use alloc::boxed::Box;
use core::mem;
use core::net::SocketAddr;

use super::Node;
use crate::action::{StreamFailure, StreamId, StreamInput};
use crate::context::dest::{Dest, given_or};
use crate::context::outbox::{Output, StreamContent, StreamWrite};
use crate::context::query::QueuedQuery;
use crate::context::{Cx, Phase};
use crate::intent::Intent;
use crate::journal::Input;
use crate::legacy::push_pull::listed_events;
use crate::legacy::{Legacy, answer_versions};
use crate::membership::{Source, same_endpoint};
use crate::probe::{Acked, round_trips};
use crate::push_pull::identify;
use crate::push_pull::write::is_brief;
use crate::secret;
use crate::time::Instant;
use crate::transport::envelope::KEY_OFFER_SEQ;
use crate::transport::exchange::{self, Closed, Progress};
use crate::transport::kept::KEPT;
use crate::transport::streams::{IDENTIFY_SEQ, Purpose, Role};
use crate::wire::Wire;
use crate::wire::memberlist::{self, Unpacker};
use crate::wire::message::{
    Ack, Direct, DirectKind, HopAck, IndirectPing, Message, Ping, Query, RawName, SerfMessage,
    StateDelta, StreamMessage,
};
use crate::wire::native::{self, MessageError, read_message, read_packet};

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
        if let Some(bytes) = self.transport.accept_datagram(bytes, &mut self.cx) {
            self.receive(from, bytes);
        }
    }

    /// Decrypts a datagram whose label has been removed, and dispatches its messages.
    #[inline(always)]
    pub(super) fn receive(&mut self, from: SocketAddr, bytes: &[u8]) {
        if self.bans.blocks_datagram(from, &self.members, &mut self.cx) {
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
                Ok(message) if self.is_misdirected(message) => return,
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
                        Ok(message) if self.is_misdirected(&message) => break,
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

    /// Returns true, and counts it, if the packet is meant for an earlier owner of this address. The
    /// gossip in it could merge two clusters.
    #[inline(always)]
    fn is_misdirected(&mut self, message: &Message<'_>) -> bool {
        let misdirected = match message {
            Message::Ping(ping) => ping.target != self.cx.name && ping.target != RawName::new(&[]),
            Message::Recipient(id) => *id != self.own_record().profile.id as u16,
            _ => return false,
        };
        self.cx.counters.dropped_misdirected += u64::from(misdirected);
        misdirected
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
                self.broadcast.on_ack(*ack, &self.members, &mut self.cx);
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
            // This node offers no events.
            SerfMessage::EventRequest(_) => self.cx.counters.dropped_malformed += 1,
        }
    }

    /// Handles a query, unless its sender is banned. Returns it if it is to be passed on.
    pub(super) fn on_query(&mut self, query: &Query<'_>) -> Option<QueuedQuery> {
        if self.bans.contains(query.source_name) {
            self.cx.counters.refused_members += 1;
            return None;
        }
        let has_joined = self.events.buffer.has_joined();
        self.query_handler().on_query(query, has_joined)
    }

    #[inline]
    fn on_ping(&mut self, from: SocketAddr, wire: Wire, ping: &Ping<'_>) {
        if self.bans.blocks_name(ping.source_name, from, &mut self.cx) {
            return;
        }
        if self.detector.stalls.are_frequent(&self.cx)
            && self.uses_batches()
            && ping.seq != KEY_OFFER_SEQ
            && self.detector.stalls.is_repeated(ping.seq)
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
            let name = ping.source_name;
            let members = &self.members;
            let cx = &self.cx;
            if self
                .push_pull
                .should_dial_namesake(name, to, differ, members, cx)
            {
                self.exchange(Purpose::Periodic, (to, wire));
            }
        }
        if may_be_unknown {
            self.dialler().on_probed(ping, from, wire);
        }
        if let Some(theirs) = digest {
            let checksum = self.repair_handler().members_checksum();
            let own = (checksum, &self.events.buffer);
            let Self {
                cx,
                members,
                transport,
                ..
            } = self;
            self.legacy.on_digest(
                (ping.source_name, theirs),
                own,
                members,
                &mut transport.streams,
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
        let Self { cx, members, .. } = self;
        let requester = given_or(ping.source, from);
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
                    self.on_checksums(theirs, |members| members.get(slot));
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
            Acked::Unknown if ack.seq == KEY_OFFER_SEQ => return,
            Acked::Unknown if self.members.on_verification_ack(ack.seq, &mut self.cx) => return,
            Acked::Unknown if self.on_farewell_ack(ack.seq) => return,
            Acked::Unknown => {
                // A legacy peer acknowledges a link's packet by answering the ping in it.
                let seq = ack.seq;
                let partial = false;
                let hop = HopAck { seq, partial };
                let is_expected = self.broadcast.on_ack(hop, &self.members, &mut self.cx)
                    || self.queries.take_claimant_ack(seq);
                self.cx.counters.dropped_stale_acks += u64::from(!is_expected);
                return;
            }
        }
        self.detector.adjust_health(-1, &mut self.cx);
    }

    /// Registers an inbound connection. Use the returned id for its inputs until
    /// [`Action::CloseStream`](crate::Action::CloseStream).
    ///
    /// At the connection limit, a stream that has sent no request for one second is evicted.
    /// Returns `None` if the connection is rejected; the caller must then close it.
    pub fn accept_stream(&mut self, from: SocketAddr, now: Instant) -> Option<StreamId> {
        self.begin_input(now, || Input::Accept { from });
        if self.cx.phase == Phase::Stopped {
            return None;
        }
        if self.transport.streams.is_full(&self.cx) {
            match self.transport.streams.silent(&self.cx) {
                Some(silent) => self.time_out_stream(silent),
                None => {
                    self.cx.counters.refused_streams += 1;
                    return None;
                }
            }
        }
        Some(self.transport.streams.accept(from, &mut self.cx))
    }

    /// Processes a stream input. Inputs for closed streams are ignored. Never fires a timer.
    pub fn handle_stream(&mut self, id: StreamId, input: StreamInput<'_>, now: Instant) {
        self.begin_input(now, || Input::stream(id, input));
        if self.transport.is_tunnel(id) {
            return self.on_tunnel_input(id, input);
        }
        self.transport.resume_if_kept(id, input, &mut self.cx);
        let closed = match self.transport.on_stream_input(id, input, &mut self.cx) {
            Progress::Pending => return,
            Progress::Closed(closed) => Some(closed),
            Progress::Message(bytes) => self.on_stream_message(id, bytes, false),
            Progress::Frame {
                mut bytes,
                len,
                dialled,
            } => {
                let closed = self.on_frame(id, &mut bytes[..len], dialled);
                if self.keyring().is_some() {
                    secret::truncate(&mut bytes, 0);
                }
                closed
            }
        };
        self.on_stream_closed(closed);
    }

    fn on_frame(&mut self, id: StreamId, frame: &mut [u8], dialled: bool) -> Option<Closed> {
        let envelope = &mut self.transport.envelope;
        match envelope.unwrap_frame(frame, dialled, &mut self.cx) {
            Ok((message, exposed)) => {
                let closed = self.on_stream_message(id, message, exposed);
                self.transport.envelope.expose(false);
                closed
            }
            // The refusal is encrypted: failing to decrypt it shows the peer that the keys differ.
            Err(fault) => self.transport.refuse_stream(id, fault, true, &mut self.cx),
        }
    }

    /// `exposed` is true if the message arrived in plaintext although this node has keys.
    fn on_stream_message(&mut self, id: StreamId, bytes: &[u8], exposed: bool) -> Option<Closed> {
        let stream = self.transport.streams.get(id)?;
        let role = stream.role.clone();
        let peer = stream.peer;
        let mut unpacker = Unpacker::new();
        let (wire, message) = exchange::decode(bytes, peer, &mut unpacker, &mut self.cx);
        if exposed && !matches!(message, Ok(StreamMessage::Refusal(_))) {
            // HashiCorp Serf reports the cause itself if it cannot decrypt the reply.
            let sealed = wire == Wire::Memberlist;
            let fault = StreamFailure::Undecryptable;
            let cx = &mut self.cx;
            return self.transport.refuse_stream(id, fault, sealed, cx);
        }
        let to = StreamWrite {
            id,
            wire,
            key: self.transport.envelope.key_in_hand,
            dialled: false,
        };
        let reply = |content, cx: &mut Cx| cx.push(Output::Write(to, content));
        let ended = match (&role, message) {
            (_, Err(fault)) => Err(fault),
            (_, Ok(message))
                if self
                    .bans
                    .blocks_stream(&message, peer, wire, &self.members, &self.cx) =>
            {
                Err(StreamFailure::NotAdmitted)
            }
            (Role::Inbound, Ok(StreamMessage::Ping(ping))) if ping.target == self.cx.name => {
                if ping.seq != IDENTIFY_SEQ {
                    self.dialler().on_probed(&ping, peer, wire);
                }
                let members = &self.members;
                let cx = &mut self.cx;
                let references = identify::references(&ping, members, &mut self.push_pull.rng, cx);
                reply(StreamContent::Ack(ping.seq, references), cx);
                Ok(())
            }
            (Role::Inbound, Ok(StreamMessage::Tunnel(ping))) if ping.target == self.cx.name => {
                let member = self.members.named(ping.source_name);
                match member.filter(|member| member.profile.addr == ping.source) {
                    Some(member) => {
                        self.transport
                            .accept_tunnel(id, &member.profile, &mut self.cx);
                        return None;
                    }
                    None => Err(StreamFailure::Declined),
                }
            }
            (Role::Inbound, Ok(StreamMessage::Serf(message))) => {
                self.on_serf_message(wire, &message);
                Ok(())
            }
            (Role::Inbound, Ok(StreamMessage::Direct(message))) => {
                return self.on_streamed_message(to, &message, DirectKind::Message);
            }
            (Role::Inbound, Ok(StreamMessage::Call(message, kind))) => {
                return self.on_streamed_message(to, &message, kind);
            }
            (Role::Direct(message), Ok(StreamMessage::Ack(ack))) if ack.seq == *message as u32 => {
                if ack.payload == KEPT {
                    return self.transport.keep_stream(id, &mut self.cx);
                }
                Ok(())
            }
            (Role::Inbound, Ok(StreamMessage::Sync(sync))) => {
                self.merge(&sync, peer, wire, false).map(|()| {
                    self.cx.counters.syncs_answered += 1;
                    let unknown = match &self.admission {
                        Some(admission) => {
                            admission.unknown_names(&sync, peer, wire, &self.members, &self.cx)
                        }
                        None => Box::default(),
                    };
                    let join = sync.join;
                    let brief = is_brief(&sync, wire, &self.cx);
                    reply(
                        StreamContent::Sync {
                            join,
                            brief,
                            unknown,
                            known_events: listed_events(&sync, wire, &self.cx),
                        },
                        &mut self.cx,
                    );
                })
            }
            (Role::Sync { purpose, .. }, Ok(StreamMessage::Sync(sync))) => {
                self.merge_reply(*purpose, &sync, peer, wire)
            }
            (Role::Identify { target, .. }, Ok(StreamMessage::Ack(ack))) => {
                match identify::is_foreign(ack.payload, target, &self.members, &self.cx) {
                    true if !self.push_pull.redial.remembers(peer) => {
                        Err(StreamFailure::OtherCluster)
                    }
                    _ => Ok(()),
                }
            }
            (Role::Ping { seq, .. }, Ok(StreamMessage::Ack(ack))) if ack.seq == *seq => Ok(()),
            (Role::Inbound, Ok(StreamMessage::StateVersions(versions))) => {
                let list = answer_versions(versions, &self.states, &self.members, &self.cx).into();
                reply(StreamContent::States(list), &mut self.cx);
                Ok(())
            }
            (Role::State, Ok(StreamMessage::State(states))) => {
                for delta in native::Items::<StateDelta<'_>>::new(states).flatten() {
                    self.spreader().on_state(&delta, true);
                }
                Ok(())
            }
            (_, Ok(StreamMessage::Refusal(reason))) if role != Role::Inbound => {
                return self.transport.on_refusal(id, peer, reason, &mut self.cx);
            }
            (_, Ok(_)) => Err(StreamFailure::Protocol),
        };
        let cx = &mut self.cx;
        match ended {
            Ok(()) => self.transport.close_stream(id, Ok(()), cx),
            Err(fault) => {
                // HashiCorp Serf would report a plaintext refusal as an encryption error.
                let sealed = fault == StreamFailure::NotAdmitted && wire == Wire::Memberlist;
                self.transport.refuse_stream_in(wire, id, fault, sealed, cx)
            }
        }
    }

    fn on_streamed_message(
        &mut self,
        stream: StreamWrite,
        message: &Direct<'_>,
        kind: DirectKind,
    ) -> Option<Closed> {
        let Self { cx, members, .. } = self;
        self.direct
            .on_streamed_message(stream, message, kind, members, &mut self.transport, cx)
    }
}
