//! Synchronises the three Lamport clocks with a peer or a snapshot (wire-protocol reference, section 7.4).

use super::arrival::Arrival;
use crate::clock::{LamportClock, LamportTime};
use crate::context::Cx;
use crate::events::Events;
use crate::queries::Queries;
use crate::snapshot::State as Snapshot;
use crate::wire::message::Clocks;

/// The parts that own the clocks of members, events and queries.
pub(crate) struct LamportClocks<'a> {
    pub(crate) member_clock: &'a mut LamportClock,
    pub(crate) events: &'a mut Events,
    pub(crate) queries: &'a mut Queries,
    pub(crate) cx: &'a mut Cx,
}

impl LamportClocks<'_> {
    pub(crate) fn times(&self) -> Clocks {
        let member = &self.member_clock;
        let event = &self.events.clock;
        let query = &self.queries.clock;
        Clocks {
            member: member.time(),
            event: event.time(),
            query: query.time(),
        }
    }

    /// Advances the clocks to those of a peer.
    pub(crate) fn merge(&mut self, peer: &Clocks, arrival: Arrival) {
        // A node that enters a cluster refuses queries from before that, which could only be replays.
        if arrival.enters {
            self.queries.buffer.raise_minimum(peer.query);
        }
        let member = &mut *self.member_clock;
        let event = &mut self.events.clock;
        let query = &mut self.queries.clock;
        for (own, peer) in [(member, peer.member), (query, peer.query)] {
            if !own.follow(peer, arrival.newcomer) {
                self.cx.counters.dropped_implausible += 1;
            }
        }
        if !event.follow(peer.event, arrival.newcomer) {
            self.cx.counters.dropped_implausible += 1;
        } else if arrival.skips_past {
            self.events.buffer.begin(peer.event);
            self.events.joined_at.get_or_insert(self.cx.now);
        } else {
            self.events.buffer.follow(event.time());
        }
    }

    /// Continues the clocks of an earlier run.
    pub(crate) fn restore(&mut self, snapshot: &Snapshot) {
        let restored = [
            restore_clock(self.member_clock, snapshot.clock()),
            restore_clock(&mut self.events.clock, snapshot.event_clock()),
            restore_clock(&mut self.queries.clock, snapshot.query_clock()),
        ];
        let refused = restored.iter().filter(|restored| !**restored).count();
        self.cx.counters.dropped_implausible += refused as u64;
        let asked = self.queries.clock.time();
        self.queries.buffer.raise_minimum(asked);
    }
}

/// Advances a clock past the snapshot's last time. Returns `false` if that is implausible.
fn restore_clock(clock: &mut LamportClock, last: u64) -> bool {
    last == 0 || clock.adopt(LamportTime::new(last))
}
