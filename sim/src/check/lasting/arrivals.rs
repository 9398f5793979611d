//! Follows each event, query, write and direct message to the nodes that should get it.

use std::collections::BTreeMap;
use std::time::Duration;

use serf_core::{Answer, CommandId, Event, Instant, LamportTime, Name, QueryKey, StateScope};

use super::filters::addressed;
use super::writes::{Owner, Write, Writes};
use crate::check::{Observation, Operation, What};
use crate::node_set::NodeSet;
use crate::world::{Symptom, World};

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum WorkKind {
    Event,
    /// A query, until each node has received it.
    Query,
    /// A query, until its sender has each node's response.
    Response,
    Write,
    /// A direct message, until it is acknowledged.
    Message,
}

impl WorkKind {
    /// Returns the kind of work that an operation sends, if any.
    pub(crate) const fn of(operation: Operation) -> Option<Self> {
        match operation {
            Operation::UserEvent => Some(Self::Event),
            Operation::Query => Some(Self::Response),
            Operation::SetState => Some(Self::Write),
            Operation::Send => Some(Self::Message),
            _ => None,
        }
    }
}

/// One piece of work, and how far it has come.
#[derive(Debug, Clone)]
pub(crate) struct Journey {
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
    key: Key,
    write: Option<Write>,
}

impl Journey {
    pub(crate) fn was_refused(&self) -> bool {
        matches!(self.key, Key::Refused(_))
    }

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
    pub(crate) fn symptom(&self) -> Option<Symptom> {
        let node = self.waiting.iter().next().or(self.slowest)?;
        match self.key {
            Key::Event(ltime, ..) => Some(Symptom::Event {
                sender: self.sender,
                at: self.sent,
                ltime,
                node,
            }),
            Key::Query(query) | Key::Response(query) => Some(Symptom::Response {
                requester: self.sender,
                query,
                node,
            }),
            Key::Write(_) | Key::Message(..) | Key::Refused(_) => None,
        }
    }
}

/// What identifies work when it arrives.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
enum Key {
    /// The Lamport time, the name and the size of the payload.
    Event(LamportTime, String, usize),
    Query(QueryKey),
    Response(QueryKey),
    Write(Owner),
    Message(usize, CommandId),
    /// Work that its sender has refused, and that therefore never arrives.
    Refused(WorkKind),
}

/// The journeys of all work. Its owner subscribes to `SENT`, `QUERIES` and `OTHER_EVENTS`.
#[derive(Debug, Clone, Default)]
pub(crate) struct Arrivals {
    /// In the order in which they began.
    pub(crate) journeys: Vec<Journey>,
    /// The positions of those that were open at the last sample, or have begun since.
    open: BTreeMap<Key, Vec<usize>>,
    writes: Writes,
    /// Whether refused work has a journey too.
    pub(crate) counts_refusals: bool,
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

    /// Records the start or an arrival of work. `is_due` says whether a node should get what the observed
    /// node sends now.
    pub(crate) fn observe(&mut self, seen: &Observation<'_>, is_due: &dyn Fn(usize) -> bool) {
        self.observe_start(seen, is_due);
        self.observe_arrival(seen);
    }

    fn observe_start(&mut self, seen: &Observation<'_>, is_due: &dyn Fn(usize) -> bool) {
        let world = seen.world;
        let due = || (0..world.len()).filter(|&node| node != seen.node && is_due(node));
        match seen.what {
            What::Sent {
                ltime,
                name,
                payload,
            } => {
                let key = Key::Event(ltime, name.to_owned(), payload.len());
                self.begin(seen, key, due().collect(), None);
            }
            // Random scenarios change tags while a query is on its way.
            What::Addressed { query, params }
                if self.follows_tag_filters || params.filter_tags.is_empty() =>
            {
                let asked = addressed(world, params, due());
                self.begin(seen, Key::Query(query), asked.clone(), None);
                if world.hosts.answering {
                    self.begin(seen, Key::Response(query), asked, None);
                }
            }
            What::Wrote { scope, batch } if world.uses_native_wire(seen.node) => {
                // A batch arrives as a whole, so its last key stands for it.
                if let Some((key, value, _)) = batch.iter().last() {
                    let owner = (scope != StateScope::Cluster).then_some(seen.node);
                    let write = self.writes.add(seen.node, owner, key, value);
                    let lacks = |&node: &usize| {
                        world.uses_native_wire(node) && !self.writes.is_visible(&write, node, world)
                    };
                    let lacking = due().filter(lacks).collect();
                    self.begin(seen, Key::Write(owner), lacking, Some(write));
                }
            }
            What::MessageSent { id, to, .. } => {
                let receiver = Name::new(to).ok().and_then(|name| world.index_of(&name));
                let receiver = receiver.filter(|&node| node != seen.node && is_due(node));
                self.begin(
                    seen,
                    Key::Message(seen.node, id),
                    receiver.into_iter().collect(),
                    None,
                );
            }
            What::Unsent { operation, to, .. } if self.counts_refusals => {
                let is_receiver = |&node: &usize| operation != Operation::Send || to == Some(node);
                let asked = (operation == Operation::Query).then_some(WorkKind::Query);
                for kind in WorkKind::of(operation).into_iter().chain(asked) {
                    self.begin(
                        seen,
                        Key::Refused(kind),
                        due().filter(is_receiver).collect(),
                        None,
                    );
                }
            }
            _ => {}
        }
    }

    fn begin(&mut self, seen: &Observation<'_>, key: Key, waiting: NodeSet, write: Option<Write>) {
        let journey = Journey {
            kind: match key {
                Key::Event(..) => WorkKind::Event,
                Key::Query(_) => WorkKind::Query,
                Key::Response(_) => WorkKind::Response,
                Key::Write(_) => WorkKind::Write,
                Key::Message(..) => WorkKind::Message,
                Key::Refused(kind) => kind,
            },
            sender: seen.node,
            sent: seen.at,
            waiting,
            reached: 0,
            longest: Duration::ZERO,
            slowest: None,
            key: key.clone(),
            write,
        };
        if journey.is_open() {
            if !journey.was_refused() {
                self.open.entry(key).or_default().push(self.journeys.len());
            }
            self.journeys.push(journey);
        }
    }

    fn observe_arrival(&mut self, seen: &Observation<'_>) -> Option<()> {
        let world = seen.world;
        let mut receiver = seen.node;
        let mut sender = None;
        let key = match seen.what {
            What::Event(Event::User(event)) => {
                sender = event.from.as_ref().and_then(|name| world.index_of(name));
                Key::Event(event.ltime, event.name.to_string(), event.payload.len())
            }
            What::Event(Event::Query(query)) => Key::Query(query.key),
            What::Event(Event::StateChanged { member }) => {
                Key::Write(Some(world.index_of(member)?))
            }
            What::Event(Event::ClusterStateChanged) => Key::Write(None),
            What::Answered {
                query,
                answer: Answer::Response { from, .. },
            } => {
                receiver = world.index_of(from)?;
                Key::Response(query)
            }
            What::MessageEnded { id, result: Ok(()) } => {
                let key = Key::Message(seen.node, id);
                let position = *self.open.get(&key)?.last()?;
                receiver = self.journeys[position].waiting.iter().next()?;
                key
            }
            _ => return None,
        };
        for &position in self.open.get(&key)? {
            let journey = &mut self.journeys[position];
            let is_visible = |write| self.writes.is_visible(write, receiver, world);
            if journey.waiting.contains(receiver)
                && sender.is_none_or(|sender| sender == journey.sender)
                && journey.write.as_ref().is_none_or(is_visible)
            {
                journey.arrive(receiver, seen.at);
            }
        }
        Some(())
    }

    /// Stops waiting where a receiver or the sender has stopped, and for writes that have become obsolete.
    pub(crate) fn sample(&mut self, world: &World) {
        for &position in self.open.values().flatten() {
            let journey = &mut self.journeys[position];
            for node in journey.waiting.clone().iter() {
                let mut ends = [node, journey.sender].into_iter();
                let is_visible = |write| self.writes.is_visible(write, node, world);
                if let Some(stopped) = ends.find(|&end| !world.is_up_since(end, journey.sent)) {
                    journey.release(node, world.hosts[stopped].ended);
                } else if journey.write.as_ref().is_some_and(is_visible) {
                    journey.arrive(node, world.now());
                }
            }
        }
        self.open.retain(|_, positions| {
            positions.retain(|&position| self.journeys[position].is_open());
            !positions.is_empty()
        });
    }
}
