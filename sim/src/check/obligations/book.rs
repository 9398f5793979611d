//! Follows all work of one kind to its deadline, and keeps the account of it.

use std::collections::BTreeMap;
use std::time::Duration;

use serf_core::Instant;

use super::work::Work;
use super::{Claim, Standing, Terms};
use crate::check::{Account, Observation};
use crate::world::record::{Content, Item, Progress, WorkId, WorkKind};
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
    /// The work that some node owes. The order of the ids is also that of the deadlines.
    open: BTreeMap<WorkId, Work>,
    /// The deadline, the work and the node of the violation in the account.
    first_missed: Option<(Instant, WorkId, usize)>,
    /// The pieces that were accepted.
    pub(crate) sent: u64,
    pub(crate) account: Account,
    /// How long each piece took that was met.
    pub(crate) latencies: Vec<Duration>,
    /// The pieces that a node missed, and how many nodes did so in total.
    pub(crate) missed: Vec<WorkId>,
    pub(crate) missed_at_nodes: u64,
    /// The pieces that no peer owed, as those of an isolated sender.
    pub(crate) exempt: u64,
    /// The pieces that were met only because a node was excused.
    pub(crate) excused: u64,
    /// The pieces that were given to a paused node.
    pub(crate) dropped: u64,
    pub(crate) refused: Vec<WorkId>,
}

impl Book {
    pub(crate) fn new(kind: WorkKind, bound: Duration, duty: Option<Duty>) -> Self {
        Self {
            kind,
            bound,
            duty,
            open: BTreeMap::new(),
            first_missed: None,
            sent: 0,
            account: Account::default(),
            latencies: Vec::new(),
            missed: Vec::new(),
            missed_at_nodes: 0,
            exempt: 0,
            excused: 0,
            dropped: 0,
            refused: Vec::new(),
        }
    }

    pub(super) fn observe(&mut self, seen: &Observation<'_>, terms: &dyn Terms) {
        let world = seen.world;
        let scene = Scene { world, terms };
        let kind = self.kind;
        for (id, item, progress) in seen.steps().filter(|(_, item, _)| item.kind() == kind) {
            match progress {
                Progress::Offered => self.add(scene, id, item),
                Progress::Reached(_) if kind == WorkKind::Response => {}
                Progress::Reached(node) | Progress::Answered(node) => self.meet(scene, id, node),
                Progress::Acknowledged(node) => self.acknowledge(scene, id, node),
            }
        }
    }

    fn add(&mut self, scene: Scene<'_>, id: WorkId, item: &Item) {
        match item.content {
            Content::Refused(..) if scene.terms.is_named(item.sender) => {}
            Content::Refused(..) => self.refused.push(id),
            Content::Dropped(_) => {
                self.dropped += 1;
                self.excuses(scene.world, Some(Excuse::Unresponsive));
            }
            Content::Query { .. } if !scene.world.hosts.answering => {}
            _ => {
                self.sent += 1;
                self.open.insert(id, Work::new(scene.world, item));
            }
        }
    }

    /// Releases the nodes for which a write has become obsolete without a change of their copy, as by a deletion.
    /// Those whose deadline had passed by then have missed it.
    fn drop_if_obsolete(&mut self, scene: Scene<'_>, id: WorkId) {
        let Scene { world, terms } = scene;
        let obsolete_at = world.record.obsolete_at(id).filter(|&at| at <= world.now());
        let was_overdue = |node| {
            obsolete_at.is_some_and(|at| {
                let standing = terms.standing(world, self.claim(&world.record[id], node));
                matches!(standing, Standing::Due(due) if due < at)
            })
        };
        let owes = |&node: &usize| !world.shows_write(id, node) || was_overdue(node);
        let waiting = self.open[&id].waiting.iter().filter(owes).collect();
        self.open
            .entry(id)
            .and_modify(|work| work.waiting = waiting);
    }

    fn claim(&self, item: &Item, node: usize) -> Claim {
        Claim {
            kind: self.kind,
            origin: item.sender,
            node,
            since: item.at,
            bound: self.bound,
        }
    }

    /// Records an arrival, which may be late.
    fn meet(&mut self, scene: Scene<'_>, id: WorkId, node: usize) {
        if !self
            .open
            .get(&id)
            .is_some_and(|work| work.waiting.contains(node))
        {
            return;
        }
        self.judge_if_late(scene, id, node);
        if let Some(work) = self.open.get_mut(&id)
            && work.waiting.contains(node)
        {
            work.waiting.remove(node);
            work.done += 1;
            work.last = scene.world.now();
            work.is_tested |= node != scene.world.record[id].sender;
            self.excuses(scene.world, None);
        }
        self.close_if_settled(scene.world, id);
    }

    fn acknowledge(&mut self, scene: Scene<'_>, id: WorkId, node: usize) {
        if self
            .open
            .get(&id)
            .is_some_and(|work| work.unacked.contains(node))
        {
            self.judge_if_late(scene, id, node);
            self.open
                .entry(id)
                .and_modify(|work| work.unacked.remove(node));
            self.close_if_settled(scene.world, id);
        }
    }

    fn is_late(&self, world: &World, id: WorkId) -> bool {
        world.record[id].at + self.bound < world.now()
    }

    fn judge_if_late(&mut self, scene: Scene<'_>, id: WorkId, node: usize) {
        if self.is_late(scene.world, id) {
            self.judge_node(scene, id, node, false);
        }
    }

    fn excuses(&self, world: &World, excuse: Option<Excuse>) -> bool {
        self.duty
            .map_or(excuse.is_some(), |duty| world.excuses(duty, excuse))
    }

    fn close_if_settled(&mut self, world: &World, id: WorkId) {
        if self.open.get(&id).is_some_and(Work::is_open) {
            return;
        }
        let Some(work) = self.open.remove(&id) else {
            return;
        };
        if work.is_missed {
            self.missed.push(id);
        } else if work.is_tested {
            self.account.met += 1;
            self.excused += u64::from(work.is_excused);
            self.latencies.push(work.last.since(world.record[id].at));
        } else {
            self.exempt += 1;
        }
    }

    /// Judges the work that is past its bound or, once the run has ended, all work.
    pub(super) fn judge(&mut self, world: &World, terms: &dyn Terms, has_ended: bool) {
        let ids = self.open.keys().copied();
        let late = Vec::from_iter(ids.take_while(|&id| has_ended || self.is_late(world, id)));
        let scene = Scene { world, terms };
        for id in late {
            if self.kind == WorkKind::Write {
                self.drop_if_obsolete(scene, id);
            }
            for node in self.open[&id].owing() {
                self.judge_node(scene, id, node, has_ended);
            }
            self.close_if_settled(world, id);
        }
    }

    fn judge_node(&mut self, scene: Scene<'_>, id: WorkId, node: usize, has_ended: bool) {
        let Scene { world, terms } = scene;
        let now = world.now();
        let (work, item) = (&self.open[&id], &world.record[id]);
        let (excuse, due) = match terms.standing(world, self.claim(item, node)) {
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
                    .is_none_or(|first| (due, id, node) < first);
            if is_first {
                self.first_missed = Some((due, id, node));
                self.account.violation = None;
            }
            if self.account.would_keep(due, now) {
                let found = work.unmet_by(item, node, due.min(now).since(item.at));
                self.account
                    .add_unmet(due, now, found, item.missing_at(node));
            }
        }
        if let Some(work) = self.open.get_mut(&id) {
            work.release(node);
            work.is_excused |= is_excused;
            work.is_missed |= !is_excused;
        }
    }
}
