//! Every accepted user event is delivered once and in order, or reported as missed.

mod catch_up;

use std::collections::{BTreeMap, VecDeque};
use std::time::Duration;

use serf_core::snapshot::State;
use serf_core::{Event, Instant, LamportTime, UserEvent};

use self::catch_up::CatchUp;
use super::ledger::{Ledger, Receipt, Sent, up_since, uses_tree};
use super::{
    Check, Deed, Observation, Tally, Wants, What, sees_alive, settled, settling_time, steady,
};
use crate::world::World;

/// How long an event's Lamport time may take to reach all connected nodes.
const SPREAD_TIME: Duration = Duration::from_secs(15);

/// Checks the delivery guarantees of user events.
///
/// - **At most once.** A node never delivers an event twice, an event that its snapshot covers, or
///   one that was not sent.
/// - **In order.** If all nodes use the broadcast tree, each delivers a sender's events in order.
/// - **No silent loss.** Between nodes that use the tree, every node that was in the sender's
///   cluster and stayed up delivers the event or reports it in [`Event::EventsMissed`]. Faults only
///   postpone this until the [settling time](super::settling_time) after they end. An event is
///   exempt if every node that had it went down. A report must not cover only delivered events.
/// - **On time.** If the network does not change, an event of a healthy sender reaches every node
///   that has been healthy for 15 seconds within the settling time, or [another
///   bound](Self::within). The sender's event clock must be less than 15 seconds behind. Gossip is
///   exempt while more than half of `event_buffer` is in flight and, without an explicit bound,
///   if `retransmit_mult` is 1.
/// - **Catch-up.** A node that restarts from a snapshot, or joins with replay, delivers or reports
///   the events that all other nodes have within the same bound.
#[derive(Debug, Clone, Default)]
pub struct Delivery {
    within: Option<Duration>,
    ledger: Ledger,
    catch_up: CatchUp,
    /// Events before their deadline, oldest first, and whether the sender's clock was current.
    deadlines: VecDeque<(usize, bool)>,
    /// Events that some node has yet to deliver or report.
    open: Vec<usize>,
    /// The number of events older than `SPREAD_TIME`, and their highest Lamport time.
    spread: (usize, Option<LamportTime>),
    /// When each node last joined without replay, which skips earlier events.
    joined: BTreeMap<usize, Instant>,
    /// The highest Lamport time of any event, now and at each node's last such join.
    clock: u64,
    clock_at_join: BTreeMap<usize, u64>,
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
    /// If all nodes use the broadcast tree, a loss report does not meet this deadline.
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
        self.catch_up.within = Some(bound);
        self
    }

    /// Returns the number of restarts and joins that were judged, of past events that those nodes
    /// delivered, and of past events that they reported as missed.
    #[must_use]
    pub fn caught_up(&self) -> (u64, u64, u64) {
        (
            self.catch_up.returns,
            self.catch_up.delivered,
            self.catch_up.missed,
        )
    }

    /// Returns the time to the last node of each event that was held to the deadline, in sending
    /// order.
    #[must_use]
    pub fn latencies(&self) -> &[Duration] {
        &self.latencies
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
    fn judge_deadlines(&mut self, world: &World) -> Result<(), String> {
        let Some(bound) = self
            .within
            .or_else(|| settling_time(&world.params, world.len()))
        else {
            return Ok(());
        };
        while let Some(&(id, clock_current)) = self.deadlines.front()
            && let event = &self.ledger.events[id]
            && world.now().since(event.at) > bound
        {
            let cluster = world.cluster_of(event.sender);
            let steady = |node| steady(world, node, cluster, event.at);
            if clock_current && steady(event.sender) && self.deadline_applies(world, event) {
                let strict = self.within.is_some() && event.tree_only;
                let met =
                    |node| event.delivered.contains(node) || !strict && event.missed.contains(node);
                let late =
                    |&node: &usize| !met(node) && steady(node) && !event.joining.contains(node);
                if let Some(node) = world.running().find(late) {
                    let count = event.delivered.len();
                    return Err(format!(
                        "node {node} did not deliver {event} within {bound:?}; {count} nodes did"
                    ));
                }
                self.latencies.push(event.latency());
            }
            self.deadlines.pop_front();
        }
        self.catch_up.judge_due(&self.ledger, world, bound)
    }

    fn deadline_applies(&self, world: &World, event: &Sent) -> bool {
        let (network, params) = (world.network(), &world.params);
        let flood = self.deadlines.len() as u64 > params.event_buffer / 2;
        let dies_out = self.within.is_none() && params.retransmit_mult < 2;
        (event.tree_only || !flood && !dies_out)
            && (self.within.is_some() || network.is_fair(params))
            && !network.stops_datagrams()
            && world.network.disturbed <= event.at
    }

    /// Closes the events that all nodes account for, and fails on one that was lost silently.
    fn judge_losses(&mut self, world: &World) -> Result<(), String> {
        if self.open.is_empty() {
            return Ok(());
        }
        let bound = settling_time(&world.params, world.len());
        let settled = settled(world);
        for id in std::mem::take(&mut self.open) {
            let event = &self.ledger.events[id];
            // A node tells whether such an event predates its restart or join by the age that peers state.
            let misdated = |node: &usize| {
                let snapshot_clock = self.restored.get(node).copied().flatten();
                let floor = snapshot_clock.max(self.clock_at_join.get(node).copied());
                Some(event.ltime.get()) <= floor && world.faults().clock_drifts > 0
            };
            let owes = |node: &usize| {
                !event.missed.contains(*node)
                    && !misdated(node)
                    && self.joined.get(node).is_none_or(|at| *at < event.at)
            };
            let mut owing = event.lacking(world).filter(owes).peekable();
            if owing.peek().is_none() {
                self.judged += 1;
                self.missed +=
                    u64::from(event.lacking(world).any(|node| event.missed.contains(node)));
                continue;
            }
            self.open.push(id);
            if bound.is_none_or(|bound| world.now().since(event.at) <= bound) || !event.by_tree {
                continue;
            }
            let liable = |&node: &usize| {
                settled.contains(node) && uses_tree(world, node) && up_since(world, node, event.at)
            };
            for node in owing.filter(liable) {
                let mut holders = event.delivered.iter().filter(liable);
                if let Some(holder) = holders.find(|&holder| sees_alive(world, node, holder)) {
                    return Err(format!(
                        "node {node} stayed up but neither delivered {event} nor reported it as \
                         missed; node {holder} delivered it"
                    ));
                }
            }
        }
        Ok(())
    }

    fn deliver(&mut self, seen: &Observation<'_>, event: &UserEvent) -> Result<(), String> {
        self.deliveries += 1;
        let receipt = self.ledger.deliver(seen, event);
        let (node, events) = (seen.node, &self.ledger.events);
        let wrong = match receipt {
            Receipt::NeverSent => {
                let (name, ltime) = (&event.name, event.ltime.get());
                format!("{name:?} (Lamport time {ltime}), which was never sent")
            }
            Receipt::Duplicate(id) => format!("{} twice", events[id]),
            Receipt::Late { id, newer } if events[id].tree_only && events[newer].tree_only => {
                format!("{} out of order, after {}", events[id], events[newer])
            }
            Receipt::InOrder(id) | Receipt::Late { id, .. }
                if self.catch_up.has_declined(node, id) =>
            {
                format!("{} although it joined later, without replay", events[id])
            }
            Receipt::InOrder(_) | Receipt::Late { .. } => return Ok(()),
        };
        Err(format!("node {node} delivered {wrong}"))
    }
}

impl Check for Delivery {
    fn name(&self) -> &'static str {
        "user events are delivered to all, once"
    }

    fn wants(&self) -> Wants {
        Wants::STARTED | Wants::EVENTS | Wants::SENT | Wants::DEEDS
    }

    fn is_local(&self) -> bool {
        true
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        let node = seen.node;
        match seen.what {
            What::Started { snapshot, .. } => {
                let clock = snapshot.map(State::event_clock);
                self.ledger.restart(node, clock);
                let joined = self.joined.get(&node).copied();
                self.catch_up.start(&self.ledger, seen, clock, joined);
                self.restored.insert(node, clock);
            }
            What::Done(Deed::Join) => {
                self.joined.insert(node, seen.at);
                self.clock_at_join.insert(node, self.clock);
                self.catch_up.join(&self.ledger, seen);
            }
            What::Done(Deed::JoinReplaying) => self.catch_up.join_replaying(&self.ledger, seen),
            What::Sent {
                ltime,
                name,
                payload,
            } => {
                self.clock = self.clock.max(ltime.get());
                self.catch_up.send(&self.ledger, seen.world, ltime);
                let clock_current = Some(ltime) > self.spread_time(seen.at);
                if let Some(id) = self.ledger.send(seen, ltime, name, payload) {
                    self.deadlines.push_back((id, clock_current));
                    self.open.push(id);
                }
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
                    return Err(format!(
                        "node {node} reported Lamport times {times:?} as missed, but had \
                         delivered every event in that range"
                    ));
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn look(&mut self, world: &World) -> Result<(), String> {
        self.judge_deadlines(world)?;
        self.judge_losses(world)
    }

    fn tally(&self) -> Tally {
        vec![
            ("deliveries", self.deliveries),
            ("events judged", self.judged),
            (
                "events not judged",
                self.ledger.events.len() as u64 - self.judged,
            ),
            ("events held to the deadline", self.latencies.len() as u64),
            ("returns judged", self.catch_up.returns),
            ("events told to those who returned", self.catch_up.delivered),
            (
                "events that they said they missed",
                self.missed + self.catch_up.missed,
            ),
            (
                "newcomers who did not ask for the past",
                self.catch_up.newcomers,
            ),
        ]
    }
}
