//! Rebroadcasting membership updates, and pulling them instead during a burst.
//!
//! Gossip sends each update a dozen times in packets of fixed size, which takes minutes after a
//! partition of thousands. A node with more updates than a packet holds therefore gossips an offer.
//! The receiver answers with a [repair](crate::repair) request: a Bloom filter of the updates
//! that it has seen recently. The delta is a batch of the others, so each node receives each update
//! about once.
//!
//! While batches arrive, gossip carries only urgent updates: a node's own findings, and refutations.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::bloom::Bloom;
use super::recent::Recent;
use super::{Gossip, accusation, retransmit_limit};
use crate::context::Cx;
use crate::intent::{Intent, QueuedIntent};
use crate::member::Slot;
use crate::membership::Members;
use crate::membership::suspicion::accuser::Accuser;
use crate::membership::table::record::State;
use crate::message::{Message, RawName, SerfMessage};
use crate::time::Instant;
use crate::wire::native::PacketWriter;

/// About as many members as one packet has room for.
const BURST_THRESHOLD: usize = 32;

/// In a storm, packets tell of no more members than a round of them has room for.
const MOST_URGENT: usize = 4 * BURST_THRESHOLD;

/// For so many gossip intervals news can be fetched: it is at 10,000 nodes by then.
const OFFERED: u32 = 12;

/// For so many a node says that it has heard it: others have heard it later, and still offer it.
const REMEMBERED: u32 = 18;

/// A storm lasts for so many after a batch, if there was much news in as many before.
const LASTS: u32 = 5;

/// Gossip keeps carrying all updates if more than one in this many members is a legacy member.
const MEMBERS_PER_LEGACY: usize = 16;

/// What a piece of news is about.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
struct Topic {
    member: Slot,
    /// On whose word something is believed of it; `None` if it is about its intent.
    by: Option<Accuser>,
}

/// What a node has to offer, and when it fetches.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Burst {
    /// Until then news is left to batches.
    until: Instant,
    /// Packets of gossip that are still to say that there is much news here.
    pub(super) offers: u32,
    /// Until then something urgent may wait to be told.
    urgent_until: Instant,
    /// How many members this node knew when it last announced itself in a storm.
    announced_among: usize,
    recent: Recent<Topic>,
    /// What was fetched and was no news.
    passed_over: Recent<()>,
}

impl Gossip {
    /// Passes on what is believed of another member from now on, on the word of `by`. What is
    /// `urgent` goes into packets in a storm, too.
    pub(crate) fn rebroadcast(
        &mut self,
        member: Slot,
        by: Accuser,
        urgent: bool,
        members: &Members,
        cx: &mut Cx,
    ) {
        self.remember(
            Topic {
                member,
                by: Some(by),
            },
            members,
            cx,
        );
        if urgent {
            self.storm.urgent_until = cx.now + intervals(LASTS, cx);
        }
        let in_packets = urgent && self.updates.len() < MOST_URGENT;
        if self.is_pulling(members, cx) && !in_packets {
            self.updates.remove(member);
        } else {
            self.broadcast(member, by, cx);
        }
        self.offer_if_much(members, cx);
    }

    /// Passes on that a member stays or leaves; it has no slot if it is not known.
    pub(crate) fn rebroadcast_intent(
        &mut self,
        slot: Option<Slot>,
        queued: QueuedIntent,
        members: &Members,
        cx: &mut Cx,
    ) {
        // Batches are written from the table, which has neither strangers nor the wish to prune.
        let slot = slot.filter(|_| !queued.prune);
        if let Some(member) = slot {
            self.remember(Topic { member, by: None }, members, cx);
        }
        // That a stranger stays is left to those who know it.
        if !self.is_pulling(members, cx) || slot.is_none() && queued.intent.is_leave() {
            self.queue_intent(members.shared(queued), cx);
        }
        self.offer_if_much(members, cx);
    }

    fn remember(&mut self, topic: Topic, members: &Members, cx: &Cx) {
        if let Some(hash) = message(topic, members).as_ref().and_then(hash) {
            self.storm
                .recent
                .push(hash, topic, intervals(1, cx), cx.now);
        }
    }

    /// Returns true while updates are left to batches.
    pub(crate) fn is_pulling(&self, members: &Members, cx: &Cx) -> bool {
        cx.now < self.storm.until && batches_suffice(members, cx)
    }

    /// Returns true during a burst, and for as long afterwards as its dead members receive gossip.
    pub(crate) fn was_pulling(&self, members: &Members, cx: &Cx) -> bool {
        self.storm.until != Instant::ZERO
            && cx.now < self.storm.until + cx.params.gossip_to_dead
            && batches_suffice(members, cx)
    }

    /// Whether there is more to pass on than packets are good for.
    pub(crate) fn has_much(&self, members: &Members, cx: &Cx) -> bool {
        self.updates.len().max(self.queues.intents.len()) > BURST_THRESHOLD
            || self.is_pulling(members, cx)
    }

    /// Returns true while many updates are still arriving. A backlog of old ones does not count.
    pub(crate) fn is_in_burst(&self, members: &Members, cx: &Cx) -> bool {
        self.is_pulling(members, cx) || self.storm.offers > 0 && self.has_much(members, cx)
    }

    fn offer_if_much(&mut self, members: &Members, cx: &mut Cx) {
        if !self.has_much(members, cx) {
            return;
        }
        self.storm.offers = retransmit_limit(members, cx);
        self.arm(cx);
        // Who is known to few gets few offers, and those whom it told of itself may have known as few.
        let known = members.table().len();
        if known > 2 * self.storm.announced_among {
            self.storm.announced_among = known;
            self.broadcast(cx.me, Accuser::member(cx.me), cx);
        }
    }

    /// What this node need not hear again, as a [`Bloom`] filter.
    pub(crate) fn known(&mut self, cx: &Cx) -> Box<[u8]> {
        self.expire_recent(cx);
        let Burst {
            recent,
            passed_over,
            ..
        } = &self.storm;
        let count = recent.len() + passed_over.len();
        Bloom::write(
            self.rng.next_u64(),
            count,
            recent.hashes().chain(passed_over.hashes()),
        )
    }

    /// Gives back the memory of news that nobody offers any more.
    pub(crate) fn expire_recent(&mut self, cx: &Cx) {
        let age = intervals(REMEMBERED, cx);
        self.storm.recent.expire(age, cx.now);
        self.storm.passed_over.expire(age, cx.now);
    }

    /// Returns a packet of up to `budget` bytes with the recent updates that are still current and are
    /// not in the Bloom filter `known`. Returns `None` if the filter is malformed.
    pub(crate) fn batch(
        &self,
        known: &[u8],
        budget: usize,
        members: &Members,
        cx: &Cx,
    ) -> Option<Vec<u8>> {
        let known = Bloom::read(known)?;
        let mut packet = Vec::with_capacity(cx.packet_capacity);
        let mut writer = PacketWriter::new(&mut packet, budget);
        let unacknowledged = self
            .storm
            .recent
            .besides(known, intervals(OFFERED, cx), cx.now);
        let slots = |(_, topic): &(u32, Topic)| {
            [
                topic.member,
                topic.by.and_then(Accuser::slot).unwrap_or(topic.member),
            ]
        };
        let slots: Vec<Slot> = unacknowledged.iter().flat_map(slots).collect();
        members.table().prefetch(&slots);
        for (was, topic) in unacknowledged {
            if let Some(message) = message(topic, members)
                && hash(&message) == Some(was)
                && !writer.push(&message)
            {
                break;
            }
        }
        writer.finish();
        Some(packet)
    }

    /// A batch of so many messages has come, and is about to be read.
    pub(crate) fn on_batch(&mut self, messages: usize, members: &Members, cx: &mut Cx) {
        let lasts = intervals(LASTS, cx);
        if messages + self.storm.recent.count(lasts, cx.now) <= BURST_THRESHOLD {
            return;
        }
        let begins = cx.now >= self.storm.until;
        self.storm.until = cx.now + lasts;
        // What waits is left to batches, too, unless some of it is urgent, or too old to be offered.
        let least = if cx.now < self.storm.urgent_until {
            MOST_URGENT
        } else {
            1
        };
        let offered = || self.storm.recent.count(intervals(OFFERED, cx), cx.now);
        let backlog = || (least..=offered() + BURST_THRESHOLD).contains(&self.updates.len());
        if begins && self.is_pulling(members, cx) && backlog() {
            self.updates.keep_only(cx.me);
            self.offer_if_much(members, cx);
        }
    }

    /// This node has just learnt of a whole cluster, to which none of that is news: it is only to be had
    /// here if a storm is going on, as when many join at once. What else others lack, their digests show.
    pub(crate) fn on_arrival(&mut self, members: &Members, cx: &Cx) {
        if self.updates.len() > BURST_THRESHOLD && batches_suffice(members, cx) {
            self.updates.keep_only(cx.me);
            self.storm.offers = 0;
        }
    }

    /// A number that grows with each piece of news that is passed on.
    pub(crate) const fn passed_on(&self) -> u64 {
        self.storm.recent.pushed()
    }

    /// A message of a batch was no news here: it is not to be fetched again.
    pub(crate) fn pass_over(&mut self, message: &Message<'_>, cx: &Cx) {
        if let Some(hash) = hash(message) {
            self.storm
                .passed_over
                .push(hash, (), intervals(1, cx), cx.now);
        }
    }
}

/// Returns true if updates may be left to batches: repair is on, and gateways can serve all legacy
/// members.
pub(crate) fn batches_suffice(members: &Members, cx: &Cx) -> bool {
    let table = members.table();
    cx.tree
        && table.legacy() * MEMBERS_PER_LEGACY <= table.live()
        && !cx.params.push_pull_interval.is_zero()
}

fn intervals(count: u32, cx: &Cx) -> Duration {
    cx.params.gossip_interval * count
}

/// What there is to say on a topic now.
#[inline(always)]
fn message(topic: Topic, members: &Members) -> Option<Message<'_>> {
    let record = members.get(topic.member)?;
    let Some(by) = topic.by else {
        let name = (&record.profile.name).into();
        return Some(Message::Serf(record.intent.message(name, false)));
    };
    // Also of a suspect: who does not know a member believes nothing that is said of it.
    if by == Accuser::member(topic.member) && record.state().is_live() {
        return Some(Message::Alive(record.alive()));
    }
    let by = members.name_of(by)?;
    accusation(record, || by)
}

/// What all nodes know a piece of news by: each accuser's suspicion is one, a death is one whoever declares
/// it. Filters on the wire are made of this, so it has to stay what it is.
#[inline(always)]
fn hash(message: &Message<'_>) -> Option<u32> {
    // XXH3 only adds its seed to a short text: a small difference in the one could undo one in the other.
    let spread = |number: u64| number.wrapping_mul(0x9e37_79b9_7f4a_7c15);
    let of = |name: RawName<'_>, number| xxh3_64_with_seed(name.as_bytes(), spread(number));
    let belief = |incarnation: u32, state: State| u64::from(incarnation) << 3 | state as u64;
    let intent = |intent: Intent| intent.to_bits() << 3 | 4;
    let hash = match message {
        Message::Alive(it) => of(it.name, belief(it.incarnation, State::Alive)),
        Message::Suspect(it) => of(it.from, of(it.name, belief(it.incarnation, State::Suspect))),
        Message::Dead(it) if it.from == it.name => of(it.name, belief(it.incarnation, State::Left)),
        Message::Dead(it) => of(it.name, belief(it.incarnation, State::Dead)),
        Message::Serf(SerfMessage::JoinIntent(it)) => of(it.node, intent(Intent::join(it.ltime))),
        Message::Serf(SerfMessage::LeaveIntent(it)) => of(it.node, intent(Intent::leave(it.ltime))),
        _ => return None,
    };
    Some(hash as u32)
}
