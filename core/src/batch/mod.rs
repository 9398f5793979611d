//! Spreads membership updates in batches, in clusters that are too large to gossip them.
//!
//! ```text
//! prober ---report--->+
//! seed ----report---->+ root ---batch, down the tree---> all members
//! suspect --report--->+
//! ```
//!
//! A node that learns something first reports it to the root. The root broadcasts what is new to it,
//! so every node receives each update once. The root only saves traffic: it decides nothing, and a
//! report that does not come back in a batch goes to another member.
//!
//! - `reporter`: sending reports until they come back
//! - `publisher`: broadcasting the reports that this node receives
//! - `roots`: the choice of the root
//! - `unsent`, `queue`, `pace`: the updates that wait, and for how long
//! - `write`, `read`, `codec`: the content and the encoding of reports and batches

pub(crate) mod codec;
mod pace;
mod publisher;
mod queue;
pub(crate) mod read;
mod reporter;
mod roots;
mod unsent;
mod write;

use core::time::Duration;

use serde::{Deserialize, Serialize};

use self::codec::Update;
pub(crate) use self::pace::longest_pause;
use self::publisher::Publisher;
pub(crate) use self::queue::Changes;
use self::reporter::{Reporter, Unreported};
use self::roots::Roots;
use crate::broadcast::Broadcast;
use crate::context::Cx;
use crate::context::timers::Timer;
use crate::dissemination::{Dissemination, GossipReason};
use crate::gossip::Gossip;
use crate::member::Slot;
use crate::membership::scaling::SMALL_CLUSTER;
use crate::membership::suspicion::accuser::Accuser;
use crate::membership::suspicion::verdicts::Verdict;
use crate::membership::{Members, Source};
use crate::time::{Instant, nanos};
use crate::wire::message::RawName;

/// Gateways can serve one member without batches in this many.
const MEMBERS_PER_UNBATCHED: usize = 16;

/// Gossip intervals without member repair after a large batch. More batches usually follow.
const SETTLING_INTERVALS: u32 = 2;

/// The updates that a root's socket holds, and the time that it gets for each further one.
const UPDATE_BURST: usize = 512;
const TIME_PER_UPDATE: Duration = Duration::from_micros(250);

/// Returns why this node gossips its updates, or `None` if it uses batches.
#[inline]
pub(crate) fn gossip_reason(members: &Members, cx: &Cx) -> Option<GossipReason> {
    let table = members.table();
    let params = &cx.params;
    let has_settings = params.lifeguard.suspicion
        && params.gossip_burst > 0
        && !params.push_pull_interval.is_zero();
    if table.live() <= SMALL_CLUSTER {
        Some(GossipReason::SmallCluster)
    } else if table.unbatched() * MEMBERS_PER_UNBATCHED > table.live() {
        Some(GossipReason::UnsupportedByMembers)
    } else if !cx.batches || !has_settings {
        Some(GossipReason::Settings)
    } else {
        None
    }
}

/// Returns `true` if this node spreads its updates in batches.
#[inline]
pub(crate) fn uses_batches(members: &Members, cx: &Cx) -> bool {
    gossip_reason(members, cx).is_none()
}

/// A node's two roles in spreading updates: it reports its own, and publishes those of its peers.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Batcher {
    /// Until then, member checksums may differ only because updates are in flight.
    unsettled_until: Instant,
    /// Until then, members take turns to refute.
    refuting_until: Instant,
    roots: Roots,
    reporter: Reporter,
    publisher: Publisher,
}

impl Batcher {
    /// Queues the changes of a member for the nodes that may lack them.
    #[inline]
    pub(crate) fn push(&mut self, slot: Slot, changes: Changes, source: Source, cx: &mut Cx) {
        match source {
            Source::Cluster => {}
            Source::Local => self.reporter.push(slot, changes, cx),
            Source::Report => self.publisher.unsent.push(slot, changes, cx),
        }
    }

    /// Notifies a live member that a peer lists it as dead.
    pub(crate) fn notify(
        &mut self,
        name: RawName<'_>,
        incarnation: u32,
        source: Source,
        members: &Members,
        cx: &mut Cx,
    ) {
        if !self.awaits_refutations(cx)
            && let Some(slot) = members.table().find(name)
            && let Some(record) = members.get(slot)
            && record.incarnation <= incarnation
        {
            self.push(slot, Changes::NOTICE, source, cx);
        }
    }

    /// Has a large cluster begin the last round for a suspect that this node has timed.
    ///
    /// This node may be the one in trouble. So it too waits until the verdict comes back, or else for Lifeguard's longer timeout.
    pub(crate) fn send_verdict(&mut self, verdict: Verdict, members: &Members, cx: &mut Cx) {
        if !uses_batches(members, cx) || members.is_verifying(verdict.slot) {
            return;
        }
        self.push(
            verdict.slot,
            Changes::verdict(verdict.lead),
            Source::Local,
            cx,
        );
    }

    /// Considers a member that has become live as a root.
    pub(crate) fn on_arrival(&mut self, id: u64, slot: Slot, cx: &Cx) {
        self.roots.on_arrival(id, slot, cx);
    }

    /// Lets this node's next report wait until a peer's report of the same update can have come back.
    pub(crate) fn await_peer(&mut self, cx: &Cx) {
        // A busy peer and a busy root each hold an update for one interval.
        let time = cx.params.gossip_interval * 2;
        self.reporter.unsent.hold(time, cx);
    }

    /// Handles a report or a batch that asks this many members to refute, perhaps including this node.
    ///
    /// Thousands would overload each root in turn, so that all of those broadcast the same updates. They therefore take
    /// turns.
    pub(crate) fn on_accusations(&mut self, count: usize, has_refuted: bool, cx: &Cx) {
        let busy = TIME_PER_UPDATE * count.saturating_sub(UPDATE_BURST) as u32;
        let Some(turn) = cx.id().checked_rem(nanos(busy)) else {
            return;
        };
        if has_refuted {
            self.reporter.unsent.hold(Duration::from_nanos(turn), cx);
        }
        if !self.awaits_refutations(cx) {
            self.refuting_until = cx.now + busy + cx.params.gossip_interval * SETTLING_INTERVALS;
            // Repair rests for one more probe interval, in which the next redial merges the sides.
            self.unsettled_until = self.refuting_until + cx.params.probe_interval;
        }
    }

    /// Returns `true` while members take turns to refute. A redial would ask those that wait again, and merge the
    /// sides piece by piece, so that each gets the batches of both.
    pub(crate) fn awaits_refutations(&self, cx: &Cx) -> bool {
        cx.now < self.refuting_until
    }

    /// Returns `true` until the batches that follow those refutations have had time to arrive.
    pub(crate) fn is_merging(&self, cx: &Cx) -> bool {
        let end = self.refuting_until + cx.params.probe_interval * 2;
        self.refuting_until > Instant::ZERO && cx.now < end.min(self.unsettled_until)
    }

    /// Returns `true` if this node has updates that have not come back in a batch.
    #[inline]
    pub(crate) fn is_reporting(&self) -> bool {
        !self.reporter.is_idle()
    }

    /// Handles an update in a batch, after it was applied. It acknowledges this node's report of it.
    #[inline]
    pub(crate) fn on_batched(&mut self, slot: Slot, update: &Update<'_>, members: &Members) {
        if self.is_reporting()
            && let Some(record) = members.get(slot)
        {
            self.reporter.acknowledge(slot, update, record);
        }
    }

    /// Suspends the comparison of member checksums after this many updates were sent or received.
    pub(crate) fn unsettle(&mut self, updates: usize, cx: &Cx) {
        let settling = match updates > SMALL_CLUSTER {
            true => cx.params.gossip_interval * SETTLING_INTERVALS,
            false => cx.params.gossip_interval / 4,
        };
        self.unsettled_until = self.unsettled_until.max(cx.now + settling);
    }

    /// Returns `true` while member checksums are not worth comparing.
    #[inline]
    pub(crate) fn is_unsettled(&self, cx: &Cx) -> bool {
        cx.now < self.unsettled_until
            || !self.reporter.unsent.is_empty()
            || !self.publisher.unsent.is_empty()
    }

    /// Returns how this node's next update would travel.
    pub(crate) fn dissemination(
        &self,
        members: &Members,
        tree: &Broadcast,
        cx: &Cx,
    ) -> Dissemination {
        if let Some(reason) = gossip_reason(members, cx) {
            return Dissemination::Gossip(reason);
        }
        match self.roots.clone().choose(0, members, tree, cx) {
            Some((_, root)) => Dissemination::Batches {
                root: root.profile.name.clone(),
            },
            None => Dissemination::Gossip(GossipReason::NoRoot),
        }
    }

    /// Drops the updates about a member that is being erased, so that the next owner of its slot inherits none.
    pub(crate) fn forget(&mut self, slot: Slot) {
        self.publisher.unsent.queue.remove(&slot);
        for queue in self.reporter.queues_mut() {
            queue.remove(&slot);
        }
    }

    /// Returns `true` if all waiting updates are about known members, and a timer will send them.
    pub(crate) fn is_consistent(&self, members: &Members, cx: &Cx) -> bool {
        let queues = self.reporter.queues().chain([&self.publisher.unsent.queue]);
        let has_timer = cx.timers.is_set(Timer::Batch) || !cx.is_running();
        queues
            .flat_map(|queue| queue.keys())
            .all(|slot| has_timer && members.get(*slot).is_some())
    }

    /// Returns the accusers of queued updates, so that they can be renumbered.
    pub(crate) fn accusers_mut(&mut self) -> impl Iterator<Item = &mut Accuser> {
        self.reporter
            .accusers_mut()
            .chain(self.publisher.accusers_mut())
    }

    /// Handles [`Timer::Batch`].
    pub(crate) fn on_timer(
        &mut self,
        members: &mut Members,
        tree: &mut Broadcast,
        gossip: &mut Gossip,
        cx: &mut Cx,
    ) {
        for report in self.reporter.take_due(members, tree, cx) {
            self.unsettle(report.len(), cx);
            match self
                .reporter
                .send(report, &mut self.roots, members, tree, cx)
            {
                None => {}
                Some(Unreported::IsRoot(updates)) => {
                    // No batch comes back to its root, which treats its own verdicts like reported ones.
                    let verdicts = queue::verdicts(&updates, members).collect();
                    members.verify(verdicts, Accuser::member(cx.me), cx);
                    for (slot, changes) in updates {
                        self.publisher.unsent.push(slot, changes, cx);
                    }
                }
                Some(Unreported::NoRoot(updates)) => {
                    for (slot, changes) in updates {
                        if let Some(by) = changes.state {
                            gossip.broadcast(slot, by, cx);
                        }
                    }
                }
            }
        }
        self.reporter.watch(tree, cx);
        if let Some(updates) = self.publisher.flush(members, tree, cx) {
            self.unsettle(updates, cx);
        }
    }
}
