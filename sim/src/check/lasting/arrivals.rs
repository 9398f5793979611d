//! How far each piece of work has come, among the nodes to which its sender had a path.

use std::collections::BTreeMap;
use std::time::Duration;

use serf_core::Instant;

use crate::check::Observation;
use crate::node_set::NodeSet;
use crate::world::record::{Content, Item, Progress, WorkId, WorkKind};
use crate::world::{Symptom, World};

/// One piece of work, and how far it has come.
#[derive(Debug, Clone)]
pub(crate) struct Journey {
    pub(crate) id: WorkId,
    pub(crate) kind: WorkKind,
    pub(crate) sender: usize,
    pub(crate) sent: Instant,
    /// The receivers that still lack it.
    pub(crate) waiting: NodeSet,
    /// The number of receivers that have it.
    pub(crate) reached: usize,
    /// The longest time for which any receiver that is no longer waiting has waited.
    pub(crate) longest: Duration,
    /// The receiver that has waited for `longest`.
    slowest: Option<usize>,
}

impl Journey {
    pub(crate) fn is_open(&self) -> bool {
        self.waiting.iter().next().is_some()
    }

    fn arrive(&mut self, node: usize, at: Instant) {
        if self.waiting.contains(node) {
            self.reached += 1;
            self.release(node, at);
        }
    }

    fn release(&mut self, node: usize, at: Instant) {
        self.waiting.remove(node);
        if at.since(self.sent) >= self.longest {
            self.longest = at.since(self.sent);
            self.slowest = Some(node);
        }
    }

    /// Returns what a chain of messages can follow to the receiver that had to wait longest.
    pub(crate) fn symptom(&self, world: &World) -> Option<Symptom> {
        world.record[self.id].missing_at(self.waiting.iter().next().or(self.slowest)?)
    }
}

/// The journeys of all work. Its owner subscribes to `WORK`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Arrivals {
    /// In the order in which they began.
    pub(crate) journeys: Vec<Journey>,
    /// The positions of those that were open at the last sample, or have begun since.
    open: BTreeMap<(WorkId, WorkKind), usize>,
    /// Whether refused work has a journey too.
    counts_refusals: bool,
    /// Whether a query with a tag filter has one, to the nodes that pass the filter when it is sent.
    follows_tag_filters: bool,
}

impl Arrivals {
    pub(crate) fn new(counts_refusals: bool, follows_tag_filters: bool) -> Self {
        Self {
            counts_refusals,
            follows_tag_filters,
            ..Self::default()
        }
    }

    /// Follows the start or an arrival of work. `is_due` says whether a node should get what the observed
    /// node sends now.
    pub(crate) fn observe(&mut self, seen: &Observation<'_>, is_due: &dyn Fn(usize) -> bool) {
        let mut offered = None;
        for (id, item, progress) in seen.steps() {
            let (kind, node) = match (progress, item.kind()) {
                (Progress::Offered, _) => {
                    offered = Some((id, item));
                    continue;
                }
                (Progress::Acknowledged(_), _) => continue,
                (Progress::Reached(node), WorkKind::Response) => (WorkKind::Query, node),
                (Progress::Reached(node) | Progress::Answered(node), kind) => (kind, node),
            };
            if let Some(&position) = self.open.get(&(id, kind)) {
                self.journeys[position].arrive(node, seen.at);
            }
        }
        // A batch of writes arrives as a whole, so its last key stands for it.
        if let Some((id, item)) = offered.filter(|(_, item)| self.follows(seen.world, item)) {
            if item.kind() == WorkKind::Response {
                self.begin(id, item, WorkKind::Query, is_due);
            }
            if item.kind() != WorkKind::Response || seen.world.hosts.answering {
                self.begin(id, item, item.kind(), is_due);
            }
        }
    }

    fn follows(&self, world: &World, item: &Item) -> bool {
        match item.content {
            // Random scenarios change tags while a query is on its way.
            Content::Query { has_tag_filter, .. } => self.follows_tag_filters || !has_tag_filter,
            // A legacy member has no keys, so a fault cannot have kept it from writing.
            Content::Refused(WorkKind::Write, _) if !world.uses_native_wire(item.sender) => false,
            Content::Refused(..) => self.counts_refusals,
            _ => true,
        }
    }

    fn begin(&mut self, id: WorkId, item: &Item, kind: WorkKind, is_due: &dyn Fn(usize) -> bool) {
        let is_waiting = |&node: &usize| node != item.sender && is_due(node);
        let journey = Journey {
            id,
            kind,
            sender: item.sender,
            sent: item.at,
            waiting: item.audience.iter().filter(is_waiting).collect(),
            reached: 0,
            longest: Duration::ZERO,
            slowest: None,
        };
        if journey.is_open() {
            if !item.was_refused() {
                self.open.insert((id, kind), self.journeys.len());
            }
            self.journeys.push(journey);
        }
    }

    /// Stops waiting where a receiver or the sender has stopped, and for writes that have become obsolete.
    pub(crate) fn sample(&mut self, world: &World) {
        self.open.retain(|_, &mut position| {
            let journey = &mut self.journeys[position];
            for node in journey.waiting.clone().iter() {
                let mut ends = [node, journey.sender].into_iter();
                if let Some(stopped) = ends.find(|&end| !world.is_up_since(end, journey.sent)) {
                    journey.release(node, world.hosts[stopped].ended);
                } else if world.shows_write(journey.id, node) {
                    journey.arrive(node, world.now());
                }
            }
            journey.is_open()
        });
    }
}
