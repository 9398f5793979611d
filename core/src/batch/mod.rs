//! Spreads membership updates in batches, in clusters that are too large to gossip them.
//!
//! ```text
//! prober ---report--->+
//! seed ----report---->+ root ---batch, down the tree---> all members
//! suspect --report--->+
//! ```
//!
//! A node that learns something first reports it to the root. The root applies the reports, so it
//! also times the suspicions, and broadcasts what has changed. Every node therefore receives each
//! update once. Repair recovers a lost report or batch.
//!
//! - `roots`: the choice of the root
//! - `age`: whether a batch has arrived in time
//! - `write`, `codec`: the content and the encoding of reports and batches

pub(crate) mod age;
pub(crate) mod codec;
mod roots;
mod write;

use alloc::vec::Vec;
use core::mem;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use self::age::{RootClock, ticks};
use self::roots::Roots;
pub(crate) use self::write::Kind;
use self::write::encode;
use crate::broadcast::Broadcast;
use crate::context::Cx;
use crate::context::peer::{Peer, PeerId};
use crate::context::timers::Timer;
use crate::gossip::Gossip;
use crate::member::Slot;
use crate::membership::suspicion::accuser::Accuser;
use crate::membership::table::record::{Record, State};
use crate::membership::{Change, Members};
use crate::message::{Batch, Payload, RawName};
use crate::time::Instant;

/// Up to this many live members, one gossip packet holds an update about each.
const SMALL_CLUSTER: usize = 32;

/// Gateways can serve one member without batches in this many.
const MEMBERS_PER_UNBATCHED: usize = 16;

/// The new members to which a root sends a batch directly. If there are more, they use repair.
const MAX_ARRIVALS: usize = 256;

/// A batch costs a packet per member, so the longest hold grows with the cluster: by one gossip interval
/// for this many members, up to [`MAX_HOLD`] intervals.
const MEMBERS_PER_INTERVAL: usize = 2_000;
const MAX_HOLD: usize = 5;

/// Gossip intervals without member repair after a large batch. More batches usually follow.
const SETTLING_INTERVALS: u32 = 2;

/// Returns `true` if this node spreads updates in batches, and `false` if it gossips them. `departed`
/// members still count, so that the verdict that makes a cluster small follows its suspicion.
#[inline]
pub(crate) fn is_enabled(members: &Members, departed: usize, cx: &Cx) -> bool {
    let table = members.table();
    table.live() + departed > SMALL_CLUSTER
        && table.unbatched() * MEMBERS_PER_UNBATCHED <= table.live() + departed
        && cx.tree
        && cx.params.lifeguard.suspicion
        && cx.params.gossip_burst > 0
        && !cx.params.push_pull_interval.is_zero()
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Batcher {
    /// Until then, member checksums may differ only because updates are in flight.
    unsettled_until: Instant,
    pending: Vec<(Slot, Kind)>,
    /// Whether a report has arrived since the last batch.
    is_root: bool,
    /// Whether the queued updates include those of a merge with another cluster.
    is_merging: bool,
    /// Until then, this node counts as a root because it has broadcast a large batch.
    pub(crate) leads_until: Instant,
    pub(crate) roots: Roots,
    pub(crate) root_clock: RootClock,
    unacked: Option<Unacked>,
    /// The pause after the last batch. It doubles while updates keep arriving.
    hold: Duration,
    last_sent: Instant,
    held_until: Instant,
}

/// The reports that the root may not have received.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Unacked {
    root: PeerId,
    updates: Vec<(Slot, Kind)>,
    deadline: Instant,
}

impl Batcher {
    /// Queues an update. An isolated one is sent at once. Joins and leaves, which are not `urgent`, may
    /// be held for longer than suspicions and their outcome.
    pub(crate) fn push(&mut self, slot: Slot, kind: Kind, urgent: bool, cx: &mut Cx) {
        self.pending.push((slot, kind));
        if urgent || self.pending.len() > MAX_ARRIVALS {
            let at = self.last_sent + cx.params.gossip_interval;
            self.held_until = self.held_until.min(at);
        }
        cx.timers
            .set_earlier(Timer::Batch, self.held_until.max(cx.now));
    }

    /// Queues the updates for a change of a member that the rest of the cluster may lack.
    pub(crate) fn on_change(&mut self, slot: Slot, by: Accuser, change: &Change, cx: &mut Cx) {
        match *change {
            Change::Alive {
                before, updated, ..
            } => {
                // Some nodes never knew, or have reaped, a member that has left here.
                let joins = before.is_none_or(|it| it == State::Left);
                self.push(slot, Kind::State(by), !joins, cx);
                if updated || joins {
                    self.push(slot, Kind::Profile, !joins, cx);
                }
                if before.is_none_or(|it| !it.is_live()) {
                    self.push(slot, Kind::Arrival, !joins, cx);
                }
            }
            Change::Confirmed { .. } => self.push(slot, Kind::Confirmation(by), true, cx),
            Change::Gone { .. } => {
                self.push(slot, Kind::State(by), by != Accuser::member(slot), cx)
            }
            _ => self.push(slot, Kind::State(by), true, cx),
        }
    }

    /// Returns the number of queued updates.
    pub(crate) const fn len(&self) -> usize {
        self.pending.len()
    }

    /// Drops the updates after the first `len`, because the cluster already has them. Notices and
    /// this node's own updates stay.
    pub(crate) fn truncate(&mut self, len: usize, cx: &Cx) {
        let mut index = 0..;
        self.pending.retain(|&(slot, kind)| {
            index.next() < Some(len) || slot == cx.me || kind == Kind::Notice
        });
    }

    /// Records a push/pull that has queued the updates after the first `len`.
    pub(crate) fn on_merged(&mut self, len: usize) {
        let queued = self.pending[len..].iter();
        self.is_merging |= queued.filter(|it| it.1 == Kind::Arrival).count() > SMALL_CLUSTER;
    }

    /// Returns `true` while member checksums are not worth comparing.
    #[inline]
    pub(crate) fn is_unsettled(&self, cx: &Cx) -> bool {
        cx.now < self.unsettled_until || !self.pending.is_empty()
    }

    /// Records that a report or a batch with this many updates was applied. If this node `passes_on`
    /// what was new, it does so as a root.
    pub(crate) fn on_received(&mut self, passes_on: bool, updates: usize, cx: &Cx) {
        self.is_root |= passes_on && !self.pending.is_empty();
        let settling = match updates > SMALL_CLUSTER {
            true => cx.params.gossip_interval * SETTLING_INTERVALS,
            false => cx.params.gossip_interval / 4,
        };
        self.unsettled_until = self.unsettled_until.max(cx.now + settling);
    }

    /// Returns `true` if this node would not report an update, but broadcast it.
    pub(crate) fn is_first_root(&mut self, members: &Members, tree: &Broadcast, cx: &Cx) -> bool {
        let root = self.roots.candidates(members, tree, cx).next();
        root.is_some_and(|(slot, _)| slot == cx.me)
    }

    /// Returns `true` if `name` is the first candidate that is not a suspect. Any other member is a root
    /// only because it cannot reach that one, so its verdicts are not trusted.
    pub(crate) fn trusts(
        &mut self,
        name: RawName<'_>,
        members: &Members,
        tree: &Broadcast,
        cx: &Cx,
    ) -> bool {
        let mut candidates = self.roots.candidates(members, tree, cx).map(|it| it.1);
        let first = candidates.find(|it| it.state() == State::Alive);
        first.is_some_and(|it| name == it.profile.name)
    }

    /// Makes this node broadcast its refutation if the root is the accuser. The root may be the one in
    /// trouble, with a verdict queued ahead of anything that it relays. Many suspects would flood the tree.
    pub(crate) fn on_accused(
        &mut self,
        by: RawName<'_>,
        members: &Members,
        tree: &Broadcast,
        cx: &Cx,
    ) {
        self.is_root |= members.has_few_suspects() && self.trusts(by, members, tree, cx);
    }

    /// Returns the accusers of queued updates, so that they can be renumbered.
    pub(crate) fn accusers_mut(&mut self) -> impl Iterator<Item = &mut Accuser> {
        let unacked = self.unacked.iter_mut().flat_map(|it| &mut it.updates);
        let all = self.pending.iter_mut().chain(unacked);
        all.filter_map(|(_, kind)| match kind {
            Kind::State(by) | Kind::Confirmation(by) => Some(by),
            _ => None,
        })
    }

    /// Handles [`Timer::Batch`].
    pub(crate) fn on_timer(
        &mut self,
        members: &Members,
        broadcast: &mut Broadcast,
        gossip: &mut Gossip,
        cx: &mut Cx,
    ) {
        if let Some(unacked) = self.unacked.take() {
            if broadcast.is_unresponsive(unacked.root, cx) {
                self.pending.splice(..0, unacked.updates);
                (self.hold, self.held_until) = (Duration::ZERO, cx.now);
            } else if broadcast.is_sending(unacked.root) && cx.now < unacked.deadline {
                self.unacked = Some(unacked);
            }
        }
        if !self.pending.is_empty() && self.held_until <= cx.now {
            self.flush(members, broadcast, gossip, cx);
        }
        if !self.pending.is_empty() {
            cx.timers.set_earlier(Timer::Batch, self.held_until);
        }
        if self.unacked.is_some() {
            let at = cx.now + shortest_hold(cx);
            cx.timers.set_earlier(Timer::Batch, at);
        }
    }

    fn flush(&mut self, members: &Members, tree: &mut Broadcast, gossip: &mut Gossip, cx: &mut Cx) {
        let intervals = (members.table().live() / MEMBERS_PER_INTERVAL).clamp(1, MAX_HOLD);
        let longest = cx.params.gossip_interval * intervals as u32;
        self.hold = match cx.now < self.held_until + longest {
            true => (self.hold * 2).clamp(shortest_hold(cx), longest),
            false => shortest_hold(cx),
        };
        (self.last_sent, self.held_until) = (cx.now, cx.now + self.hold);
        self.on_received(false, self.pending.len(), cx);

        let arrivals = self.pending.iter().filter(|it| it.1 == Kind::Arrival);
        let mut arrivals: Vec<_> = arrivals.map(|it| it.0).collect();
        arrivals.sort_unstable();
        arrivals.dedup();
        // A root from the other cluster of a merge would find nothing to announce.
        let recent = self.roots.recent(cx);
        let is_foreign = |it| self.is_merging && (recent.contains(&it) || arrivals.contains(&it));
        let root = (self.roots.candidates(members, tree, cx))
            .find(|it| !self.is_root && !is_foreign(it.0))
            .or((self.is_root || self.is_merging).then(|| (cx.me, members.own(cx))));
        let Some((root, Record { profile, .. })) = root else {
            for (slot, kind) in mem::take(&mut self.pending) {
                if let Kind::State(by) | Kind::Confirmation(by) = kind {
                    gossip.broadcast(slot, by, cx);
                }
            }
            return;
        };
        let is_report = root != cx.me;
        let (updates, count) = encode(&mut self.pending, is_report, members, cx);
        let rest = self.pending.split_off(count);
        let sent = mem::replace(&mut self.pending, rest);
        self.is_root &= !self.pending.is_empty();
        self.is_merging &= !self.pending.is_empty();
        if updates.is_empty() {
            return;
        }
        let name = cx.name.clone();
        let payload = Payload::Batch(Batch {
            from: (&name).into(),
            sent: (!is_report).then(|| ticks(cx)),
            updates: &updates,
        });
        if !is_report {
            if sent.len() > SMALL_CLUSTER {
                self.leads_until = cx.now + cx.params.probe_interval * 2;
            }
            tree.send_except(&payload, &arrivals, members, cx);
            // Members that join together learn of each other from this batch.
            let is_new = |slot: &&Slot| sent.contains(&(**slot, Kind::Profile));
            if sent.iter().any(|it| it.0 != sent[0].0) && arrivals.len() <= MAX_ARRIVALS {
                let new = arrivals
                    .iter()
                    .filter(is_new)
                    .filter_map(|it| members.get(*it));
                for record in new.filter(|it| it.profile.batches) {
                    tree.send(&Peer::member(&record.profile, cx), &payload, cx);
                }
            }
            return;
        }
        tree.send(&Peer::member(profile, cx), &payload, cx);
        let unacked = self.unacked.get_or_insert_with(|| Unacked {
            root: profile.id,
            updates: Vec::new(),
            deadline: cx.now + cx.params.probe_interval * 2,
        });
        unacked.root = profile.id;
        unacked.updates.extend(sent);
    }
}

fn shortest_hold(cx: &Cx) -> Duration {
    cx.params.gossip_interval / 8
}
