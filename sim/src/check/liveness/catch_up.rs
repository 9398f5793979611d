//! Which past events a restarted or joining node must, and must not, deliver.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use serf_core::Instant;

use crate::check::{
    Account, Claim, Ledger, Observation, Operation, Sent, Standing, Stated, Terms, Verdict, What,
    WorkKind,
};
use crate::node_set::NodeSet;
use crate::world::{Duty, Excuse, WARM_UP, World};

/// How long an event's Lamport time may take to reach all connected nodes.
pub(super) const SPREAD_TIME: Duration = Duration::from_secs(15);

/// Bounds the cost of a mass join.
const MAX_TRACKED_NEWCOMERS: usize = 64;

#[derive(Debug, Clone, Default)]
pub(super) struct CatchUp {
    /// The explicit deadline, and its terms.
    within: Option<(Duration, Stated)>,
    /// Whether a violation goes to the account, instead of ending the run.
    pub(super) goes_on: bool,
    account: Account,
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
}

impl CatchUp {
    pub(super) fn set_deadline(&mut self, bound: Duration, except: NodeSet) {
        self.within = Some((bound, Stated::new(bound, except)));
    }

    pub(super) fn observe(&mut self, ledger: &Ledger, seen: &Observation<'_>) {
        if let Some((_, terms)) = &mut self.within {
            terms.observe(seen);
        }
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
                    let mut past = self.history(ledger, seen, None).unwrap_or_default();
                    past.retain(|&id| ledger.events[id].at + SPREAD_TIME <= at);
                    self.declined.insert(node, past);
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
        if let Some(mut events) = self.history(ledger, seen, after) {
            let joined = self.joined.get(&seen.node);
            let is_owed = |it: &Sent| joined < Some(&it.at) && !it.joining.contains(seen.node);
            events.retain(|&id| after.is_none() || is_owed(&ledger.events[id]));
            self.pending.push_back(Return {
                node: seen.node,
                at: seen.at,
                events,
                replay: after.is_none(),
            });
        }
    }

    /// Judges the returns that are past the explicit deadline or, without one, all once `converged`.
    pub(super) fn judge(&mut self, ledger: &Ledger, world: &World, converged: bool) -> Verdict {
        let now = world.now();
        let bound = self.within.as_mut().map(|(bound, terms)| {
            terms.refresh(world);
            *bound
        });
        let is_due = |at| bound.map_or(converged, |bound| at + bound < now);
        let due = self.pending.partition_point(|it| is_due(it.at));
        let mut postponed = Vec::new();
        for pending in Vec::from_iter(self.pending.drain(..due)) {
            let lost = self.first_lost(&pending, ledger, world);
            if lost.is_some_and(|(_, due)| due >= now) {
                postponed.push(pending);
                continue;
            }
            self.count(&pending, ledger, world);
            let Some((event, due)) = lost else {
                continue;
            };
            let Return { node, at, .. } = pending;
            let found = format!("node {node} came back at {at:?} and silently lost {event}");
            if !self.goes_on {
                world.note_symptom(event.missing_at(node));
                return Err(found);
            }
            self.account
                .add_unmet(due, now, found, Some(event.missing_at(node)));
        }
        for pending in postponed.into_iter().rev() {
            self.pending.push_front(pending);
        }
        Ok(())
    }

    /// Returns the past events of a run that has ended, including those of returns before their deadline.
    pub(super) fn account(&self, ledger: &Ledger, world: &World) -> Account {
        let mut ended = self.clone();
        for pending @ &Return { node, at, .. } in &self.pending {
            ended.count(pending, ledger, world);
            if let Some((event, due)) = self.first_lost(pending, ledger, world) {
                let found = format!("node {node} came back at {at:?} and lacks {event}");
                ended
                    .account
                    .add_unmet(due, world.now(), found, Some(event.missing_at(node)));
            }
        }
        Account {
            met: ended.delivered,
            ..ended.account
        }
    }

    /// Returns what is known of the claim that `peer` supplies a returning node. `peer` can be the node itself.
    fn standing(&self, pending: &Return, world: &World, peer: usize) -> Standing {
        let Return { node, at, .. } = *pending;
        let host = &world.hosts[node];
        match &self.within {
            // An explicit deadline also covers the time to rejoin.
            Some((bound, terms)) => {
                let claim = Claim {
                    kind: WorkKind::Event,
                    origin: peer,
                    node,
                    since: at,
                    bound: *bound,
                };
                terms.standing(world, claim)
            }
            None if !host.is_healthy() || host.disturbed > at => {
                Standing::Excused(Excuse::Unhealthy)
            }
            None if peer != node && !world.lists_alive(node, peer) => {
                Standing::Excused(Excuse::NoPath)
            }
            None => Standing::Due(at),
        }
    }

    /// Counts a return, and the past events that its node has delivered or reported.
    fn count(&mut self, pending: &Return, ledger: &Ledger, world: &World) {
        let excuse = match self.standing(pending, world, pending.node) {
            Standing::Excused(excuse) => Some(excuse),
            Standing::Due(_) | Standing::Postponed(_) => None,
        };
        if world.excuses(Duty::CatchUp, excuse) {
            return;
        }
        self.returns += 1;
        for event in pending.events.iter().map(|&id| &ledger.events[id]) {
            self.delivered += u64::from(event.delivered.contains(pending.node));
            self.missed += u64::from(event.missed.contains(pending.node));
        }
    }

    /// Finds an event that the node could have, but has neither delivered nor reported, and when that was due.
    fn first_lost<'a>(
        &self,
        pending: &Return,
        ledger: &'a Ledger,
        world: &World,
    ) -> Option<(&'a Sent, Instant)> {
        let Return { node, at, .. } = *pending;
        let due_from = |peer| match self.standing(pending, world, peer) {
            Standing::Excused(_) => None,
            Standing::Postponed(_) => Some(Instant::FAR_FUTURE),
            Standing::Due(due) => Some(due),
        };
        due_from(node)?;
        let mut events = pending.events.iter().map(|&id| &ledger.events[id]);
        events.find_map(|event| {
            if event.accounted_for(node) || ledger.is_masked(world, event, node) {
                return None;
            }
            // The events can go down with the last peer that had them, or be out of reach.
            let peers = self.peers(world, node, at);
            let holders = peers.filter(|&peer| event.delivered.contains(peer));
            Some((event, holders.filter_map(due_from).min()?))
        })
    }

    /// Returns the peers of a node that were in a state to supply it at this time.
    fn peers(&self, world: &World, node: usize, at: Instant) -> impl Iterator<Item = usize> {
        let is_explicit = self.within.is_some();
        let is_ready = move |peer: usize| {
            if !is_explicit {
                return world.is_established(peer, peer, at);
            }
            let host = &world.hosts[peer];
            let mut holds = host.holds.after(at - WARM_UP, world.now());
            host.is_up()
                && !host.leaving
                && !host.refused
                && host.started.max(host.rejoin.reunited) + WARM_UP <= at
                && !holds.any(|gap| gap.from < at && gap.length() >= world.params.probe_interval)
        };
        (0..world.len())
            .filter(move |&peer| peer != node && world.is_together(node, peer) && is_ready(peer))
    }

    /// Returns the events after a Lamport time that all those peers have, or `None` if there are
    /// no such nodes. Without a time, it goes back as far as every node's history does.
    fn history(
        &self,
        ledger: &Ledger,
        seen: &Observation<'_>,
        after: Option<u64>,
    ) -> Option<Vec<usize>> {
        let world = seen.world;
        let others: Vec<usize> = self.peers(world, seen.node, seen.at).collect();
        let after = after.or_else(|| {
            let latest = ledger.events.iter().map(|event| event.ltime.get()).max()?;
            Some(latest.saturating_sub(world.params.event_buffer / 2))
        });
        let events = ledger.events.iter().enumerate().filter(|(_, event)| {
            Some(event.ltime.get()) > after
                && others.iter().all(|&other| event.accounted_for(other))
        });
        (!others.is_empty()).then(|| events.map(|(id, _)| id).collect())
    }
}
