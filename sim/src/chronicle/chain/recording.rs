//! The check that records the packets of one symptom, and what became of each.

use std::collections::{BTreeMap, VecDeque};

use serf_core::{Answer, Event, MemberEventKind};
use xxhash_rust::xxh3::xxh3_64;

use super::dissect::{self, Content, Route};
use super::relevance::{Part, Relevance, Role};
use super::{LEAST_WAIT, Obstacle, Step, Trigger};
use crate::chronicle::seconds;
use crate::faults::FaultCounts;
use crate::hosts::Usage;
use crate::world::record::{Progress, WorkId};
use crate::world::{Check, Observation, Operation, Symptom, Wants, What, World};

/// The most packets that are recorded. An event takes about twenty for each node if it is gossiped.
const MAX_PACKETS: usize = 2_000_000;

/// A packet that concerns the symptom.
#[derive(Debug)]
pub(super) struct Packet {
    pub(super) step: Step,
    pub(super) role: Role,
}

/// A packet that the world is about to handle. The counters at the next observation show its fate.
#[derive(Debug)]
struct Handled {
    packet: usize,
    /// The node that sends or receives it.
    node: usize,
    faults: FaultCounts,
    usage: Usage,
}

/// Records the packets and the events that concern a symptom. It never fails.
#[derive(Debug)]
pub(crate) struct Recording {
    pub(super) relevance: Relevance,
    pub(super) packets: Vec<Packet>,
    /// The event in the record of the run, once it has been sent.
    event: Option<WorkId>,
    /// When the event or the query was sent.
    pub(super) began: f64,
    /// When each node delivered it.
    pub(super) delivered: BTreeMap<usize, f64>,
    /// When the event was delivered, the response received, or the member marked as failed.
    pub(super) ended: Option<f64>,
    /// The first node that suspected the member at each incarnation, and when.
    suspicions: BTreeMap<u32, (usize, f64)>,
    /// The one of them that led to the failure.
    pub(super) suspicion: Option<(usize, f64)>,
    /// What the nodes of the symptom did: refutations, a report of the loss, or the end of a query.
    pub(super) notes: Vec<Step>,
    /// The crashes and pauses of all nodes.
    pub(super) stops: Vec<Step>,
    /// The datagrams in flight, by sender, receiver and hash.
    in_flight: BTreeMap<(usize, usize, u64), VecDeque<usize>>,
    /// The key of the last datagram in `in_flight`.
    last_sent: (usize, usize, u64),
    handled: Option<Handled>,
}

impl Recording {
    pub(crate) const NAME: &str = "the messages behind a failure are recorded";

    pub(crate) fn new(symptom: Symptom) -> Self {
        Self {
            relevance: Relevance::new(symptom),
            packets: Vec::new(),
            event: None,
            began: 0.0,
            delivered: BTreeMap::new(),
            ended: None,
            suspicions: BTreeMap::new(),
            suspicion: None,
            notes: Vec::new(),
            stops: Vec::new(),
            in_flight: BTreeMap::new(),
            last_sent: (0, 0, 0),
            handled: None,
        }
    }

    pub(crate) fn is_complete(&self) -> bool {
        self.ended.is_some()
    }

    fn add(&mut self, seen: &Observation<'_>, to: usize, role: Role, what: String) -> &mut Step {
        let packet = self.packets.len();
        self.await_fate(seen, packet);
        let step = Step {
            to: Some(to),
            trigger: match seen.world.sender() {
                None => Trigger::Timer,
                Some(peer) if peer == to => Trigger::Receiver,
                Some(_) => Trigger::OtherPeer,
            },
            obstacle: seen.world.hosts[seen.node]
                .blocked
                .then_some(Obstacle::Blocked(seen.node)),
            ..Step::note(seconds(seen.at), seen.node, what)
        };
        self.packets.push(Packet { step, role });
        &mut self.packets[packet].step
    }

    fn await_fate(&mut self, seen: &Observation<'_>, packet: usize) {
        self.handled = Some(Handled {
            packet,
            node: seen.node,
            faults: *seen.world.faults(),
            usage: seen.world.usage(seen.node),
        });
    }

    fn read_fate(&mut self, world: &World) {
        let Some(before) = self.handled.take() else {
            return;
        };
        let step = &mut self.packets[before.packet].step;
        let usage = world.usage(before.node);
        if step.arrived.is_some() {
            if usage.datagrams_dropped > before.usage.datagrams_dropped {
                step.is_lost = true;
                step.obstacle.get_or_insert(Obstacle::SocketBuffer);
            }
            return;
        }
        step.obstacle = step
            .obstacle
            .or(Obstacle::counted(&before.faults, world.faults()));
        step.is_lost |= usage.datagrams_lost > before.usage.datagrams_lost
            || step.obstacle.is_some_and(Obstacle::is_fatal);
        if step.is_lost {
            step.obstacle.get_or_insert(Obstacle::Network);
            // Gossip can repeat the same bytes, and their arrival is not that of this datagram.
            if let Some(equal) = self.in_flight.get_mut(&self.last_sent) {
                equal.retain(|packet| *packet != before.packet);
            }
        } else if !step.is_stream && step.obstacle.is_none_or(Obstacle::is_queue) {
            let (queue, wait) = Obstacle::longest_queue(world.network.queued);
            if wait >= LEAST_WAIT {
                step.obstacle = Some(queue);
                step.queued = Some(wait);
            }
        }
    }

    fn on_datagram(&mut self, seen: &Observation<'_>, to: usize, bytes: &[u8]) {
        let world = seen.world;
        let mut found: Option<(Part, Route)> = None;
        dissect::datagram(world, seen.node, bytes, &mut |content, route| {
            let part = self.relevance.of(world, (seen.node, to), content, route);
            found = found.or(part.map(|part| (part, route)));
        });
        if let Some(((role, what), route)) = found {
            self.last_sent = (seen.node, to, xxh3_64(bytes));
            self.in_flight
                .entry(self.last_sent)
                .or_default()
                .push_back(self.packets.len());
            let relayed = if route.is_relayed { "relayed " } else { "" };
            self.add(seen, to, role, format!("{relayed}{what}"));
        }
    }

    fn on_arrival(&mut self, seen: &Observation<'_>, from: usize, bytes: &[u8]) {
        let equal = self.in_flight.get_mut(&(from, seen.node, xxh3_64(bytes)));
        if let Some(packet) = equal.and_then(VecDeque::pop_front) {
            let step = &mut self.packets[packet].step;
            step.arrived = Some(seconds(seen.at));
            let lacks_key = dissect::lacks_key(seen.world, from, seen.node, bytes);
            step.obstacle =
                Obstacle::at_receiver(seen.world, seen.node, lacks_key).or(step.obstacle);
            step.is_lost = step.obstacle.is_some_and(Obstacle::is_fatal);
            let host = &seen.world.hosts[seen.node];
            step.is_queued_at_receiver = host.cpu.is_some() || !host.is_reading();
            if !step.is_lost {
                self.relevance.holders.insert(seen.node);
            }
            self.await_fate(seen, packet);
        }
    }

    fn on_stream(&mut self, seen: &Observation<'_>, to: usize, role: Role, what: &str) {
        let step = self.add(seen, to, role, what.to_owned());
        step.is_stream = true;
        step.obstacle = step
            .obstacle
            .or(Obstacle::of_stream(seen.world, seen.node, to));
    }

    fn on_traffic(&mut self, seen: &Observation<'_>) {
        let world = seen.world;
        match (seen.what, self.relevance.symptom) {
            (What::Datagram { to, bytes }, _) => {
                if let Some(to) = world.node_at(to) {
                    self.on_datagram(seen, to, bytes);
                }
            }
            (What::Arrived { from, bytes }, _) => self.on_arrival(seen, from, bytes),
            (What::Streamed { to, bytes }, _) => {
                let plain = dissect::plaintext(world, seen.node, bytes, true);
                let content = Content::Opaque(&plain);
                if let Some((role, _)) =
                    self.relevance
                        .of(world, (seen.node, to), content, Route::default())
                {
                    self.on_stream(seen, to, role, "copy over a stream");
                }
            }
            (What::Dialled { to }, Symptom::FalseFailure { member, .. })
                if world.node_at(to) == Some(member) =>
            {
                self.on_stream(seen, member, Role::Probe(seen.node), "connection");
            }
            (What::Done(Operation::Crash), _) => {
                self.on_stop(seen, "goes down", Obstacle::Down(seen.node))
            }
            (What::Done(Operation::Pause), _) => {
                self.on_stop(seen, "is paused", Obstacle::Paused(seen.node))
            }
            _ => {}
        }
    }

    fn on_stop(&mut self, seen: &Observation<'_>, what: &str, obstacle: Obstacle) {
        self.stops.push(Step {
            obstacle: Some(obstacle),
            ..Step::note(seconds(seen.at), seen.node, what)
        });
    }

    /// Records that a node has the event or the query. A stream shows its arrival only in this way.
    fn on_delivery(&mut self, seen: &Observation<'_>) {
        let now = seconds(seen.at);
        let node = seen.node;
        self.delivered.entry(node).or_insert(now);
        self.relevance.holders.insert(node);
        let Some(sender) = seen.world.sender().filter(|_| now > self.began) else {
            return;
        };
        let steps = self.packets.iter_mut().rev().map(|packet| &mut packet.step);
        let mut copies = steps.filter(|step| step.to == Some(node) && !step.is_lost);
        if let Some(step) = copies.find(|step| step.arrived.is_some() || step.node == sender) {
            if step.what.ends_with("stream") {
                step.arrived.get_or_insert(now);
            }
        } else {
            // A compressed push/pull, for example, does not show what is in it.
            self.packets.push(Packet {
                step: Step {
                    to: Some(node),
                    is_stream: true,
                    ..Step::note(now, sender, "copy in an exchange of state")
                },
                role: Role::Copy {
                    addressee: node,
                    is_for_node: false,
                },
            });
        }
    }

    /// Notes that the event or the query for `node` has been sent.
    fn begin(&mut self, seen: &Observation<'_>, name: &str, payload: &[u8], node: usize) {
        self.began = seconds(seen.at);
        self.relevance.begin(name, payload);
        if !seen.world.lists_alive(seen.node, node) {
            let what = format!("does not list {} as alive", seen.world.name(node));
            self.notes.push(Step::note(self.began, seen.node, what));
        }
    }

    fn delivers_event(&self, seen: &Observation<'_>) -> bool {
        let mut steps = seen.steps();
        steps.any(|(id, _, progress)| {
            Some(id) == self.event && progress == Progress::Reached(seen.node)
        })
    }

    /// Follows the symptom from its beginning to its end.
    fn on_progress(&mut self, seen: &Observation<'_>) {
        let now = seconds(seen.at);
        match self.relevance.symptom {
            Symptom::Event {
                sender,
                at,
                ltime,
                node,
            } => match seen.what {
                What::Sent {
                    ltime: time,
                    name,
                    payload,
                } if (seen.node, seen.at, time) == (sender, at, ltime) => {
                    self.event = seen.steps().next().map(|(id, ..)| id);
                    self.begin(seen, name, payload, node);
                }
                What::Event(Event::User(_)) if self.delivers_event(seen) => {
                    self.on_delivery(seen);
                    self.ended = (seen.node == node).then_some(now);
                }
                What::Event(Event::EventsMissed { from, until })
                    if seen.node == node && (*from..*until).contains(&ltime) =>
                {
                    self.notes
                        .push(Step::note(now, node, "reports the event as missed"));
                }
                _ => {}
            },
            Symptom::Response {
                requester,
                query,
                node,
            } => match seen.what {
                What::Asked { query: key, name } if (seen.node, key) == (requester, query) => {
                    self.begin(seen, name, &[], node);
                }
                What::Event(Event::Query(copy)) if copy.key == query => self.on_delivery(seen),
                What::Answered {
                    query: key,
                    answer: Answer::Response { from, .. },
                } if key == query && from == seen.world.name(node) => {
                    self.ended = Some(now);
                }
                What::Answered {
                    query: key,
                    answer: Answer::Silent { .. },
                } if key == query => {
                    self.notes
                        .push(Step::note(now, requester, "ends the query at its timeout"));
                }
                _ => {}
            },
            Symptom::FalseFailure {
                observer,
                at,
                member,
            } => match seen.what {
                What::Event(Event::Suspected {
                    member: suspect, ..
                }) if seen.index_of(suspect) == Some(member) => {
                    self.suspicions
                        .entry(suspect.incarnation())
                        .or_insert((seen.node, now));
                }
                What::Event(Event::Refuted { .. }) if seen.node == member => {
                    self.notes
                        .push(Step::note(now, member, "refutes the suspicion"));
                }
                What::Event(Event::Member(change))
                    if (seen.node, seen.at, change.kind)
                        == (observer, at, MemberEventKind::Failed)
                        && seen.index_of(&change.member) == Some(member) =>
                {
                    self.suspicion = self.suspicions.get(&change.member.incarnation()).copied();
                    self.ended = Some(now);
                }
                _ => {}
            },
        }
    }
}

impl Check for Recording {
    fn name(&self) -> &'static str {
        Self::NAME
    }

    fn wants(&self) -> Wants {
        Wants::ALL | Wants::TRANSIT
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        self.read_fate(seen.world);
        if !self.is_complete() {
            self.on_progress(seen);
            if self.relevance.has_begun() && self.packets.len() < MAX_PACKETS {
                self.on_traffic(seen);
            }
        }
        Ok(())
    }
}
