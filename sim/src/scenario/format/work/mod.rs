//! The workload of a scenario.

pub(in crate::scenario) mod query;
pub(in crate::scenario) mod workload;

use std::collections::BTreeMap;
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};
use serf_core::Params;

use self::query::Query;
use self::workload::{Message, Writes};
use super::fault::Affected;
use super::invalid::Invalid;
use super::is_default;
use super::plan::{return_empty, start_and_join};
use super::values::nodes::Nodes;
use super::values::units::{Span, only_one};
use crate::Op;
use crate::rng::below;
use crate::world::World;

/// A periodic operation, performed by a random node each time. Exactly one kind must be set.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Work {
    /// When it begins.
    #[serde(default, skip_serializing_if = "is_default")]
    pub from: Span,
    /// When it ends; by default 30 seconds before the run does.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub until: Option<Span>,
    /// The interval between operations.
    pub every: Span,
    /// A node sends a user event.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub event: Option<Event>,
    /// A node changes its tags.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tags: Option<Affected>,
    /// Sends a query.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub query: Option<Query>,
    /// The next of these nodes starts and joins, until all have.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub join: Option<Affected>,
    /// The next of these nodes leaves, until all have.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub leave: Option<Affected>,
    /// A node stops and later rejoins.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub churn: Option<Churn>,
    /// The number of operations that the chosen node performs at once.
    pub burst: Option<usize>,
    /// A node writes keys.
    pub state: Option<Writes>,
    /// A node sends a direct message.
    pub message: Option<Message>,
    /// Whether a query requests acks.
    #[serde(default, skip_serializing_if = "is_default")]
    pub ack: bool,
    /// The nodes to which a query is restricted.
    pub filter_nodes: Option<Nodes>,
    /// The patterns that a node's tags must match for it to receive a query.
    #[serde(default, skip_serializing_if = "is_default")]
    pub filter_tags: BTreeMap<String, String>,
}

/// A node sends a user event.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Event {
    /// The possible senders; by default all nodes.
    #[serde(default = "all", skip_serializing_if = "is_all")]
    pub nodes: Nodes,
    /// Bytes of payload.
    #[serde(default)]
    pub payload: usize,
}

/// A node stops and later rejoins.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Churn {
    /// The nodes to choose from.
    pub nodes: Nodes,
    /// The downtime. It is extended if the node is chosen again meanwhile.
    pub away: Span,
    /// Whether it crashes instead of leaving.
    #[serde(default, skip_serializing_if = "is_default")]
    pub crash: bool,
}

pub(in crate::scenario) fn all() -> Nodes {
    Nodes::All
}

pub(super) fn is_all(nodes: &Nodes) -> bool {
    *nodes == Nodes::All
}

impl Work {
    /// Returns the kind, as a scenario file names it.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        let mut kinds = self.kinds().into_iter();
        kinds.find(|(_, given)| *given).map_or("", |(name, _)| name)
    }

    /// Returns the name of every kind of work, and whether it is set.
    fn kinds(&self) -> [(&'static str, bool); 8] {
        [
            ("event", self.event.is_some()),
            ("tags", self.tags.is_some()),
            ("query", self.query.is_some()),
            ("join", self.join.is_some()),
            ("leave", self.leave.is_some()),
            ("churn", self.churn.is_some()),
            ("state", self.state.is_some()),
            ("message", self.message.is_some()),
        ]
    }

    /// Returns when the work ends in a scenario of the given duration.
    #[must_use]
    pub fn end(&self, lasts: Duration) -> Duration {
        let until = self.until.map(|until| until.0);
        until.unwrap_or(lasts.saturating_sub(Duration::from_secs(30)))
    }

    /// Returns the last time at which it changes the membership, if it does.
    pub(super) fn disturbs_until(&self, lasts: Duration) -> Option<Duration> {
        let end = self.end(lasts);
        let turns = self.join.is_some() || self.leave.is_some();
        let churn = self.churn.as_ref().map(|churn| end + churn.away.0);
        churn.or(turns.then_some(end))
    }

    /// Returns the selection of the nodes that perform it.
    pub(in crate::scenario) fn nodes_mut(&mut self) -> impl Iterator<Item = &mut Nodes> {
        let events = self.event.iter_mut().map(|it| &mut it.nodes);
        let tags = self.tags.iter_mut().map(|it| &mut it.nodes);
        let turns = self.join.iter_mut().chain(&mut self.leave);
        events
            .chain(tags)
            .chain(self.query.iter_mut().map(|it| &mut it.nodes))
            .chain(turns.map(|it| &mut it.nodes))
            .chain(self.churn.iter_mut().map(|it| &mut it.nodes))
            .chain(self.state.iter_mut().map(|writes| &mut writes.nodes))
            .chain(self.message.iter_mut().map(|message| &mut message.nodes))
    }

    pub(in crate::scenario) fn validate(
        &self,
        key: &str,
        count: usize,
        params: &Params,
    ) -> Result<(), Invalid> {
        let kind = only_one(key, &self.kinds())?;
        self.validate_options(key, count, params)?;
        if self.every.0 < Duration::from_millis(1) {
            let key = format!("{key}.every");
            return Err(Invalid::new(&key, self.every, "1ms or more"));
        }
        let key = format!("{key}.{kind}");
        self.clone()
            .nodes_mut()
            .try_for_each(|nodes| nodes.validate(&key, count))
    }

    /// Schedules the work, relative to the world's current time.
    pub(in crate::scenario) fn plan(
        &self,
        world: &mut World,
        lasts: Duration,
        rng: &mut ChaCha8Rng,
    ) {
        let turns = self.turns(world.len(), lasts, rng).into_iter();
        let operations = turns.flat_map(|turn| std::iter::repeat_n(turn, self.burst.unwrap_or(1)));
        for (nth, (at, node)) in operations.enumerate() {
            self.plan_one(world, at, node, nth, rng);
        }
    }

    /// Returns the time of each operation, and which of `count` nodes performs it.
    fn turns(&self, count: usize, lasts: Duration, rng: &mut ChaCha8Rng) -> Vec<(Duration, usize)> {
        let mut turns = Vec::new();
        let nodes = self
            .clone()
            .nodes_mut()
            .next()
            .map(|it| it.pick(count, rng));
        let nodes = nodes.unwrap_or_default();
        if nodes.is_empty() {
            return turns;
        }
        let end = self.end(lasts);
        let in_turns = self.join.is_some() || self.leave.is_some();
        let mut at = self.from.0;
        let mut nth = 0;
        while at < end {
            let node = match in_turns {
                true if nth == nodes.len() => break,
                true => nodes[nth],
                false => nodes[below(rng, nodes.len() as u64) as usize],
            };
            turns.push((at, node));
            at += self.every.0;
            nth += 1;
        }
        turns
    }

    fn plan_one(
        &self,
        world: &mut World,
        at: Duration,
        node: usize,
        nth: usize,
        rng: &mut ChaCha8Rng,
    ) {
        if let Some(event) = &self.event {
            let op = Op::UserEvent {
                node,
                name: format!("event-{nth}"),
                payload: vec![b'x'; event.payload],
            };
            world.schedule(at, op);
        }
        if self.tags.is_some() {
            let mut tags = world.hosts[node].identity.tags.clone();
            tags.insert("turn".to_owned(), nth.to_string());
            world.schedule(at, Op::SetTags { node, tags });
        }
        if let Some(query) = &self.query {
            let params = self.query_params(world, rng);
            world.schedule(at, query.op(node, format!("query-{nth}"), params));
        }
        if let Some(writes) = &self.state {
            world.schedule(at, writes.draw(node, nth, rng));
        }
        if let Some(message) = &self.message {
            world.schedule(at, message.draw(node, nth, world.len(), rng));
        }
        if self.join.is_some() {
            start_and_join(world, at, node, None, false);
        }
        if self.leave.is_some() {
            world.schedule(at, Op::Leave(node));
        }
        if let Some(churn) = &self.churn {
            let go = match churn.crash {
                true => Op::Crash(node),
                false => Op::Leave(node),
            };
            let away = world.schedule_begin(at, go);
            return_empty(world, at + churn.away.0, away, node);
        }
    }
}
