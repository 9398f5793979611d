//! `restart`: a rolling restart, as in a deploy.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serf_core::{Tags, tags};

use super::{Back, Case, Course, Kind};
use crate::Op;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::is_default;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::nodes::{Nodes, Part};
use crate::scenario::format::values::units::Span;

/// A rolling restart, in node order.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Restart {
    /// The affected nodes.
    pub nodes: Nodes,
    /// The size of a group. Default: 1.
    #[serde(default = "one", skip_serializing_if = "is_one")]
    pub at_once: Part,
    /// Each node's downtime.
    pub down: Span,
    /// The interval between groups, at least `down`. Default: `down`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub every: Option<Span>,
    /// Whether nodes leave gracefully instead of crashing. A node that is still leaving restarts
    /// once it has left.
    #[serde(default, skip_serializing_if = "is_default")]
    pub leave: bool,
    /// Whether nodes [shut down](crate::World::shut_down) cleanly instead of crashing.
    #[serde(default, skip_serializing_if = "is_default")]
    pub shutdown: bool,
    /// How they come back, unless they leave.
    #[serde(default, skip_serializing_if = "is_default")]
    pub back: Back,
    /// The tags after the restart. By default they are unchanged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tags: Option<Tags>,
}

fn one() -> Part {
    Part::Count(1)
}

fn is_one(part: &Part) -> bool {
    *part == one()
}

impl Restart {
    /// Creates a restart of one node at a time, with the given downtime.
    #[must_use]
    pub fn new(nodes: Nodes, down: Span) -> Self {
        Self {
            nodes,
            at_once: one(),
            down,
            every: None,
            leave: false,
            shutdown: false,
            back: Back::default(),
            tags: None,
        }
    }

    fn every(&self) -> Duration {
        self.every.unwrap_or(self.down).0
    }
}

impl Kind for Restart {
    const COURSE: Course = Course::Replaced;
    const COUNTED: &'static [&'static str] = &["restarts"];

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        vec![&mut self.nodes]
    }

    fn takes(&self, count: usize) -> Option<Duration> {
        let turns = self
            .nodes
            .len(count)
            .div_ceil(self.at_once.of(count).max(1));
        let turns = u32::try_from(turns).unwrap_or(u32::MAX);
        let last = self.every().saturating_mul(turns.saturating_sub(1));
        Some(last.saturating_add(self.down.0))
    }

    fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
        if self.at_once.of(case.count()) == 0 {
            return case.refuse(".at_once", "none of the nodes", "one or more");
        }
        if self.every() < self.down.0.max(Duration::from_millis(1)) {
            let accepted = format!("at least the downtime of {}", self.down);
            let accepted = match self.down.0.is_zero() {
                true => "a time longer than zero",
                false => accepted.as_str(),
            };
            return case.refuse(".every", Span(self.every()), accepted);
        }
        if self.leave && self.shutdown {
            return case.refuse(".shutdown", true, "no value with `leave`");
        }
        if self.leave && self.back != Back::default() {
            let back = format!("{:?}", self.back).to_lowercase();
            return case.refuse(
                ".back",
                back,
                "no value with `leave`, because the nodes rejoin without state",
            );
        }
        if let Some(Err(error)) = self.tags.as_ref().map(tags::encode) {
            let accepted = format!("up to {} bytes", tags::META_LIMIT);
            return case.refuse(".tags", error, &accepted);
        }
        case.runs(&self.nodes)
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        let mut at = plan.at;
        let world = plan.world.len();
        let at_once = self.at_once.of(world).max(1);
        for some in plan.pick(&self.nodes).chunks(at_once) {
            for &node in some {
                let go = match (self.leave, self.shutdown) {
                    (true, _) => Op::Leave(node),
                    (_, true) => Op::ShutDown(node),
                    _ => Op::Crash(node),
                };
                let back = if self.leave || self.back == Back::Empty {
                    let replay = false;
                    Op::ComeBack { node, replay }
                } else {
                    Op::Restore(node)
                };
                let away = plan.world.schedule_begin(at, go);
                let end = at + self.down.0;
                if let Some(tags) = self.tags.clone() {
                    plan.world.schedule(end, Op::ConfigureTags { node, tags });
                }
                plan.world.schedule_end(end, away, back);
            }
            at += self.every();
        }
    }

    fn snapshot_nodes(&self) -> Option<&Nodes> {
        (self.back == Back::Snapshot).then_some(&self.nodes)
    }

    fn details(&self) -> Option<String> {
        Some(match self.at_once {
            Part::Count(count) => format!("{count} at a time"),
            Part::Percent(percent) => format!("{percent}% at a time"),
        })
    }
}
