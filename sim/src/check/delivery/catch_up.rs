//! Which past events a restarted or joining node must, and must not, deliver.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use serf_core::{Instant, LamportTime};

use super::SPREAD_TIME;
use crate::check::{Ledger, Observation, steady};
use crate::world::World;

/// Bounds the cost of a mass join.
const MAX_TRACKED_NEWCOMERS: usize = 64;

#[derive(Debug, Clone, Default)]
pub(super) struct CatchUp {
    pub(super) within: Option<Duration>,
    /// Oldest first.
    pending: VecDeque<Return>,
    /// The sorted ids of the events that each node declined by joining without replay.
    declined: BTreeMap<usize, Vec<usize>>,
    /// The node that started last, and when.
    fresh: Option<(usize, Instant)>,
    pub(super) returns: u64,
    pub(super) delivered: u64,
    pub(super) missed: u64,
    pub(super) newcomers: u64,
}

/// A node that has to catch up on events that all other nodes have.
#[derive(Debug, Clone)]
struct Return {
    node: usize,
    at: Instant,
    events: Vec<usize>,
    /// True for a join with replay, false for a restart from a snapshot.
    replay: bool,
}

impl CatchUp {
    pub(super) fn start(
        &mut self,
        ledger: &Ledger,
        seen: &Observation<'_>,
        snapshot_clock: Option<u64>,
        joined: Option<Instant>,
    ) {
        self.fresh = Some((seen.node, seen.at));
        self.declined.remove(&seen.node);
        if snapshot_clock.is_some() {
            self.expect(ledger, seen, snapshot_clock, joined);
        }
    }

    pub(super) fn join_replaying(&mut self, ledger: &Ledger, seen: &Observation<'_>) {
        // Only the first join after a start can ask for a replay.
        if self.fresh == Some((seen.node, seen.at)) {
            self.expect(ledger, seen, None, None);
        }
    }

    pub(super) fn join(&mut self, ledger: &Ledger, seen: &Observation<'_>) {
        let (world, node) = (seen.world, seen.node);
        self.pending.retain(|it| it.node != node);
        // A seed that is behind cannot tell the newcomer which events are old.
        let seed = world.hosts.first_peer(node);
        if self.within.is_some()
            && self.fresh == Some((node, seen.at))
            && !ledger.events.is_empty()
            && self.declined.len() < MAX_TRACKED_NEWCOMERS
            && steady(world, seed, world.cluster_of(seed), seen.at)
            && let Some(mut past) = history(ledger, seen, None)
        {
            past.retain(|&id| ledger.events[id].at + SPREAD_TIME <= seen.at);
            self.newcomers += 1;
            self.declined.insert(node, past);
        }
    }

    /// Releases nodes that are still joining from the events that `ltime` pushes out of a replay.
    pub(super) fn send(&mut self, ledger: &Ledger, world: &World, ltime: LamportTime) {
        let oldest = ltime.before(world.params.event_buffer);
        for it in &mut self.pending {
            if it.replay && world.hosts[it.node].rejoin.joined != Some(true) {
                it.events.retain(|&id| ledger.events[id].ltime > oldest);
            }
        }
    }

    pub(super) fn has_declined(&self, node: usize, id: usize) -> bool {
        let declined = self.declined.get(&node);
        declined.is_some_and(|ids| ids.binary_search(&id).is_ok())
    }

    /// `joined` is when an earlier run joined without replay. What it skipped stays skipped.
    fn expect(
        &mut self,
        ledger: &Ledger,
        seen: &Observation<'_>,
        after: Option<u64>,
        joined: Option<Instant>,
    ) {
        if let Some(mut events) = history(ledger, seen, after) {
            events.retain(|&id| joined < Some(ledger.events[id].at));
            self.pending.push_back(Return {
                node: seen.node,
                at: seen.at,
                events,
                replay: after.is_none(),
            });
        }
    }

    pub(super) fn judge_due(
        &mut self,
        ledger: &Ledger,
        world: &World,
        default_bound: Duration,
    ) -> Result<(), String> {
        let bound = self.within.unwrap_or(default_bound);
        let due = self
            .pending
            .partition_point(|it| world.now().since(it.at) > bound);
        for Return {
            node, at, events, ..
        } in self.pending.drain(..due)
        {
            let (network, host) = (world.network(), &world.hosts[node]);
            let fair = self.within.is_some() || network.is_fair(&world.params);
            let disturbed = network.is_cut() || world.network.disturbed > at;
            if !fair || disturbed || !host.is_healthy() || host.disturbed > at {
                continue;
            }
            self.returns += 1;
            // The events can go down with the last peer that had them.
            let available = || steady_peers(world, node, at).next().is_some();
            for event in events.iter().map(|&id| &ledger.events[id]) {
                if event.delivered.contains(node) {
                    self.delivered += 1;
                } else if event.missed.contains(node) {
                    self.missed += 1;
                } else if available() {
                    return Err(format!(
                        "node {node} came back at {at:?} and neither delivered {event} nor \
                         reported it as missed within {bound:?}"
                    ));
                }
            }
        }
        Ok(())
    }
}

/// Returns the peers of `node` that were steady at `at` and have stayed so.
fn steady_peers(world: &World, node: usize, at: Instant) -> impl Iterator<Item = usize> {
    world
        .running()
        .filter(move |&other| other != node && world.is_together(node, other))
        .filter(move |&other| steady(world, other, world.cluster_of(other), at))
}

/// Returns the events after a Lamport time that all other steady nodes have, or `None` if there are
/// no such nodes. Without a time, it goes back as far as every node's history does.
fn history(ledger: &Ledger, seen: &Observation<'_>, after: Option<u64>) -> Option<Vec<usize>> {
    let (world, node) = (seen.world, seen.node);
    let others: Vec<usize> = steady_peers(world, node, seen.at).collect();
    let after = after.or_else(|| {
        let latest = ledger.events.iter().map(|event| event.ltime.get()).max()?;
        Some(latest.saturating_sub(world.params.event_buffer / 2))
    });
    let events = ledger.events.iter().enumerate().filter(|(_, event)| {
        Some(event.ltime.get()) > after && others.iter().all(|&other| event.accounted_for(other))
    });
    (!others.is_empty()).then(|| events.map(|(id, _)| id).collect())
}
