//! Input from pings and acks, which also carry checksums, coordinates and signs of delay.

use core::net::SocketAddr;

use super::Node;
use crate::context::delay::Place;
use crate::context::delay::pings::Purpose;
use crate::context::dest::{Dest, given_or};
use crate::context::outbox::Output;
use crate::membership::same_endpoint;
use crate::membership::table::record::Record;
use crate::probe::{Acked, round_trips};
use crate::transport::UNAWAITED_SEQ;
use crate::wire::Wire;
use crate::wire::message::{Ack, HopAck, IndirectPing, Ping};

impl Node {
    #[inline]
    pub(super) fn on_ping(&mut self, from: SocketAddr, wire: Wire, ping: &Ping<'_>) {
        if self
            .members
            .bans
            .blocks_name(ping.source_name, from, &mut self.cx)
        {
            return;
        }
        let notify = self.members.name_to_notify(ping.source_name, &self.cx);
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

    pub(super) fn on_indirect_ping(
        &mut self,
        from: SocketAddr,
        wire: Wire,
        ping: &IndirectPing<'_>,
    ) {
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
    pub(super) fn on_ack(&mut self, from: SocketAddr, wire: Wire, ack: &Ack<'_>) {
        let checksums = self.repair.received.take();
        let arrival = self.paths.arrival;
        let acked = self
            .detector
            .on_ack(ack.seq, arrival, &self.members, &mut self.cx);
        if !matches!(acked, Acked::Direct { .. }) && arrival.is_direct() {
            let Self { cx, members, .. } = self;
            if self.detector.time_ack(ack.seq, from, members, cx) == Some(Purpose::Delay) {
                return;
            }
        }
        match acked {
            // The round trip of a detour says nothing about the distance.
            Acked::Detoured { slot, stream } => {
                self.members.on_probe_answered(slot);
                self.members.on_answer(slot, &mut self.cx);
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
                self.members.on_answer(slot, &mut self.cx);
                let coordinates = &mut self.coordinates;
                let cx = &mut self.cx;
                let is_idle = coordinates.on_ack(slot, sent, wire, ack.payload, cx);
                if let Some(record) = self.members.get(slot) {
                    let envelope = &mut self.transport.envelope;
                    envelope.on_probe_answered(&record.profile, cx);
                    round_trips::on_probe_ack(&record.profile, cx.now.since(sent), cx);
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
            Acked::Indirect { slot, stream, sent } => {
                self.members.on_answer(slot, &mut self.cx);
                if let Some(stream) = stream {
                    self.transport.streams.abandon(stream, &mut self.cx);
                }
                // A late ack from the member itself shows that its path works.
                let is_sender = |it: &&Record| same_endpoint(it.profile.addr, from);
                if let Some(sender) = self.members.get(slot).filter(is_sender) {
                    let round_trip = self.cx.now.since(sent);
                    if round_trip <= self.cx.params.probe_timeout {
                        self.cx
                            .on_lost_packet(Place::of_member(&sender.profile), false);
                    }
                    // Under heavy loss most probes end here, and repair would hardly ever begin.
                    if let Some(theirs) = checksums {
                        self.repair_handler().on_probe_ack(theirs, slot, round_trip);
                    }
                } else {
                    self.paths.on_silent(slot, &self.members, &mut self.cx);
                }
            }
            Acked::Helped | Acked::Late => return,
            Acked::Unknown if ack.seq == UNAWAITED_SEQ => {
                if let Some(theirs) = checksums {
                    self.on_checksums(theirs, |members| members.live_at(from).map(|it| it.1));
                }
                return;
            }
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
