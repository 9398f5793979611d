//! Every accepted user event is delivered once and in order, or reported as missed.

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use serf_core::snapshot::State;
use serf_core::{Event, Instant, LamportTime, UserEvent};

use super::catch_up::{CatchUp, SPREAD_TIME};
use crate::check::{Account, Check, Ledger, Observation, Phase, Receipt, Tally, Verdict, What};
use crate::node_set::NodeSet;
use crate::world::{Duty, Excuse, World};

/// Checks the delivery guarantees of user events.
///
/// - **At most once.** A node never delivers an event twice, an event that its snapshot covers, or
///   one that was not sent.
/// - **In order.** If all nodes use the broadcast tree, each delivers a sender's events in order.
/// - **No silent loss.** Once the world has converged, every node that uses the tree, was in the
///   sender's cluster and stayed up has delivered the event or reported it in
///   [`Event::EventsMissed`]. An event is exempt if every node that had it from the tree went down.
///   A report must not cover only delivered events.
/// - **On time.** An event that is sent in a [healed](World::healed_since) world reaches every node
///   of the sender's cluster within the [settling time](crate::check::settling_time), or
///   [another bound](Self::within). Gossip is exempt while more than half of `event_buffer` is in
///   flight and, without an explicit bound, if `retransmit_mult` is 1.
/// - **Catch-up.** Once the world has converged, a node that restarted from a snapshot, or joined
///   with replay, has delivered or reported the events that all other nodes had. Gossip cannot show
///   the loss of an event that shares its Lamport time with a delivered one.
#[derive(Debug, Clone, Default)]
pub struct Delivery {
    within: Option<Duration>,
    /// Its own, because a caller can give this check observations that the world's record lacks.
    ledger: Ledger,
    catch_up: CatchUp,
    /// Events before their deadline, oldest first, and whether the sender's clock was current.
    deadlines: VecDeque<(usize, bool)>,
    /// Events that some node has yet to deliver or report.
    open: Vec<usize>,
    /// The number of events older than `SPREAD_TIME`, and their highest Lamport time.
    spread: (usize, Option<LamportTime>),
    /// The event clock of each node's snapshot. The node cannot tell which earlier events it delivered.
    restored: BTreeMap<usize, Option<u64>>,
    deliveries: u64,
    judged: u64,
    missed: u64,
    latencies: Vec<Duration>,
}

impl Delivery {
    /// Creates a check with a deadline that applies on any network, however lossy or slow.
    ///
    /// It applies between nodes that have been healthy for 15 seconds, if the network does not
    /// change meanwhile and the sender's event clock is less than 15 seconds behind. If all nodes
    /// use the broadcast tree, a loss report does not meet it.
    #[must_use]
    pub fn within(bound: Duration) -> Self {
        Self {
            within: Some(bound),
            ..Self::default()
        }
    }

    /// Sets the deadline for nodes that restart or join, on any network.
    ///
    /// It also requires that a node that joins without replay delivers no event older than 15
    /// seconds that all other nodes had.
    #[must_use]
    pub fn caught_up_within(mut self, bound: Duration) -> Self {
        self.catch_up.set_deadline(bound, NodeSet::default());
        self
    }

    /// Like [`Delivery::caught_up_within`], but the run goes on, and the account has the first violation.
    pub(crate) fn expecting_catch_up(mut self, bound: Duration, except: NodeSet) -> Self {
        self.catch_up.set_deadline(bound, except);
        self.catch_up.goes_on = true;
        self
    }

    /// Returns the number of restarts and joins that were judged, of past events that those nodes
    /// delivered, and of past events that they reported as missed.
    #[must_use]
    pub fn caught_up(&self) -> (u64, u64, u64) {
        let it = &self.catch_up;
        (it.returns, it.delivered, it.missed)
    }

    /// Returns the time to the last node of each event that was held to the deadline, in sending
    /// order.
    #[must_use]
    pub fn latencies(&self) -> &[Duration] {
        &self.latencies
    }

    pub(crate) fn catch_up_account(&self, world: &World) -> Account {
        self.catch_up.account(&self.ledger, world)
    }

    /// Returns the highest Lamport time that all connected nodes have seen by `now`.
    fn spread_time(&mut self, now: Instant) -> Option<LamportTime> {
        let recent = self.ledger.events[self.spread.0..].iter();
        for event in recent.take_while(|event| event.at + SPREAD_TIME <= now) {
            self.spread = (self.spread.0 + 1, self.spread.1.max(Some(event.ltime)));
        }
        self.spread.1
    }

    /// Runs before every delivery and loss report, so that late ones do not count.
    fn judge_deadlines(&mut self, world: &World) -> Verdict {
        let Some(bound) = self.within.or(world.settling_time()) else {
            return Ok(());
        };
        while let Some(&(id, clock_current)) = self.deadlines.front()
            && let event = &self.ledger.events[id]
            && world.now().since(event.at) > bound
        {
            let flood = self.deadlines.len() as u64 > world.params.event_buffer / 2;
            let dies_out = self.within.is_none() && world.params.retransmit_mult < 2;
            let connected = match self.within {
                Some(_) => !world.network.stops_datagrams() && world.network.disturbed <= event.at,
                None => world.healed_since().is_some_and(|since| since <= event.at),
            };
            let bound_by = |node| world.is_established(node, event.sender, event.at);
            let reliable = event.tree_only || !flood && !dies_out;
            let excuse = Excuse::first([
                (!connected && self.within.is_some(), Excuse::NetworkChanged),
                (!connected, Excuse::Unhealed),
                (!bound_by(event.sender), Excuse::Unhealthy),
                (!clock_current, Excuse::StaleClock),
                (!reliable, Excuse::Gossip),
            ]);
            if !world.excuses(Duty::EventInTime, excuse) {
                let strict = self.within.is_some() && event.tree_only;
                let met = |it| event.delivered.contains(it) || !strict && event.missed.contains(it);
                // If a node does not list the sender as alive, the check of views reports that, unless the scenario
                // sets a deadline.
                let is_peer = |it| self.within.is_some() || world.lists_alive(it, event.sender);
                let excuse = |node| {
                    Excuse::first([
                        (!bound_by(node), Excuse::Unhealthy),
                        (!is_peer(node), Excuse::NoPath),
                    ])
                };
                let late = |&it: &usize| !met(it) && !world.excuses(Duty::LateNode, excuse(it));
                if let Some(node) = event.lacking(world).find(late) {
                    let count = event.delivered.len();
                    world.note_symptom(event.missing_at(node));
                    bail!("node {node} did not deliver {event} in {bound:?}; {count} nodes did");
                }
                self.latencies.push(event.latency());
            }
            self.deadlines.pop_front();
        }
        self.catch_up.judge(&self.ledger, world, false)
    }

    /// Closes the events that all nodes account for, and fails on one that was lost silently.
    fn judge_losses(&mut self, world: &World, converged: bool) -> Verdict {
        // A node decides whether an event precedes its start or join from the age that its peers report, so allow
        // for their clock drift.
        let drift = world.total_drift();
        for id in std::mem::take(&mut self.open) {
            let event = &self.ledger.events[id];
            let earliest = Instant::ZERO + event.at.since(Instant::ZERO + drift);
            let owes = |&node: &usize| {
                let skipped = self.catch_up.joined.get(&node) >= Some(&earliest);
                !event.missed.contains(node) && !skipped && world.is_up_since(node, earliest)
            };
            let mut owing = event.lacking(world).filter(owes).peekable();
            if owing.peek().is_none() {
                self.judged += 1;
                self.missed += u64::from(event.lacking(world).any(|it| event.missed.contains(it)));
                continue;
            }
            self.open.push(id);
            let overdue = world.settling_time() < Some(world.now().since(event.at));
            let liable = |&node: &usize| world.uses_tree(node) && world.is_up_since(node, event.at);
            for node in owing.filter(|it| converged && overdue && liable(it)) {
                let mut holders = event.chained.iter().filter(liable);
                if let Some(holder) = holders.find(|&holder| world.lists_alive(node, holder)) {
                    world.note_symptom(event.missing_at(node));
                    bail!("node {node} silently lost {event}, which node {holder} delivered");
                }
            }
        }
        Ok(())
    }

    fn deliver(&mut self, seen: &Observation<'_>, event: &UserEvent) -> Verdict {
        self.deliveries += 1;
        let receipt = self.ledger.deliver(seen, event);
        let node = seen.node;
        let events = &self.ledger.events;
        let wrong = match receipt {
            Receipt::NeverSent => {
                let name = &event.name;
                let ltime = event.ltime.get();
                format!("{name:?} (Lamport time {ltime}), which was never sent")
            }
            Receipt::Duplicate(id) => format!("{} twice", events[id]),
            Receipt::Late(id, newer) if events[id].tree_only && events[newer].tree_only => {
                format!("{} out of order, after {}", events[id], events[newer])
            }
            Receipt::InOrder(id) | Receipt::Late(id, _) if self.catch_up.has_declined(node, id) => {
                format!("{} although it joined later, without replay", events[id])
            }
            Receipt::InOrder(_) | Receipt::Late(..) => return Ok(()),
        };
        Err(format!("node {node} delivered {wrong}"))
    }
}

impl Check for Delivery {
    describe! { "user events are delivered to all, once", STARTED | OTHER_EVENTS | SENT | OPERATIONS }

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        let node = seen.node;
        match seen.what {
            What::Started { snapshot, .. } => {
                let clock = snapshot.map(State::event_clock);
                self.ledger.restart(node, clock);
                self.restored.insert(node, clock);
            }
            What::Sent {
                ltime,
                name,
                payload,
            } => {
                let clock_current = Some(ltime) > self.spread_time(seen.at);
                if let (id, true) = self.ledger.send(seen, ltime, name, payload) {
                    self.deadlines.push_back((id, clock_current));
                    self.open.push(id);
                }
            }
            // A fault that begins after a deadline must not excuse it.
            What::Done(_) | What::Network(_) => {
                self.catch_up.judge(&self.ledger, seen.world, false)?
            }
            What::Event(Event::User(event)) => {
                self.judge_deadlines(seen.world)?;
                self.deliver(seen, event)?;
            }
            What::Event(Event::EventsMissed { from, until }) => {
                self.judge_deadlines(seen.world)?;
                if !self.ledger.miss(node, *from..*until)
                    && Some(from.get()) > self.restored.get(&node).copied().flatten()
                {
                    let times = from.get()..until.get();
                    bail!("node {node} reported {times:?} as missed, but delivered all of them");
                }
            }
            _ => {}
        }
        self.catch_up.observe(&self.ledger, seen);
        Ok(())
    }

    fn verify(&mut self, world: &World) -> Verdict {
        let converged = world.phase() >= Phase::Converged;
        self.judge_deadlines(world)?;
        self.catch_up.judge(&self.ledger, world, converged)?;
        self.judge_losses(world, converged)
    }

    fn tally(&self) -> Tally {
        let events = self.ledger.events.len() as u64;
        let catch_up = &self.catch_up;
        let missed = self.missed + catch_up.missed;
        vec![
            ("deliveries", self.deliveries),
            ("events judged", self.judged),
            ("events not judged", events - self.judged),
            ("events held to the deadline", self.latencies.len() as u64),
            ("returns judged", catch_up.returns),
            ("events told to those who returned", catch_up.delivered),
            ("events that they said they missed", missed),
        ]
    }
}
