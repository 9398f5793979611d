//! Connects [`broadcast`](crate::broadcast) and [`repair`](crate::repair) to the parts whose data
//! they carry.
//!
//! For repair, each topic provides a checksum, its entries, a delta and a way to apply one.

use alloc::vec::Vec;

use super::Node;
use crate::context::peer::Peer;
use crate::context::timers::Timer;
use crate::events::Past;
use crate::keyring::report::KeyOperation;
use crate::membership::table::record::{Record, State};
use crate::membership::{MemberItem, Source};
use crate::message::{
    Checksums, Hop, Message, Payload, RepairMessage, RepairStep, SerfMessage, StateDelta,
    SyncExtension, Topic,
};
use crate::repair::reconcile::{Delta, Entry, Request, summarize};
use crate::repair::{GAP_TIMEOUT_PROBES, MAX_BUDGET, gap_delay, watch_gaps};
use crate::wire::native::Items;

/// The bits of a checksum that are sent: a varint of four bytes.
const CHECKSUM_MASK: u32 = (1 << 28) - 1;

impl Node {
    #[inline(never)]
    pub(super) fn on_hop(&mut self, hop: &Hop<'_>) {
        for bytes in self.broadcast.on_hop(hop, &self.members, &mut self.cx) {
            match Payload::decode(bytes) {
                Some(Payload::Fragment(fragment) | Payload::BatchFragment(fragment)) => {
                    if let Some(whole) = self.broadcast.reassemble(&fragment, &self.cx) {
                        self.on_payload(Payload::decode(&whole));
                    }
                }
                payload => self.on_payload(payload),
            }
        }
    }

    fn on_payload(&mut self, payload: Option<Payload<'_>>) {
        let Self {
            cx,
            members,
            events,
            ..
        } = self;
        match payload {
            Some(Payload::Event(chained, sender)) => {
                events.on_chained_event(&chained, sender, Some(0), cx);
                self.deliver_events();
            }
            Some(Payload::GossipedEvent(event)) => {
                if events.on_gossiped_event(&event, cx).is_some() {
                    self.forward_to_legacy(&Message::Serf(SerfMessage::UserEvent(event)));
                }
            }
            Some(Payload::Query(query)) if KeyOperation::is_asked_by(query.name) => {
                cx.counters.dropped_key_operations += 1;
            }
            Some(Payload::Query(query)) => {
                // A legacy member's gossip can bring the query first, and that copy is not forwarded.
                self.on_query(&query);
                if self.queries.buffer.contains(query.key()) {
                    self.forward_to_legacy(&Message::Serf(SerfMessage::Query(query)));
                }
            }
            Some(Payload::Response(response)) => self.query_handler().on_response(&response),
            Some(Payload::State(delta)) => self.on_state(&delta, false),
            Some(Payload::ClusterKeys { from, changes }) => {
                if self.admission.is_none() || members.named(from).is_some() {
                    self.states.apply_cluster(changes, Some(from), members, cx);
                    self.flush_state();
                }
            }
            Some(Payload::Batch(batch)) => self.on_batch(&batch),
            Some(Payload::Tags(alive)) => self.on_tags(&alive),
            Some(Payload::Repair(message)) => self.on_repair(&message),
            Some(Payload::Direct(message, kind)) => self.on_linked_message(&message, kind),
            Some(Payload::Receipt(id)) => self.direct.on_result(id, Ok(()), cx),
            Some(Payload::Fragment(_) | Payload::BatchFragment(_)) | None => {
                cx.counters.skipped_unknown += 1
            }
        }
    }

    /// Returns the checksums for a ping or an ack; `None` if this node takes no part in repair.
    #[inline]
    pub(super) fn advertised_checksums(&mut self) -> Option<Checksums> {
        let own = self.compared_checksums()?;
        Some(self.repair.advertise(own, &self.cx))
    }

    #[inline]
    fn compared_checksums(&mut self) -> Option<Checksums> {
        let enabled = self.cx.tree && !self.cx.params.push_pull_interval.is_zero();
        if !enabled || !self.events.buffer.has_joined() {
            return None;
        }
        let mut own = self.checksums();
        if !self.cx.is_running() || self.batcher.is_unsettled(&self.cx) {
            own.topics[Topic::Members as usize] = 0;
        }
        Some(own)
    }

    /// Sends a summary of each topic that differs. `peer` looks the member up, which is seldom needed.
    /// Returns true if the members differ.
    #[inline]
    pub(super) fn on_checksums(
        &mut self,
        theirs: Checksums,
        peer: impl Fn(&Self) -> Option<&Record>,
    ) -> bool {
        let Some(own) = self.compared_checksums() else {
            return false;
        };
        if theirs.query_clock > own.query_clock && peer(self).is_some() {
            let _ = self.queries.clock.witness(theirs.query_clock.before(1));
        }
        let mut members_differ = false;
        for topic in self.repair.compare(own, theirs, &self.cx) {
            members_differ |= topic == Topic::Members;
            if let Some(peer) = self.repair_peer(peer(self)) {
                self.send_summary(&peer, topic);
            }
        }
        members_differ
    }

    /// Schedules a repair of the members, from a refutation until local health has recovered. The node may
    /// miss the batches that end a partition, and its next probe may be many intervals away.
    pub(super) fn plan_catch_up(&mut self) {
        if self.detector.health() > 0 && self.uses_batches() {
            let at = self.cx.now + self.cx.params.probe_interval;
            self.cx.timers.set_earlier(Timer::CatchUp, at);
        }
    }

    /// Asks a random peer for a summary of its members, unless their checksum has matched a peer's.
    pub(super) fn catch_up(&mut self) {
        if self.repair.last_members_checksum() != self.checksums().topics[Topic::Members as usize]
            && let Some(peer) = self.random_repair_peer()
        {
            self.send_repair(&peer, Topic::Members, RepairStep::Continue, &[]);
            self.plan_catch_up();
        }
    }

    /// Repairs, in both directions, what still differs after a push/pull that this node started.
    pub(super) fn repair_after_sync(&mut self, theirs: &SyncExtension<'_>) {
        let own = self.checksums();
        let mut checksums = theirs.checksums;
        checksums.topics[Topic::Members as usize] = 0;
        for topic in self.repair.compare(own, checksums, &self.cx) {
            if let Some(peer) = self.repair_peer(self.members.named(theirs.from)) {
                self.send_summary(&peer, topic);
                self.send_repair(&peer, topic, RepairStep::Continue, &[]);
            }
        }
    }

    /// Asks a random peer for the gaps that retransmission has not closed, and gives up old ones.
    pub(super) fn repair_gaps(&mut self) {
        let age = gap_delay(&self.cx);
        let now = self.cx.now;
        let timeout = self.cx.params.probe_interval * GAP_TIMEOUT_PROBES;
        self.events.log.expire(timeout, now);
        self.deliver_events();
        let events = self.events.log.gaps(age, now);
        let states = self.states.gaps(age, timeout, &self.members, now);
        for (topic, gaps) in [(Topic::Events, events), (Topic::State, states)] {
            if gaps.is_empty() || self.repair.is_awaiting(topic, &self.cx) {
                continue;
            }
            if let Some(peer) = self.random_repair_peer() {
                self.send_request(&peer, topic, Request::listing(gaps), 0);
            }
        }
        if self.states.has_gaps() {
            watch_gaps(&mut self.cx);
        }
    }

    fn on_repair(&mut self, message: &RepairMessage<'_>) {
        let RepairMessage {
            topic, step, body, ..
        } = *message;
        let Some(peer) = self.repair_peer(self.members.named(message.from)) else {
            self.cx.counters.dropped_unknown_member += 1;
            return;
        };
        match step {
            RepairStep::Continue => self.send_summary(&peer, topic),
            RepairStep::Summary => {
                if self.repair.may_request(topic, &self.cx)
                    && self.repair.may_serve(&mut self.cx)
                    && let Some(mut request) = Request::comparing(self.entries(topic), body)
                {
                    request.since = match topic {
                        Topic::Members => self.member_clock.time().get(),
                        Topic::Events => self.events.log.floor().get(),
                        Topic::GossipedEvents => self.events.gossiped.floor().get(),
                        Topic::State | Topic::ClusterKeys => 0,
                    };
                    self.send_request(&peer, topic, request, body.len());
                }
            }
            RepairStep::Request { budget } => {
                // On a slow link, requests time out while their answer is still being sent.
                // Answering each again would fill the link with copies.
                if self.repair.may_serve(&mut self.cx)
                    && !self.broadcast.has_unsent_delta(&peer, topic)
                    && let Some(delta) = self.delta(topic, body, budget.min(MAX_BUDGET) as usize)
                {
                    let truncated = delta.truncated;
                    self.send_repair(&peer, topic, RepairStep::Delta { truncated }, &delta.list);
                }
            }
            RepairStep::Delta { truncated } => {
                let checksum =
                    |node: &mut Self| node.checksums().topics.get(topic as usize).copied();
                let before = checksum(self);
                self.apply(topic, body);
                if topic == Topic::Members
                    && checksum(self) == before
                    && let Some(admission) = &mut self.admission
                {
                    admission.unlist_refused();
                }
                if before.is_some() && checksum(self) == before {
                    return self.repair.on_no_progress(topic, body.len(), &self.cx);
                }
                self.repair.on_progress(topic, body.len());
                if truncated {
                    self.send_repair(&peer, topic, RepairStep::Continue, &[]);
                }
            }
        }
    }

    #[cold]
    fn send_summary(&mut self, to: &Peer, topic: Topic) {
        if self.repair.may_serve(&mut self.cx) {
            let summary = summarize(&self.entries(topic), self.push_pull.draw() as u32);
            self.send_repair(to, topic, RepairStep::Summary, &summary);
        }
    }

    /// `spent` is the size of the summary that has led to the request.
    fn send_request(&mut self, to: &Peer, topic: Topic, request: Request, spent: usize) {
        let counters = &mut self.cx.counters;
        counters.differences += 1;
        counters.event_gaps += u64::from(matches!(topic, Topic::Events | Topic::GossipedEvents));
        counters.state_fetches += u64::from(topic == Topic::State);
        let body = request.encode();
        let budget = self.repair.begin(topic, spent + body.len(), &self.cx);
        self.send_repair(to, topic, RepairStep::Request { budget }, &body);
    }

    fn send_repair(&mut self, to: &Peer, topic: Topic, step: RepairStep, body: &[u8]) {
        let name = self.cx.name.clone();
        let message = RepairMessage {
            from: (&name).into(),
            topic,
            step,
            body,
        };
        self.repair.on_sent(body.len(), &mut self.cx);
        self.broadcast
            .send(to, &Payload::Repair(message), &mut self.cx);
    }

    fn random_repair_peer(&mut self) -> Option<Peer> {
        let able = |_, it: &Record| it.state() == State::Alive && it.profile.tree;
        let key = self.push_pull.draw();
        self.repair_peer(self.members.random(key, &self.cx, able))
    }

    fn repair_peer(&self, member: Option<&Record>) -> Option<Peer> {
        let profile = &member?.profile;
        let able = self.cx.tree && profile.tree && profile.name != self.cx.name;
        able.then(|| Peer::member(profile, &self.cx))
    }

    /// Returns a hash of the live members and the member clock.
    #[inline]
    pub(super) fn members_checksum(&self) -> u64 {
        let refused = self.admission.as_ref().map_or(0, |it| it.live_digest());
        let live = self.members.table().live_digest().wrapping_add(refused);
        live.wrapping_add(self.member_clock.time().get())
    }

    /// Returns a hash of the live members' metadata. The digests of earlier releases do not cover it.
    #[inline]
    fn meta_checksum(&self) -> u64 {
        let refused = self.admission.iter().flat_map(|it| it.refused_records());
        let listed = self.members.table().meta_digest();
        refused.fold(listed, |sum, it| sum.wrapping_add(it.meta_share()))
    }

    #[inline]
    pub(super) fn checksums(&mut self) -> Checksums {
        let sums = [
            self.members_checksum().wrapping_add(self.meta_checksum()),
            self.events.log.checksum(),
            self.states.state_digest(&self.members).into(),
            self.events.gossiped.checksum(),
            self.states.cluster().map_or(0, |it| it.checksum()),
        ];
        let mut topics = sums.map(|sum| (sum as u32 & CHECKSUM_MASK).max(1));
        if self.cx.params.state_size_limit == 0 {
            topics[Topic::State as usize] = 0;
            topics[Topic::ClusterKeys as usize] = 0;
        }
        let query_clock = self.queries.clock.time();
        Checksums {
            topics,
            query_clock,
        }
    }

    fn entries(&self, topic: Topic) -> Vec<Entry> {
        match topic {
            Topic::Members => {
                let refused = self.admission.iter().flat_map(|it| it.refused_records());
                self.members.entries(refused, self.member_clock.time())
            }
            Topic::Events => self.events.log.entries(),
            Topic::State => self.states.entries(&self.members),
            Topic::GossipedEvents => self.events.gossiped.entries(),
            Topic::ClusterKeys => self.states.cluster_entries(),
        }
    }

    /// Returns `None` if the request is malformed.
    fn delta(&self, topic: Topic, body: &[u8], budget: usize) -> Option<Delta> {
        let Self {
            cx,
            members,
            events,
            member_clock,
            ..
        } = self;
        let request = || Request::decode(body);
        let mut out = Delta::new(budget);
        match topic {
            Topic::Members => members.delta(&request()?, member_clock.time(), &mut out),
            Topic::Events => {
                events
                    .log
                    .delta(&request()?, cx.params.gossip_interval, cx.now, &mut out)
            }
            Topic::State => self.states.delta(&request()?, members, cx.now, &mut out),
            Topic::GossipedEvents => events.gossiped.delta(&request()?, &events.buffer, &mut out),
            Topic::ClusterKeys => self.states.cluster_delta(&request()?, &mut out),
        }
        Some(out)
    }

    fn apply(&mut self, topic: Topic, delta: &[u8]) {
        match topic {
            Topic::Members => {
                let entries = Items::new(delta).flatten().filter_map(|item| match item {
                    MemberItem::Member(entry) => Some(entry),
                    MemberItem::Clock(time) => {
                        let _ = self.member_clock.witness(time.before(1));
                        None
                    }
                });
                let entries: Vec<Result<_, ()>> = entries.map(Ok).collect();
                // A node that lacked this much has missed batches. Otherwise the root may lack it too.
                let source = match delta.len() > self.cx.packet_capacity {
                    true => Source::Cluster,
                    false => Source::Local,
                };
                self.merge_entries(entries.into_iter(), source, |_, _| false, |_, ()| ());
            }
            Topic::Events => {
                self.events.apply_log(delta, Past::default(), &mut self.cx);
                self.deliver_events();
            }
            Topic::State => {
                for delta in Items::<StateDelta<'_>>::new(delta).flatten() {
                    self.on_state(&delta, false);
                }
            }
            Topic::GossipedEvents => self.events.apply_gossiped(delta, &mut self.cx),
            Topic::ClusterKeys => {
                self.states
                    .apply_cluster(delta, None, &self.members, &mut self.cx);
                self.flush_state();
            }
        }
    }
}
