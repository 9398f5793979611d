//! Which past events a restarted or joining node must, and must not, deliver.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use serf_core::Instant;

use crate::check::{Account, Ledger, NetworkChange, Observation, Operation, Sent, Verdict, What};
use crate::node_set::NodeSet;
use crate::world::World;

/// How long an event's Lamport time may take to reach all connected nodes.
pub(super) const SPREAD_TIME: Duration = Duration::from_secs(15);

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
    /// When each node last joined without replay, which skips earlier events for good.
    pub(super) joined: BTreeMap<usize, Instant>,
    /// The nodes whose snapshot shows that they have been in a cluster.
    resumed: NodeSet,
    pub(super) returns: u64,
    pub(super) delivered: u64,
    pub(super) missed: u64,
}

/// A node that has to catch up on events that all other nodes have.
#[derive(Debug, Clone)]
struct Return {
    node: usize,
    at: Instant,
    events: Vec<usize>,
    /// True for a join with replay, false for a restart from a snapshot.
    replay: bool,
    /// With an explicit deadline: the nodes that have been within its reach since.
    reach: Option<NodeSet>,
}

impl CatchUp {
    pub(super) fn observe(&mut self, ledger: &Ledger, seen: &Observation<'_>) {
        let world = seen.world;
        let node = seen.node;
        let at = seen.at;
        // Only the first join after a start decides about a replay.
        let is_fresh = self.fresh == Some((node, at));
        let has_joined = |node: usize| world.hosts[node].rejoin.joined == Some(true);
        match seen.what {
            What::Started { snapshot, .. } => {
                self.fresh = Some((node, at));
                self.declined.remove(&node);
                self.resumed.remove(node);
                let resumed = snapshot.filter(|it| it.alive().len() + it.failed().len() > 1);
                if let Some(snapshot) = resumed {
                    self.resumed.insert(node);
                    // A legacy member has no cursors. It resumes at its clock, which a join advances.
                    let legacy = world.node(node).filter(|_| !world.uses_tree(node));
                    let clock = legacy.map(|it| it.event_time().before(1).get());
                    self.expect(ledger, seen, clock.max(Some(snapshot.event_clock())));
                }
            }
            What::Done(Operation::JoinReplaying) if is_fresh => self.expect(ledger, seen, None),
            // Only a node without a history skips events.
            What::Done(Operation::Join) if !self.resumed.contains(node) && !has_joined(node) => {
                self.joined.insert(node, at);
                self.pending.retain(|it| it.node != node);
                // A seed that is behind cannot tell the newcomer which events are old.
                let tracked = self.within.is_some() && self.declined.len() < MAX_TRACKED_NEWCOMERS;
                let seed = || world.hosts.first_peer(node);
                if is_fresh && tracked && world.is_established(seed(), seed(), at) {
                    let mut past = history(ledger, seen, None).unwrap_or_default();
                    past.retain(|&id| ledger.events[id].at + SPREAD_TIME <= at);
                    self.declined.insert(node, past);
                }
            }
            What::Network(NetworkChange::Cut) => {
                for pending in &mut self.pending {
                    if let Some(reach) = &mut pending.reach {
                        reach.intersect(&world.within_reach(pending.node));
                    }
                }
            }
            // New events push old ones out of the replay of a node that is still joining.
            What::Sent { ltime, .. } => {
                let oldest = ltime.before(world.params.event_buffer);
                for it in &mut self.pending {
                    if it.replay && !has_joined(it.node) {
                        it.events.retain(|&id| ledger.events[id].ltime > oldest);
                    }
                }
            }
            _ => {}
        }
    }

    pub(super) fn has_declined(&self, node: usize, id: usize) -> bool {
        let declined = self.declined.get(&node);
        declined.is_some_and(|ids| ids.binary_search(&id).is_ok())
    }

    fn expect(&mut self, ledger: &Ledger, seen: &Observation<'_>, after: Option<u64>) {
        if let Some(mut events) = history(ledger, seen, after) {
            let joined = self.joined.get(&seen.node);
            let is_owed = |it: &Sent| joined < Some(&it.at) && !it.joining.contains(seen.node);
            events.retain(|&id| after.is_none() || is_owed(&ledger.events[id]));
            self.pending.push_back(Return {
                node: seen.node,
                at: seen.at,
                events,
                replay: after.is_none(),
                reach: self.within.map(|_| seen.world.within_reach(seen.node)),
            });
        }
    }

    /// Judges the returns that are past the explicit deadline or, without one, all once `converged`.
    pub(super) fn judge(&mut self, ledger: &Ledger, world: &World, converged: bool) -> Verdict {
        let is_due = |at| self.within.map_or(converged, |it| at + it < world.now());
        let due = self.pending.partition_point(|it| is_due(it.at));
        for pending in Vec::from_iter(self.pending.drain(..due)) {
            if let Some(event) = self.close(&pending, ledger, world) {
                let Return { node, at, .. } = pending;
                world.note_symptom(event.missing_at(node));
                bail!("node {node} came back at {at:?} and silently lost {event}");
            }
        }
        Ok(())
    }

    /// Returns the past events of a run that has ended, including those of returns before their deadline.
    pub(super) fn account(&self, ledger: &Ledger, world: &World) -> Account {
        let mut account = Account::default();
        let mut ended = self.clone();
        for pending @ &Return { node, at, .. } in &self.pending {
            if let Some((event, bound)) = ended.close(pending, ledger, world).zip(self.within) {
                let found = format!("node {node} came back at {at:?} and lacks {event}");
                account.add_unmet(at + bound, world.now(), found, Some(event.missing_at(node)));
            }
        }
        account.met = ended.delivered;
        account
    }

    /// Counts a return, and finds an event that the node could have, but has neither delivered nor reported.
    fn close<'a>(
        &mut self,
        pending: &Return,
        ledger: &'a Ledger,
        world: &World,
    ) -> Option<&'a Sent> {
        let Return { node, at, .. } = *pending;
        let host = &world.hosts[node];
        if !host.is_healthy() || host.disturbed > at {
            return None;
        }
        self.returns += 1;
        // An explicit deadline also covers the time to rejoin.
        let is_in_reach = |peer| match &pending.reach {
            Some(reach) => reach.contains(peer),
            None => world.lists_alive(node, peer),
        };
        pending
            .events
            .iter()
            .map(|&id| &ledger.events[id])
            .find(|event| {
                self.delivered += u64::from(event.delivered.contains(node));
                self.missed += u64::from(event.missed.contains(node));
                let is_lost = !event.accounted_for(node) && !ledger.is_masked(world, event, node);
                // The events can go down with the last peer that had them, or be out of reach.
                let supplies = |peer| event.delivered.contains(peer) && is_in_reach(peer);
                is_lost && established_peers(world, node, at).any(supplies)
            })
    }
}

fn established_peers(world: &World, node: usize, at: Instant) -> impl Iterator<Item = usize> {
    let is_peer = move |&other: &usize| other != node && world.is_together(node, other);
    let peers = world.running().filter(is_peer);
    peers.filter(move |&other| world.is_established(other, other, at))
}

/// Returns the events after a Lamport time that all established peers have, or `None` if there are
/// no such nodes. Without a time, it goes back as far as every node's history does.
fn history(ledger: &Ledger, seen: &Observation<'_>, after: Option<u64>) -> Option<Vec<usize>> {
    let world = seen.world;
    let node = seen.node;
    let others: Vec<usize> = established_peers(world, node, seen.at).collect();
    let after = after.or_else(|| {
        let latest = ledger.events.iter().map(|event| event.ltime.get()).max()?;
        Some(latest.saturating_sub(world.params.event_buffer / 2))
    });
    let events = ledger.events.iter().enumerate().filter(|(_, event)| {
        Some(event.ltime.get()) > after && others.iter().all(|&other| event.accounted_for(other))
    });
    (!others.is_empty()).then(|| events.map(|(id, _)| id).collect())
}
