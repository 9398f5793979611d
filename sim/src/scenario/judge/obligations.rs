//! `expect.delivered_to_all_within` and `answered_by_all_within`: an obligation for each event and query.
//!
//! It binds every node that is healthy and within the sender's reach from the sending until the deadline.
//! Nothing else releases a node: neither loss, load, a partition elsewhere, nor a report of the loss.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use regex::Regex;
use serf_core::{Answer, Event, Instant, LamportTime, Name, QueryKey, QueryParams};

use crate::check::{Account, Check, NetworkChange, Observation, Tally, Verdict, What, describe};
use crate::node_set::NodeSet;
use crate::scenario::format::tables::expect::{Expect, Standard};
use crate::scenario::report::Report;
use crate::world::{Symptom, World};

/// The counters of the obligations that bound no peer, as those of an isolated sender do.
pub(super) const EXEMPT_EVENTS: &str = "events that no peer was owed";
pub(super) const EXEMPT_QUERIES: &str = "queries that no peer was owed";

/// The counters of the obligations that were met only because a node was excused.
pub(super) const EXCUSED_EVENTS: &str = "events that were late at an excused node";
pub(super) const EXCUSED_QUERIES: &str = "queries that were late at an excused node";

/// An event or a query before its deadline.
#[derive(Debug, Clone)]
struct Obligation {
    at: Instant,
    origin: usize,
    name: String,
    ltime: LamportTime,
    /// `None` for an event.
    query: Option<QueryKey>,
    /// The nodes that have yet to deliver the event, or whose response has yet to arrive.
    waiting: NodeSet,
    /// The same without any excuse: all that were up and within reach when it was sent.
    lacking: NodeSet,
    /// The nodes whose ack has yet to arrive.
    unacked: NodeSet,
    /// The number of nodes that have met it, and when the last did.
    done: usize,
    last: Instant,
    /// Whether it has been tested: a peer has met it, or it is only for its origin.
    is_tested: bool,
}

impl Obligation {
    fn new(seen: &Observation<'_>, name: &str, ltime: LamportTime) -> Self {
        let Observation {
            world,
            at,
            node: origin,
            ..
        } = *seen;
        let is_healthy = |node: usize| {
            let host = &world.hosts[node];
            host.is_healthy() && host.rejoin.joined != Some(false) && !world.is_contested(node)
        };
        // A node that has just returned may take a few seconds to rejoin.
        let is_member = |node| {
            world.is_established(origin, origin, at) && world.is_established(node, origin, at)
                || world.lists_alive(origin, node) && world.lists_alive(node, origin)
        };
        let reach = world.within_reach(origin);
        let waiting = reach
            .iter()
            .filter(|&node| is_healthy(origin) && is_healthy(node) && is_member(node));
        let lacking = reach
            .iter()
            .filter(|&node| world.hosts[node].is_up() && world.is_together(origin, node));
        Self {
            at,
            origin,
            name: name.to_owned(),
            ltime,
            query: None,
            waiting: waiting.collect(),
            lacking: lacking.collect(),
            unacked: NodeSet::default(),
            done: 0,
            last: at,
            is_tested: world.len() == 1,
        }
    }

    /// Restricts a query to the nodes that pass its filters.
    fn address(&mut self, world: &World, params: &QueryParams) {
        let patterns = Vec::from_iter(
            params
                .filter_tags
                .iter()
                .map(|(key, pattern)| (key, Regex::new(pattern))),
        );
        let passes = |&node: &usize| {
            let matches = |(key, pattern): &(&String, Result<Regex, _>)| {
                let value = world
                    .node(node)
                    .and_then(|own| own.local().tags().remove(*key));
                pattern
                    .as_ref()
                    .is_ok_and(|pattern| pattern.is_match(&value.unwrap_or_default()))
            };
            let names = &params.filter_nodes;
            (names.is_empty() || names.contains(world.name(node))) && patterns.iter().all(matches)
        };
        self.waiting = self.waiting.iter().filter(passes).collect();
        self.lacking = self.lacking.iter().filter(passes).collect();
        self.is_tested |= params.filter_nodes == [world.name(self.origin).clone()];
        if params.request_ack {
            self.unacked = self.waiting.clone();
        }
    }

    fn meet(&mut self, node: usize, at: Instant) {
        self.lacking.remove(node);
        if self.waiting.contains(node) {
            self.waiting.remove(node);
            self.done += 1;
            self.last = at;
            self.is_tested |= node != self.origin;
        }
    }

    fn keep_only(&mut self, nodes: &NodeSet) {
        self.waiting.intersect(nodes);
        self.unacked.intersect(nodes);
    }

    fn unmet_by(&self, node: usize, bound: Duration) -> (String, Symptom) {
        let Self {
            at,
            origin,
            ltime,
            done,
            ref name,
            ..
        } = *self;
        let (verb, symptom) = match self.query {
            Some(query) => (
                "answer",
                Symptom::Response {
                    requester: origin,
                    query,
                    node,
                },
            ),
            None => (
                "deliver",
                Symptom::Event {
                    sender: origin,
                    at,
                    ltime,
                    node,
                },
            ),
        };
        let found = format!(
            "node {node} did not {verb} {name:?} (time {}, from node {origin} at {at:?}) in {bound:?}; {done} nodes did",
            ltime.get()
        );
        (found, symptom)
    }
}

/// The obligations that have one bound.
#[derive(Debug, Clone, Default)]
pub(super) struct Deadline {
    bound: Duration,
    /// By Lamport time and serial number.
    pending: BTreeMap<(LamportTime, u64), Obligation>,
    /// Their deadlines and keys, earliest first.
    due: VecDeque<(Instant, (LamportTime, u64))>,
    serial: u64,
    pub(super) account: Account,
    /// How long each obligation that was met took.
    pub(in crate::scenario) latencies: Vec<Duration>,
    exempt: u64,
    excused: u64,
}

impl Deadline {
    fn add(&mut self, obligation: Obligation) {
        self.serial += 1;
        let key = (obligation.ltime, self.serial);
        self.due.push_back((obligation.at + self.bound, key));
        self.pending.insert(key, obligation);
    }

    fn of_time(&mut self, ltime: LamportTime) -> impl Iterator<Item = &mut Obligation> {
        let pending = self.pending.range_mut((ltime, 0)..=(ltime, u64::MAX));
        pending.map(|(_, obligation)| obligation)
    }

    fn close_first(&mut self, now: Instant) -> Option<()> {
        let (due, key) = self.due.pop_front()?;
        let obligation = self.pending.remove(&key)?;
        match obligation
            .waiting
            .iter()
            .chain(obligation.unacked.iter())
            .next()
        {
            Some(node) => {
                let (found, symptom) = obligation.unmet_by(node, due.min(now).since(obligation.at));
                self.account.add_unmet(due, now, found, Some(symptom));
            }
            None if obligation.is_tested => {
                self.account.met += 1;
                self.excused += u64::from(obligation.lacking.len() > 0);
                self.latencies.push(obligation.last.since(obligation.at));
            }
            None => self.exempt += 1,
        }
        Some(())
    }

    /// Returns the state at the end of the run, with every obligation closed.
    pub(super) fn closed(&self, now: Instant) -> Self {
        let mut closed = self.clone();
        while closed.close_first(now).is_some() {}
        closed
    }

    /// Closes the obligations that are overdue, and then releases the nodes that a fault has struck.
    fn advance(&mut self, seen: &Observation<'_>) {
        while self.due.front().is_some_and(|(due, _)| *due < seen.at) {
            self.close_first(seen.at);
        }
        let pending = self.pending.values_mut();
        match seen.what {
            What::Network(NetworkChange::Cut) => {
                for obligation in pending.filter(|open| open.waiting.len() + open.unacked.len() > 0)
                {
                    obligation.keep_only(&seen.world.within_reach(obligation.origin));
                }
            }
            What::Done(operation) if operation.impairs() => {
                for obligation in pending {
                    if obligation.origin == seen.node {
                        obligation.keep_only(&NodeSet::default());
                    }
                    obligation.waiting.remove(seen.node);
                    obligation.unacked.remove(seen.node);
                }
            }
            _ => {}
        }
    }

    fn observe_event(&mut self, seen: &Observation<'_>) {
        match seen.what {
            What::Sent { ltime, name, .. } => self.add(Obligation::new(seen, name, ltime)),
            What::Event(Event::User(event)) => {
                // Gossip names no sender, and merges equal events.
                let sender = event
                    .from
                    .as_ref()
                    .and_then(|name| seen.world.index_of(name));
                for obligation in self.of_time(event.ltime) {
                    if obligation.name == *event.name
                        && sender.is_none_or(|node| node == obligation.origin)
                    {
                        obligation.meet(seen.node, seen.at);
                    }
                }
            }
            _ => {}
        }
    }

    fn observe_query(&mut self, seen: &Observation<'_>) -> Option<()> {
        let index = |name: &Name| seen.world.index_of(name);
        match seen.what {
            What::Asked { query, name } if seen.world.hosts.answering => {
                self.add(Obligation {
                    query: Some(query),
                    ..Obligation::new(seen, name, query.ltime)
                });
            }
            What::Addressed { query, params } => self.of_query(query)?.address(seen.world, params),
            What::Answered { query, answer } => match answer {
                Answer::Ack { from } => self.of_query(query)?.unacked.remove(index(from)?),
                Answer::Response { from, .. } => self.of_query(query)?.meet(index(from)?, seen.at),
                _ => {}
            },
            _ => {}
        }
        Some(())
    }

    fn of_query(&mut self, query: QueryKey) -> Option<&mut Obligation> {
        self.of_time(query.ltime)
            .find(|obligation| obligation.query == Some(query))
    }
}

/// Keeps the obligations of a run. The run goes on after a violation, so that its report is complete.
#[derive(Debug)]
pub(super) struct Obligations {
    pub(in crate::scenario) events: Option<Deadline>,
    pub(in crate::scenario) queries: Option<Deadline>,
}

impl Obligations {
    /// Returns the check, if the expectations need it.
    pub(in crate::scenario) fn of(expect: &Expect) -> Option<Self> {
        let [events, queries] = [
            expect.delivered_to_all_within,
            expect.answered_by_all_within,
        ]
        .map(|bound| {
            Some(Deadline {
                bound: bound?.0,
                ..Deadline::default()
            })
        });
        let is_needed = !expect.lenient && (events.is_some() || queries.is_some());
        is_needed.then_some(Self { events, queries })
    }
}

impl Check for Obligations {
    describe!(
        "stated deadlines are met",
        SENT | OTHER_EVENTS | QUERIES | OPERATIONS
    );

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        if let Some(events) = &mut self.events {
            events.advance(seen);
            events.observe_event(seen);
        }
        if let Some(queries) = &mut self.queries {
            queries.advance(seen);
            queries.observe_query(seen);
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        let mut tally = Tally::new();
        for (deadline, exempt, excused) in [
            (&self.events, EXEMPT_EVENTS, EXCUSED_EVENTS),
            (&self.queries, EXEMPT_QUERIES, EXCUSED_QUERIES),
        ] {
            if let Some(deadline) = deadline {
                let closed = deadline.closed(Instant::ZERO);
                tally.extend([(exempt, closed.exempt), (excused, closed.excused)]);
            }
        }
        tally
    }
}

impl Report {
    /// Adds the obligations that were met. Their counters stand with the standard checks of events and queries.
    pub(in crate::scenario) fn add_obligations(&mut self, world: &World) {
        let Some(Obligations { events, queries }) = world.find_check() else {
            return;
        };
        let mut set = |check: Standard, what: &str, count| {
            let tally = self.checks.entry(check.name().to_owned()).or_default();
            tally.insert(what.to_owned(), count);
        };
        if let Some(events) = events {
            set(
                Standard::Delivery,
                "events held to the deadline",
                events.closed(world.now()).account.met,
            );
        }
        if let Some(queries) = queries {
            let closed = queries.closed(world.now());
            set(Standard::Queries, "queries judged", closed.account.met);
            self.answered_after = closed.latencies.iter().map(Duration::as_secs_f64).collect();
        }
    }
}
