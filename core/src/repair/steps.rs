//! The steps of repair: comparing checksums, and answering peers.

use super::fetch::MAX_BUDGET;
use super::{Applied, Repair, RequestKind, sites};
use crate::batch::{Batcher, uses_batches};
use crate::broadcast::Broadcast;
use crate::clock::LamportClock;
use crate::context::Cx;
use crate::context::budget::Priority;
use crate::context::delay::Place;
use crate::context::peer::{Peer, PeerId};
use crate::context::timers::Timer;
use crate::events::Events;
use crate::kv::States;
use crate::membership::Members;
use crate::membership::table::record::{Record, State};
use crate::probe::Detector;
use crate::reconcile::{Request, summarize};
use crate::rng::Rng;
use crate::wire::message::{Checksums, Payload, RepairMessage, RepairStep, SyncExtension, Topic};
use crate::wire::native::Items;

/// Repair, with the data that it compares and the parts that it uses while it handles one input.
pub(crate) struct RepairHandler<'a> {
    pub(crate) repair: &'a mut Repair,
    pub(crate) members: &'a mut Members,
    pub(crate) query_clock: &'a mut LamportClock,
    pub(crate) events: &'a mut Events,
    pub(crate) states: &'a mut States,
    pub(crate) broadcast: &'a mut Broadcast,
    pub(crate) batcher: &'a Batcher,
    pub(crate) detector: &'a Detector,
    pub(crate) rng: &'a mut Rng,
    pub(crate) cx: &'a mut Cx,
}

/// A delta from a peer. The caller applies it, and then passes it to [`RepairHandler::on_applied`].
pub(crate) struct Fetched<'a> {
    pub(crate) topic: Topic,
    pub(crate) delta: &'a [u8],
    peer: Peer,
    is_truncated: bool,
    /// The topic's checksum and the count of duplicate events, before the delta is applied.
    checksum: u32,
    duplicates: u64,
}

/// Whether a link retransmits a message of repair.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Delivery {
    /// The message is not retransmitted, because the next probe or gap leads to another. On a link
    /// that drops packets because it is full, checksums always differ, and the retransmissions of
    /// all those guesses would keep it full.
    Once,
    /// The message is retransmitted, because a transfer or a backlog waits for it.
    Reliable,
}

impl RepairHandler<'_> {
    /// Returns the checksums for a ping or an ack; `None` if this node takes no part in repair.
    #[inline(always)]
    pub(crate) fn advertised_checksums(&mut self) -> Option<Checksums> {
        let own = self.compared_checksums()?;
        Some(self.repair.advertise(own, self.cx))
    }

    #[inline(always)]
    fn compared_checksums(&mut self) -> Option<Checksums> {
        let enabled = self.cx.tree && !self.cx.params.push_pull_interval.is_zero();
        if !enabled || !self.events.buffer.has_joined() {
            return None;
        }
        let mut own = self.checksums();
        // While batches are in flight, any two views differ. A repair would only duplicate them.
        if !self.cx.is_running() || self.batcher.is_unsettled(self.cx) {
            own.topics[Topic::Members as usize] = 0;
        }
        Some(own)
    }

    /// Compares the checksums on a probe, and returns the topics that differ; `None` if this node takes no part in
    /// repair. `peer` looks their sender up, which is seldom needed.
    #[inline(always)]
    pub(crate) fn compare<P: Fn(&Members) -> Option<&Record>>(
        &mut self,
        theirs: Checksums,
        peer: &P,
    ) -> Option<impl Iterator<Item = Topic> + use<P>> {
        let own = self.compared_checksums()?;
        // A node that has missed queries would send its own with an outdated time, and peers would
        // refuse them as too old. Repair does not cover queries, so probes carry the clock.
        if theirs.query_clock > own.query_clock && peer(self.members).is_some() {
            let _ = self.query_clock.witness(theirs.query_clock.before(1));
        }
        Some(self.repair.compare(own, theirs, self.cx))
    }

    /// Schedules a repair of the members, from a refutation until local health has recovered. The node may
    /// miss the batches that end a partition, and its next probe may be many intervals away.
    pub(crate) fn plan_catch_up(&mut self) {
        if self.detector.health() > 0 && uses_batches(self.members, self.cx) {
            let at = self.cx.now + self.cx.time_of_probes(1);
            self.cx.timers.set_earlier(Timer::CatchUp, at);
        }
    }

    /// Asks a peer for a summary of its members, if their checksum differs from the last one seen. A match does not end
    /// the checks, because that peer may have missed the same batches.
    pub(crate) fn catch_up(&mut self) {
        let seen = self.repair.last_members_checksum();
        if !self.batcher.is_merging(self.cx)
            && seen != self.checksums().topics[Topic::Members as usize]
            && let Some(peer) = self.random_peer_in_site()
        {
            self.send_repair(
                &peer,
                Topic::Members,
                RepairStep::Continue,
                &[],
                Delivery::Reliable,
            );
            // The members that this node has marked as failed meanwhile can only refute that if it tells a peer.
            if self.members.table().count(State::Dead) > 0 {
                self.send_summary(&peer, Topic::Members, Delivery::Reliable);
            }
        }
        self.plan_catch_up();
    }

    /// Repairs, in both directions, what still differs after a push/pull that this node started.
    pub(crate) fn repair_after_sync(&mut self, theirs: &SyncExtension<'_>) {
        let own = self.checksums();
        let mut checksums = theirs.checksums;
        // The push/pull has just exchanged all members.
        checksums.topics[Topic::Members as usize] = 0;
        for topic in self.repair.compare(own, checksums, self.cx) {
            if let Some(peer) = self.repair_peer(self.members.named(theirs.from)) {
                self.send_summary(&peer, topic, Delivery::Reliable);
                self.send_repair(&peer, topic, RepairStep::Continue, &[], Delivery::Reliable);
            }
        }
    }

    /// Handles a peer's message. Returns its delta, if it has one.
    pub(crate) fn on_message<'a>(&mut self, message: &RepairMessage<'a>) -> Option<Fetched<'a>> {
        let RepairMessage {
            topic, step, body, ..
        } = *message;
        let Some(peer) = self.repair_peer(self.members.named(message.from)) else {
            self.cx.counters.dropped_unknown_member += 1;
            return None;
        };
        self.repair.contacts.on_message(&peer);
        match step {
            RepairStep::Continue => self.send_summary(&peer, topic, Delivery::Reliable),
            RepairStep::Summary => self.on_summary(&peer, topic, body),
            RepairStep::Request { budget } => {
                // On a slow link, requests time out while their answer is still being sent.
                // Answering each again would fill the link with copies.
                if self.repair.may_serve(self.cx)
                    && !self.broadcast.has_unsent_delta(&peer, topic)
                    && let Some(delta) = self.delta(topic, body, budget.min(MAX_BUDGET) as usize)
                {
                    let truncated = delta.truncated;
                    self.send_repair(
                        &peer,
                        topic,
                        RepairStep::Delta { truncated },
                        &delta.list,
                        Delivery::Reliable,
                    );
                }
            }
            RepairStep::Delta { truncated } => {
                return Some(Fetched {
                    topic,
                    delta: body,
                    peer,
                    is_truncated: truncated,
                    checksum: self.checksums().topics[topic as usize],
                    duplicates: self.cx.counters.duplicate_events,
                });
            }
        }
        None
    }

    fn on_summary(&mut self, peer: &Peer, topic: Topic, summary: &[u8]) {
        let addr = peer.dest.addr;
        let is_neighbour = || {
            let neighbours = sites::neighbours(self.broadcast, self.members, self.cx);
            neighbours.iter().any(|neighbour| neighbour.id == peer.id)
        };
        if !self.repair.may_request(topic, addr, is_neighbour, self.cx) {
            return self.repair.fetches.on_ignored_offer(topic, addr);
        }
        // The next piece of a backlog is clocked by the previous one.
        let is_backlog = self.repair.fetches.awaits_summary(topic, addr)
            || self.repair.is_receiving_backlog(topic, self.cx);
        // The peer has paid for its offer, and the request answers it. Only a queue makes that answer a guess too.
        let is_free = is_backlog || !self.cx.is_behind_queue(Place::of_link(peer));
        if !(is_free || self.pay(peer, Priority::Evidence)) || !self.repair.may_serve(self.cx) {
            return;
        }
        let max_listed = self.repair.max_listed(topic, addr);
        let Some(mut request) = Request::comparing(self.entries(topic), summary, max_listed) else {
            return self.repair.on_equal_summary(topic, addr, self.cx);
        };
        request.since = match topic {
            Topic::Members => self.members.clock.time().get(),
            Topic::Events => self.events.log.needed_since().get(),
            Topic::GossipedEvents => self.events.gossiped.floor().get(),
            Topic::State | Topic::ClusterKeys => 0,
        };
        let delivery = match is_backlog {
            true => Delivery::Reliable,
            false => Delivery::Once,
        };
        self.send_request(peer, topic, request, summary.len(), delivery);
    }

    /// Continues the transfer after a delta has been applied.
    pub(crate) fn on_applied(&mut self, fetched: &Fetched<'_>) {
        let Fetched {
            topic,
            delta,
            ref peer,
            is_truncated,
            checksum,
            duplicates: duplicates_before,
        } = *fetched;
        let is_progress = self.checksums().topics[topic as usize] != checksum;
        let fetches = &self.repair.fetches;
        let answers_gaps = !is_truncated && fetches.has_asked_for_gaps(topic, peer.dest.addr);
        // A complete answer to a request for gaps shows that the peer lacks whatever is still
        // missing. A truncated one shows nothing.
        if topic == Topic::Events && answers_gaps {
            self.give_up_gaps(Some(peer.id));
        }
        if topic == Topic::Members && !is_progress {
            // The difference may be a newcomer that no node has admitted. It would keep the
            // checksums apart for as long as this node lists it.
            self.members.unlist_refused();
        }
        let duplicates = self.cx.counters.duplicate_events - duplicates_before;
        let applied = Applied {
            bytes: delta.len(),
            is_truncated,
            is_progress,
            is_mostly_known: duplicates * 2 > Items::<()>::new(delta).count() as u64,
        };
        if self
            .repair
            .on_delta(topic, peer.dest.addr, applied, self.cx)
        {
            self.send_repair(peer, topic, RepairStep::Continue, &[], Delivery::Reliable);
        }
        if is_progress && self.may_pass_on(topic) {
            self.offer_to_neighbours(topic, Some(peer.id));
        }
    }

    /// Sends a summary to the neighbours, except for the one that is the `source` of the new data.
    pub(crate) fn offer_to_neighbours(&mut self, topic: Topic, source: Option<PeerId>) {
        let mut neighbours = self.neighbours();
        neighbours.retain(|neighbour| Some(neighbour.id) != source);
        if self.cx.tree && !neighbours.is_empty() && self.repair.may_serve(self.cx) {
            let summary = summarize(&self.entries(topic), self.rng.next_u64() as u32);
            for neighbour in &neighbours {
                self.send_repair(
                    neighbour,
                    topic,
                    RepairStep::Summary,
                    &summary,
                    Delivery::Reliable,
                );
            }
        }
    }

    #[cold]
    pub(super) fn send_summary(&mut self, to: &Peer, topic: Topic, delivery: Delivery) {
        // While batches are held back, the members differ between any two nodes.
        let is_futile = topic == Topic::Members && self.cx.spares_relays();
        if !is_futile && self.repair.may_serve(self.cx) {
            let summary = summarize(&self.entries(topic), self.rng.next_u64() as u32);
            self.send_repair(to, topic, RepairStep::Summary, &summary, delivery);
        }
    }

    /// Sends a request, and records its fetch.
    ///
    /// `spent` is the size of the summary that has led to the request, or zero if that lists gaps.
    pub(super) fn send_request(
        &mut self,
        to: &Peer,
        topic: Topic,
        request: Request,
        spent: usize,
        delivery: Delivery,
    ) {
        let counters = &mut self.cx.counters;
        counters.differences += 1;
        counters.event_gaps += u64::from(matches!(topic, Topic::Events | Topic::GossipedEvents));
        counters.state_fetches += u64::from(topic == Topic::State);
        let body = request.encode();
        let kind = match spent {
            0 => RequestKind::Gaps,
            _ if request.is_partial => RequestKind::Partial,
            _ => RequestKind::Whole,
        };
        let (addr, spent) = (to.dest.addr, spent + body.len());
        let budget = self.repair.begin(topic, addr, spent, kind, self.cx);
        self.send_repair(to, topic, RepairStep::Request { budget }, &body, delivery);
    }

    pub(super) fn send_repair(
        &mut self,
        to: &Peer,
        topic: Topic,
        step: RepairStep,
        body: &[u8],
        delivery: Delivery,
    ) {
        let name = self.cx.name.clone();
        let message = RepairMessage {
            from: (&name).into(),
            topic,
            step,
            body,
        };
        self.repair.on_sent(body.len(), self.cx);
        if matches!(step, RepairStep::Continue) {
            self.repair.topics[topic as usize].asked = Some(to.dest.addr);
        }
        let payload = Payload::Repair(message);
        match delivery {
            Delivery::Once => self.broadcast.send_once(to, &payload, self.cx),
            Delivery::Reliable => self.broadcast.send(to, &payload, self.cx),
        }
    }
}
