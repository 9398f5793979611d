//! Synchronises the three Lamport clocks with a peer or a snapshot (wire-protocol reference, section 7.4).

use core::net::SocketAddr;

use super::Node;
use crate::clock::{LamportClock, LamportTime};
use crate::message::{Clocks, RawName, Sync};
use crate::snapshot::State as Snapshot;
use crate::time::Instant;

/// Describes whether a push/pull is this node's first contact with a cluster.
#[derive(Debug, Clone, Copy)]
pub(super) struct Arrival {
    /// The node was not in the peer's cluster before.
    pub(super) enters: bool,
    /// It enters by a join without replay.
    pub(super) skips_past: bool,
    /// When it began to join, if that was before this push/pull: it has since been alone, or has met
    /// members through their gossip only.
    pub(super) skips_before: Option<Instant>,
    /// It dialled the peer and knew no other member, so it trusts the peer's clocks.
    pub(super) newcomer: bool,
}

impl Node {
    /// Classifies a push/pull before it is merged. `from` is the peer's name, if it states one.
    pub(super) fn arrival(
        &self,
        sync: &Sync<'_>,
        peer: SocketAddr,
        from: Option<RawName<'_>>,
        dialled: bool,
    ) -> Arrival {
        let mut profiles = self.members.table().iter().map(|(_, it)| &it.profile);
        // During its first join, a node may reach itself or other new nodes before the cluster.
        let enters = !self.events.buffer.has_joined()
            || dialled
                && sync.join
                && self.joins.any(|it| it.is_first && !it.replay)
                && !profiles.any(|it| it.addr == peer || from.is_some_and(|from| from == it.name));
        let (seeds, replays) = (&self.redial.seeds, self.joins.any(|it| it.replay));
        let skips =
            self.joins.any(|it| !it.replay) || !(seeds.is_empty() || seeds.replay || replays);
        let is_unknown = from.is_some_and(|from| self.members.named(from).is_none());
        let is_new = self.events.log.is_empty() || self.members.table().len() == 1;
        let meets_cluster = is_unknown && is_new && !enters && !replays;
        let was_member = enters && self.members.table().len() > 1;
        let dialled_at = self.events.dialled_at.filter(|_| was_member && skips);
        Arrival {
            enters,
            skips_past: enters && skips,
            skips_before: dialled_at.or(self.events.joined_at.filter(|_| meets_cluster)),
            newcomer: dialled && self.members.table().len() <= 1,
        }
    }

    pub(super) fn clock_times(&self) -> Clocks {
        let (member, event, query) = (&self.member_clock, &self.events.clock, &self.queries.clock);
        Clocks {
            member: member.time(),
            event: event.time(),
            query: query.time(),
        }
    }

    /// Advances the clocks to those of a peer.
    pub(super) fn merge_clocks(&mut self, peer: &Clocks, arrival: Arrival) {
        // Earlier queries have been answered, and could only be replayed.
        if arrival.enters {
            self.queries.buffer.raise_minimum(peer.query);
        }
        let (member, event, query) = (
            &mut self.member_clock,
            &mut self.events.clock,
            &mut self.queries.clock,
        );
        for (own, peer) in [(member, peer.member), (query, peer.query)] {
            if !follow(own, peer, arrival.newcomer) {
                self.cx.counters.dropped_implausible += 1;
            }
        }
        if !follow(event, peer.event, arrival.newcomer) {
            self.cx.counters.dropped_implausible += 1;
        } else if arrival.skips_past {
            self.events.buffer.begin(peer.event);
            self.events.joined_at.get_or_insert(self.cx.now);
        } else {
            self.events.buffer.follow(event.time());
        }
    }

    /// Continues the clocks of an earlier run.
    pub(super) fn restore_clocks(&mut self, snapshot: &Snapshot) {
        let restored = [
            restore_clock(&mut self.member_clock, snapshot.clock()),
            restore_clock(&mut self.events.clock, snapshot.event_clock()),
            restore_clock(&mut self.queries.clock, snapshot.query_clock()),
        ];
        let refused = restored.iter().filter(|restored| !**restored).count();
        self.cx.counters.dropped_implausible += refused as u64;
        let asked = self.queries.clock.time();
        self.queries.buffer.raise_minimum(asked);
    }
}

/// Advances a clock to a peer's time. Returns `false` if that is implausible.
fn follow(own: &mut LamportClock, peer: LamportTime, newcomer: bool) -> bool {
    if peer == LamportTime::ZERO {
        return true;
    }
    match newcomer {
        true => own.adopt(peer.before(1)),
        false => own.witness(peer.before(1)),
    }
}

/// Advances a clock past the snapshot's last time. Returns `false` if that is implausible.
fn restore_clock(clock: &mut LamportClock, last: u64) -> bool {
    last == 0 || clock.adopt(LamportTime::new(last))
}
