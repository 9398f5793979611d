//! Follows all work of one kind to its deadline, and keeps the account of it.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Display;
use std::time::Duration;

use serf_core::{Answer, Event, Instant, Name, StateScope};

use super::work::{Key, Work};
use super::{Claim, Standing, Terms};
use crate::check::lasting::writes::{Owner, Writes};
use crate::check::{Account, Observation, What, WorkKind};
use crate::world::{Duty, Excuse, World};

/// What judging needs.
#[derive(Clone, Copy)]
struct Scene<'a> {
    world: &'a World,
    terms: &'a dyn Terms,
}

/// The work of one kind. A query counts as [`WorkKind::Response`].
#[derive(Debug, Clone)]
pub(crate) struct Book {
    pub(crate) kind: WorkKind,
    bound: Duration,
    /// What its obligations count as, unless it only measures.
    duty: Option<Duty>,
    /// The work that some node owes, by serial number. That is also the order of the deadlines.
    open: BTreeMap<u64, Work>,
    by_key: BTreeSet<(Key, u64)>,
    writes: Writes,
    /// The deadline, the serial number and the node of the violation in the account.
    first_missed: Option<(Instant, u64, usize)>,
    /// The pieces that were accepted.
    pub(crate) sent: u64,
    pub(crate) account: Account,
    /// How long each piece took that was met.
    pub(crate) latencies: Vec<Duration>,
    /// The pieces that a node missed, and how many nodes did so in total.
    pub(crate) missed: u64,
    pub(crate) missed_at_nodes: u64,
    /// The pieces that no peer owed, as those of an isolated sender.
    pub(crate) exempt: u64,
    /// The pieces that were met only because a node was excused.
    pub(crate) excused: u64,
    /// The pieces that were given to a paused node.
    pub(crate) dropped: u64,
    pub(crate) refused: u64,
    /// When and why work was first refused.
    pub(crate) first_refusal: Option<(Instant, String)>,
}

impl Book {
    pub(crate) fn new(kind: WorkKind, bound: Duration, duty: Option<Duty>) -> Self {
        Self {
            kind,
            bound,
            duty,
            open: BTreeMap::new(),
            by_key: BTreeSet::new(),
            writes: Writes::default(),
            first_missed: None,
            sent: 0,
            account: Account::default(),
            latencies: Vec::new(),
            missed: 0,
            missed_at_nodes: 0,
            exempt: 0,
            excused: 0,
            dropped: 0,
            refused: 0,
            first_refusal: None,
        }
    }

    pub(super) fn observe(&mut self, seen: &Observation<'_>, terms: &dyn Terms) -> Option<()> {
        let world = seen.world;
        let scene = Scene { world, terms };
        let index = |name: &Name| world.index_of(name);
        match (self.kind, seen.what) {
            (
                _,
                What::Unsent {
                    operation,
                    to,
                    error,
                },
            ) if WorkKind::of(operation) == Some(self.kind) => {
                self.refuse(seen, to, error, terms);
            }
            (_, What::Dropped(operation)) if WorkKind::of(operation) == Some(self.kind) => {
                self.dropped += 1;
                self.excuses(world, Some(Excuse::Unresponsive));
            }
            (WorkKind::Event, What::Sent { ltime, name, .. }) => {
                self.add(Work::new(seen, Key::Event(ltime), name, |_| true));
            }
            (WorkKind::Event, What::Event(Event::User(event))) => {
                // Gossip names no sender, and merges equal events.
                let sender = event.from.as_ref().and_then(index);
                self.arrive(scene, Key::Event(event.ltime), seen.node, &|work, _| {
                    work.name == *event.name && sender.is_none_or(|node| node == work.origin)
                });
            }
            (WorkKind::Response, What::Asked { query, name }) if world.hosts.answering => {
                self.add(Work::new(seen, Key::Query(query), name, |_| true));
            }
            (WorkKind::Response, What::Addressed { query, params }) => {
                let serial = self.first(Key::Query(query))?;
                self.open.get_mut(&serial)?.address(world, params);
            }
            (WorkKind::Response, What::Answered { query, answer }) => match answer {
                Answer::Ack { from } => {
                    let serial = self.first(Key::Query(query))?;
                    self.acknowledge(scene, serial, index(from)?);
                }
                Answer::Response { from, .. } => {
                    self.arrive(scene, Key::Query(query), index(from)?, &|_, _| true);
                }
                _ => {}
            },
            (WorkKind::Write, What::Wrote { scope, batch })
                if world.uses_native_wire(seen.node) =>
            {
                let owner = (scope != StateScope::Cluster).then_some(seen.node);
                for (key, value, ttl) in batch.iter() {
                    if value.is_none() {
                        self.on_deletion(owner, key, seen.at);
                    }
                    let write = self.writes.add(seen.node, owner, key, value);
                    let lacks = |node| {
                        let is_peer = node != seen.node && world.uses_native_wire(node);
                        is_peer && !self.writes.is_visible(&write, node, world)
                    };
                    let work = Work::new(seen, Key::Write(owner), key, lacks);
                    self.add(Work {
                        write: Some(write),
                        obsolete_at: ttl.map(|ttl| seen.at + ttl),
                        ..work
                    });
                }
            }
            (WorkKind::Write, What::Wrote { .. }) => {
                self.refuse(seen, None, &"its wire format cannot carry a write", terms);
            }
            (WorkKind::Write, What::Event(Event::StateChanged { member })) => {
                self.on_state(scene, Some(index(member)?), seen.node);
            }
            (WorkKind::Write, What::Event(Event::ClusterStateChanged)) => {
                self.on_state(scene, None, seen.node);
            }
            (WorkKind::Message, What::MessageSent { id, to, .. }) => {
                let receiver = index(&Name::new(to).ok()?).filter(|&node| node != seen.node)?;
                let key = Key::Message(seen.node, id);
                self.add(Work::new(seen, key, "", |node| node == receiver));
            }
            (WorkKind::Message, What::MessageEnded { id, result: Ok(()) }) => {
                let key = Key::Message(seen.node, id);
                // An earlier process may have used the same number.
                let serial = *self.serials(key).last()?;
                let work = &self.open[&serial];
                let (receiver, at) = (work.waiting.iter().next()?, work.at);
                self.arrive(scene, key, receiver, &|work, _| work.at == at);
            }
            _ => {}
        }
        Some(())
    }

    fn refuse(
        &mut self,
        seen: &Observation<'_>,
        to: Option<usize>,
        error: &dyn Display,
        terms: &dyn Terms,
    ) {
        let is_other_member = |node: usize| node != seen.node && seen.world.hosts[node].is_up();
        let has_receiver = self.kind != WorkKind::Message || to.is_some_and(is_other_member);
        if has_receiver && !terms.is_named(seen.node) {
            self.refused += 1;
            let describe = || (seen.at, format!("node {} refused it: {error}", seen.node));
            self.first_refusal.get_or_insert_with(describe);
        }
    }

    fn add(&mut self, work: Work) {
        self.sent += 1;
        self.by_key.insert((work.key, self.sent));
        self.open.insert(self.sent, work);
    }

    fn serials(&self, key: Key) -> Vec<u64> {
        let entries = self.by_key.range((key, 0)..=(key, u64::MAX));
        entries.map(|&(_, serial)| serial).collect()
    }

    fn first(&self, key: Key) -> Option<u64> {
        self.serials(key).first().copied()
    }

    /// Handles a change of a node's copy of some keys.
    fn on_state(&mut self, scene: Scene<'_>, owner: Owner, node: usize) {
        self.arrive(scene, Key::Write(owner), node, &|work, writes| {
            let write = work.write.as_ref();
            write.is_some_and(|write| writes.is_visible(write, node, scene.world))
        });
    }

    /// Records that the open writes of a key are obsolete from now on.
    fn on_deletion(&mut self, owner: Owner, key: &str, now: Instant) {
        for serial in self.serials(Key::Write(owner)) {
            if let Some(work) = self.open.get_mut(&serial)
                && work.name == key
            {
                work.obsolete_at = Some(work.obsolete_at.map_or(now, |at| at.min(now)));
            }
        }
    }

    /// Releases the nodes for which a write has become obsolete without a change of their copy, as by a deletion.
    /// Those whose deadline had passed by then have missed it.
    fn drop_if_obsolete(&mut self, scene: Scene<'_>, serial: u64) -> Option<()> {
        let Scene { world, terms } = scene;
        let work = self.open.get(&serial)?;
        let write = work.write.as_ref()?;
        let obsolete_at = work.obsolete_at.filter(|&at| at <= world.now());
        let was_overdue = |node| {
            obsolete_at.is_some_and(|at| {
                let standing = terms.standing(world, self.claim(work, node));
                matches!(standing, Standing::Due(due) if due < at)
            })
        };
        let owes = |&node: &usize| !self.writes.is_visible(write, node, world) || was_overdue(node);
        let waiting = work.waiting.iter().filter(owes).collect();
        self.open.get_mut(&serial)?.waiting = waiting;
        Some(())
    }

    fn claim(&self, work: &Work, node: usize) -> Claim {
        Claim {
            kind: self.kind,
            origin: work.origin,
            node,
            since: work.at,
            bound: self.bound,
        }
    }

    /// Records that a node has the work with this key that `matches` selects.
    fn arrive(
        &mut self,
        scene: Scene<'_>,
        key: Key,
        node: usize,
        matches: &dyn Fn(&Work, &Writes) -> bool,
    ) {
        for serial in self.serials(key) {
            let work = &self.open[&serial];
            if work.waiting.contains(node) && matches(work, &self.writes) {
                self.meet(scene, serial, node);
            }
        }
    }

    /// Records an arrival, which may be late.
    fn meet(&mut self, scene: Scene<'_>, serial: u64, node: usize) {
        self.judge_if_late(scene, serial, node);
        if let Some(work) = self.open.get_mut(&serial)
            && work.waiting.contains(node)
        {
            work.waiting.remove(node);
            work.done += 1;
            work.last = scene.world.now();
            work.is_tested |= node != work.origin;
            self.excuses(scene.world, None);
        }
        self.close_if_settled(serial);
    }

    fn acknowledge(&mut self, scene: Scene<'_>, serial: u64, node: usize) -> Option<()> {
        self.open
            .get(&serial)?
            .unacked
            .contains(node)
            .then_some(())?;
        self.judge_if_late(scene, serial, node);
        self.open.get_mut(&serial)?.unacked.remove(node);
        self.close_if_settled(serial);
        Some(())
    }

    fn judge_if_late(&mut self, scene: Scene<'_>, serial: u64, node: usize) {
        if self.open[&serial].at + self.bound < scene.world.now() {
            self.judge_node(scene, serial, node, false);
        }
    }

    fn excuses(&self, world: &World, excuse: Option<Excuse>) -> bool {
        self.duty
            .map_or(excuse.is_some(), |duty| world.excuses(duty, excuse))
    }

    fn close_if_settled(&mut self, serial: u64) {
        if self.open.get(&serial).is_some_and(Work::is_open) {
            return;
        }
        let Some(work) = self.open.remove(&serial) else {
            return;
        };
        self.by_key.remove(&(work.key, serial));
        if work.is_missed {
            self.missed += 1;
        } else if work.is_tested {
            self.account.met += 1;
            self.excused += u64::from(work.is_excused);
            self.latencies.push(work.last.since(work.at));
        } else {
            self.exempt += 1;
        }
    }

    /// Judges the work that is past its bound or, once the run has ended, all work.
    pub(super) fn judge(&mut self, world: &World, terms: &dyn Terms, has_ended: bool) {
        let now = world.now();
        let is_late = |(_, work): &(&u64, &Work)| has_ended || work.at + self.bound < now;
        let late = Vec::from_iter(
            self.open
                .iter()
                .take_while(is_late)
                .map(|(&serial, _)| serial),
        );
        let scene = Scene { world, terms };
        for serial in late {
            self.drop_if_obsolete(scene, serial);
            for node in self.open[&serial].owing() {
                self.judge_node(scene, serial, node, has_ended);
            }
            self.close_if_settled(serial);
        }
    }

    fn judge_node(&mut self, scene: Scene<'_>, serial: u64, node: usize, has_ended: bool) {
        let Scene { world, terms } = scene;
        let now = world.now();
        let work = &self.open[&serial];
        let (excuse, due) = match terms.standing(world, self.claim(work, node)) {
            Standing::Excused(excuse) => (Some(excuse), now),
            _ if work.rejoining.contains(node) => (Some(Excuse::Rejoining), now),
            Standing::Postponed(excuse) if has_ended => (Some(excuse), now),
            Standing::Due(due) if has_ended || due < now => (None, due),
            Standing::Postponed(_) | Standing::Due(_) => return,
        };
        let is_excused = self.excuses(world, excuse);
        if !is_excused {
            self.missed_at_nodes += 1;
            // Of several nodes that miss one deadline, the first is named, in whichever order they are judged.
            let is_first = due <= now
                && self
                    .first_missed
                    .is_none_or(|first| (due, serial, node) < first);
            if is_first {
                self.first_missed = Some((due, serial, node));
                self.account.violation = None;
            }
            if self.account.would_keep(due, now) {
                let (found, symptom) = work.unmet_by(node, due.min(now).since(work.at));
                self.account.add_unmet(due, now, found, symptom);
            }
        }
        if let Some(work) = self.open.get_mut(&serial) {
            work.release(node);
            work.is_excused |= is_excused;
            work.is_missed |= !is_excused;
        }
    }
}
