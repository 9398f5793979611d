//! The nodes that have delivered each accepted user event, or reported it as missed.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::iter::successors;
use std::ops::Range;
use std::time::Duration;

use serf_core::{Instant, LamportTime, UserEvent};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::item::WorkId;
use crate::node_set::NodeSet;
use crate::world::{Observation, Symptom, World};

/// The number of gossiped events that a node keeps for repair.
const REPAIRED_GOSSIP: usize = 512;

#[derive(Debug, Clone, Default)]
pub(crate) struct Ledger {
    /// In sending order. Equal events that gossip merges have one entry.
    pub(crate) events: Vec<Sent>,
    /// Lamport time, content hash and position of each entry.
    index: BTreeSet<(LamportTime, u64, usize)>,
    /// The newest event of each sender and start count.
    newest: BTreeMap<(usize, u64), usize>,
}

#[derive(Debug, Clone, Default)]
pub(crate) struct Sent {
    /// In a world's record: the event, and those that were merged with it.
    pub(crate) items: Vec<WorkId>,
    pub(crate) at: Instant,
    pub(crate) sender: usize,
    /// The events that the same run of the sender sent before and after this one.
    previous: Option<usize>,
    next: Option<usize>,
    /// Nodes that have delivered this or a later event of that run since they started.
    passed: NodeSet,
    pub(crate) ltime: LamportTime,
    name: String,
    /// Whether every node used the broadcast tree when the event was sent.
    pub(crate) tree_only: bool,
    /// Nodes that delivered it from the tree and not from gossip, so that their cursors show a peer its loss.
    pub(crate) chained: NodeSet,
    /// Another event has the same time, name and payload, so a delivery could be of either.
    ambiguous: bool,
    /// Nodes that delivered the event and must remember that they did.
    pub(crate) delivered: NodeSet,
    /// Those of them whose disk was full, so that a restart may forget it.
    unsaved: NodeSet,
    /// Nodes that reported the event as missed and have not delivered it since.
    pub(crate) missed: NodeSet,
    /// Nodes whose first join was in flight. Peers may list them, but to them the event is past.
    pub(crate) joining: NodeSet,
    /// Nodes that were up in the sender's cluster and have not delivered the event yet.
    waiting: NodeSet,
    /// When a node was last removed from `waiting`.
    last: Instant,
}

/// How a delivery relates to the events that were sent, by their positions in the ledger.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) enum Receipt {
    InOrder(usize),
    /// The node had already delivered the second event, a newer one of the same sender.
    Late(usize, usize),
    Duplicate(usize),
    #[default]
    NeverSent,
}

impl Ledger {
    /// Records an accepted event. Returns its position, and `false` if gossip merges it with the equal one there.
    pub(crate) fn send(
        &mut self,
        seen: &Observation<'_>,
        ltime: LamportTime,
        name: &str,
        payload: &[u8],
    ) -> (usize, bool) {
        let world = seen.world;
        let sender = seen.node;
        let at = seen.at;
        let hash = identity(ltime, name, payload);
        let tree_only = world.is_tree_only();
        let equal = self.matching(ltime, hash).next();
        if let Some(equal) = equal {
            self.events[equal].ambiguous = true;
            if !tree_only {
                return (equal, false);
            }
        }
        let cluster = world.cluster_of(sender);
        let joining = |node: usize| world.hosts[node].rejoin.joined == Some(false);
        let waiting = (0..world.len()).filter(|&node| {
            world.is_up_since(node, at) && world.cluster_of(node) == cluster && !joining(node)
        });
        let id = self.events.len();
        self.index.insert((ltime, hash, id));
        let previous = self.newest.insert((sender, world.hosts[sender].starts), id);
        if let Some(previous) = previous {
            self.events[previous].next = Some(id);
        }
        self.events.push(Sent {
            at,
            sender,
            previous,
            ltime,
            name: name.to_owned(),
            tree_only,
            ambiguous: equal.is_some(),
            joining: (0..world.len()).filter(|&node| joining(node)).collect(),
            waiting: waiting.collect(),
            last: at,
            ..Sent::default()
        });
        (id, true)
    }

    /// Returns the events that have the time, the name and the payload of one that is delivered.
    pub(super) fn equal_to(&self, event: &UserEvent) -> impl Iterator<Item = WorkId> + Clone {
        let hash = identity(event.ltime, &event.name, &event.payload);
        let entries = self.matching(event.ltime, hash);
        entries.flat_map(|id| self.events[id].items.iter().copied())
    }

    fn matching(&self, ltime: LamportTime, hash: u64) -> impl Iterator<Item = usize> + Clone {
        let equal = (ltime, hash, 0)..(ltime, hash, usize::MAX);
        self.index.range(equal).map(|entry| entry.2)
    }

    /// Records that the observed node delivered an event to its application.
    pub(crate) fn deliver(&mut self, seen: &Observation<'_>, event: &UserEvent) -> Receipt {
        let node = seen.node;
        let hash = identity(event.ltime, &event.name, &event.payload);
        // Among equal events, credit one that the node has not delivered yet, and then that of its sender.
        let best = self.matching(event.ltime, hash).min_by_key(|&id| {
            let sent = &self.events[id];
            let world = seen.world;
            let is_foreign = sent.ambiguous && event.from.as_ref() != Some(world.name(sent.sender));
            (
                sent.delivered.contains(node),
                !sent.awaits(world, node),
                is_foreign,
            )
        });
        let Some(id) = best else {
            return Receipt::NeverSent;
        };
        let sent = &mut self.events[id];
        let merged = sent.ambiguous && !sent.tree_only;
        if sent.delivered.contains(node) && !merged {
            return Receipt::Duplicate(id);
        }
        sent.delivered.insert(node);
        sent.missed.remove(node);
        if sent.tree_only || event.from.is_some() {
            sent.chained.insert(node);
        }
        let disk = seen.world.hosts[node].disk.as_ref();
        if disk.is_some_and(|it| it.full) {
            sent.unsaved.insert(node);
        }
        if sent.awaits(seen.world, node) {
            sent.waiting.remove(node);
            sent.last = seen.at;
        }
        if sent.ambiguous {
            return Receipt::InOrder(id);
        }
        let passed = |id: &usize| self.events[*id].passed.contains(node);
        let later = successors(self.events[id].next, |&it| self.events[it].next);
        if let Some(newest) = later.take_while(passed).last() {
            return Receipt::Late(id, newest);
        }
        let mut earlier = Some(id);
        while let Some(sent) = earlier.map(|it| &mut self.events[it])
            && !sent.passed.contains(node)
        {
            sent.passed.insert(node);
            earlier = sent.previous;
        }
        Receipt::InOrder(id)
    }

    /// Records a loss report. Returns `false` if the range has events and the node delivered them all.
    pub(crate) fn miss(&mut self, node: usize, times: Range<LamportTime>) -> bool {
        let mut covered = false;
        let mut missed = false;
        let from = self.index.range((times.start, 0, 0)..);
        for &(_, _, id) in from.take_while(|entry| entry.0 < times.end) {
            // A node cannot always tell whether it has lost a gossiped event, so only a report about the tree's
            // events can be wrong.
            covered |= self.events[id].tree_only;
            if !self.events[id].delivered.contains(node) {
                self.events[id].missed.insert(node);
                missed = true;
            }
        }
        missed || !covered
    }

    /// Returns `true` if a node cannot know that it lacks an event. Without a cursor or a repair, only an
    /// empty Lamport time shows that.
    pub(crate) fn is_masked(&self, world: &World, event: &Sent, node: usize) -> bool {
        let later = self.events.iter().filter(|it| it.ltime >= event.ltime);
        let is_kept = later.count() <= REPAIRED_GOSSIP;
        let holds = |it| is_kept && world.uses_tree(it) && world.is_up_since(it, event.at);
        let is_repaired = event.chained.len() > 0 || event.delivered.iter().any(holds);
        let masks = |it: &Sent| it.ltime == event.ltime && it.delivered.contains(node);
        !(is_repaired && world.uses_tree(node)) && self.events.iter().any(masks)
    }

    /// Forgets what a restarted node delivered, except what its files cover. Loss reports are kept.
    pub(crate) fn restart(&mut self, node: usize, snapshot_clock: Option<u64>) {
        for event in &mut self.events {
            event.passed.remove(node);
            if Some(event.ltime.get()) > snapshot_clock || event.unsaved.contains(node) {
                event.delivered.remove(node);
            }
        }
    }
}

impl Sent {
    /// Returns the symptom that a node lacks this event.
    pub(crate) fn missing_at(&self, node: usize) -> Symptom {
        Symptom::Event {
            sender: self.sender,
            at: self.at,
            ltime: self.ltime,
            node,
        }
    }

    /// Returns `true` if the node delivered the event or reported it as missed.
    pub(crate) fn accounted_for(&self, node: usize) -> bool {
        self.delivered.contains(node) || self.missed.contains(node)
    }

    fn awaits(&self, world: &World, node: usize) -> bool {
        self.waiting.contains(node) && world.is_up_since(node, self.at)
    }

    /// Returns the nodes of the sender's cluster that stayed up and have not delivered the event.
    pub(crate) fn lacking(&self, world: &World) -> impl Iterator<Item = usize> {
        let waiting = self.waiting.iter();
        waiting.filter(move |&node| world.is_up_since(node, self.at))
    }

    /// Returns the time from sending to the last delivery so far.
    pub(crate) fn latency(&self) -> Duration {
        self.last.since(self.at)
    }
}

impl fmt::Display for Sent {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let name = &self.name;
        let ltime = self.ltime.get();
        let sender = self.sender;
        let at = self.at;
        write!(f, "{name:?} (time {ltime}, from node {sender} at {at:?})")
    }
}

fn identity(ltime: LamportTime, name: &str, payload: &[u8]) -> u64 {
    let name = xxh3_64_with_seed(name.as_bytes(), ltime.get());
    xxh3_64_with_seed(payload, name)
}
