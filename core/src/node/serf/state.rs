//! What Serf adds to a state exchange: its clocks and its recent events (wire-protocol reference,
//! sections 7.4 and 8.3).

use alloc::vec::Vec;
use core::time::Duration;

use super::{NodeClocks, Serf};
use crate::member::Status;
use crate::message::{Checksums, SyncExtension};
use crate::message::{Clocks, MemberTime};
use crate::node::cx::Cx;
use crate::node::members::Members;
use crate::reconcile::{Delta, Request};
use crate::serf::clock::{LamportClock, LamportTime};
use crate::serf::snapshot::State as Snapshot;
use crate::wire::{memberlist, native};

/// How far the user state of an exchange may grow: the clocks and the whole event buffer.
const STATE_BUDGET: usize = 2 << 20;

/// Whether a push/pull is this node's first contact with a cluster.
#[derive(Debug, Clone, Copy)]
pub(in crate::node) struct Arrival {
    /// The node was not in the peer's cluster before.
    pub(in crate::node) enters: bool,
    /// It enters by a join without replay.
    pub(in crate::node) skips_past: bool,
    /// It chose the peer and knew no other member, so it has no clocks to judge the peer's by.
    pub(in crate::node) newcomer: bool,
}

impl Serf {
    /// Encodes the state for the native wire format. `legacy_peer` is false if the peer is known to
    /// support the tree.
    pub(in crate::node) fn write_state(
        &self,
        checksums: Checksums,
        key_values: &[u8],
        legacy_peer: bool,
        cx: &Cx,
    ) -> Vec<u8> {
        let (mut state, clocks) = (Vec::new(), self.clock_times());
        let mut writer = if cx.tree {
            let mut recent = Request::everything(Vec::new());
            recent.since = self.events.floor().get();
            let budget = STATE_BUDGET.min(cx.params.max_stream_message / 16);
            let (mut events, mut gossiped) = (Delta::new(budget), Delta::new(budget));
            self.log.delta(&recent, Duration::ZERO, cx.now, &mut events);
            self.gossiped.delta(&recent, &mut gossiped);
            let extension = SyncExtension {
                from: (&cx.name).into(),
                checksums,
                floor: if events.truncated {
                    clocks.event
                } else {
                    self.log.floor()
                },
                events: &events.list,
                gossiped: &gossiped.list,
                key_values,
            };
            native::StateWriter::extended(&mut state, &clocks, &extension, STATE_BUDGET)
        } else {
            native::StateWriter::new(&mut state, &clocks, STATE_BUDGET)
        };
        for event in self.events.iter() {
            if !legacy_peer || !writer.push_event(&event.message()) {
                break;
            }
        }
        state
    }

    /// The state, encoded for the memberlist wire. There it also says what is known of the joins
    /// and leaves of members.
    pub(in crate::node) fn write_memberlist_state(&self, members: &Members, cx: &Cx) -> Vec<u8> {
        let budget = STATE_BUDGET.max(cx.params.max_stream_message / 4);
        let mut writer = memberlist::StateWriter::new(&self.clock_times(), budget);
        for (_, record) in members.table().iter() {
            let member = MemberTime {
                name: (&record.profile.name).into(),
                ltime: record.intent.ltime(),
                left: record.status() == Status::Left,
            };
            if !writer.push_member(&member) {
                break;
            }
        }
        for event in self.events.iter() {
            if !writer.push_event(&event.message()) {
                break;
            }
        }
        let mut state = Vec::new();
        writer.finish(&mut state);
        state
    }

    fn clock_times(&self) -> Clocks {
        let NodeClocks {
            member,
            event,
            query,
        } = &self.clocks;
        Clocks {
            member: member.time(),
            event: event.time(),
            query: query.time(),
        }
    }

    /// Follows the clocks of a peer.
    pub(in crate::node) fn merge_clocks(&mut self, peer: &Clocks, arrival: Arrival, cx: &mut Cx) {
        // Earlier queries have been answered, and could only be replayed.
        if arrival.enters {
            self.queries.raise_minimum(peer.query);
        }
        let NodeClocks {
            member,
            event,
            query,
        } = &mut self.clocks;
        for (own, peer) in [(member, peer.member), (query, peer.query)] {
            if !follow(own, peer, arrival.newcomer) {
                cx.counters.dropped_implausible += 1;
            }
        }
        if !follow(event, peer.event, arrival.newcomer) {
            cx.counters.dropped_implausible += 1;
        } else if arrival.skips_past {
            self.events.begin(peer.event);
        } else {
            self.events.follow(event.time());
        }
    }

    /// Continues the clocks of an earlier run.
    pub(in crate::node) fn restore_clocks(&mut self, snapshot: &Snapshot, cx: &mut Cx) {
        let restored = [
            restore_clock(&mut self.clocks.member, snapshot.clock()),
            restore_clock(&mut self.clocks.event, snapshot.event_clock()),
            restore_clock(&mut self.clocks.query, snapshot.query_clock()),
        ];
        let refused = restored.iter().filter(|restored| !**restored).count();
        cx.counters.dropped_implausible += refused as u64;
        let asked = self.clocks.query.time();
        self.ignore_queries_before(asked);
    }
}

/// Moves a clock to where a peer's stands. False if that is implausible.
fn follow(own: &mut LamportClock, peer: LamportTime, newcomer: bool) -> bool {
    if peer == LamportTime::ZERO {
        return true;
    }
    match newcomer {
        true => own.adopt(peer.before(1)),
        false => own.witness(peer.before(1)),
    }
}

/// Moves a clock past the last time that the snapshot knows. False if that cannot be.
fn restore_clock(clock: &mut LamportClock, last: u64) -> bool {
    last == 0 || clock.adopt(LamportTime::new(last))
}
