//! `[[fault]]` entries that [`Fault`] has no field for: wrong wall clocks, full queues, full disks, and
//! any fault that recurs.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::plan::Plan;
use super::recurrence::Recurrence;
use super::{Affected, Fault, Invalid, Network, Nodes, Span};
use crate::{Op, World};

/// The time that a recurring fault without `for` leaves at the end of a run.
const CALM_END: Duration = Duration::from_secs(30);

/// A `[[fault]]` entry with `wall_clock`, `full_queue`, `full_disk` or `recur`.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct HostFault {
    /// The start and duration. Its own kinds are set only in a fault that recurs.
    #[serde(flatten)]
    pub schedule: Fault,
    #[serde(flatten)]
    pub(super) kind: HostFaultKind,
}

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct HostFaultKind {
    pub(super) wall_clock: Option<WallClock>,
    pub(super) full_queue: Option<Affected>,
    pub(super) full_disk: Option<Affected>,
    pub(super) recur: Option<Recurrence>,
}

impl HostFaultKind {
    pub(super) const KINDS: &[&str] = &["wall_clock", "full_queue", "full_disk"];
    pub(super) const KEYS: &[&str] = &["wall_clock", "full_queue", "full_disk", "recur"];
}

/// Sets wall clocks forward or back.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct WallClock {
    pub(super) nodes: Nodes,
    pub(super) ahead: Option<Span>,
    pub(super) behind: Option<Span>,
}

impl HostFault {
    /// Returns the kind, as a scenario file names it.
    #[must_use]
    pub fn kind(&self) -> &'static str {
        self.kinds().next().map_or(self.schedule.kind(), |it| it.0)
    }

    /// Returns a readable label.
    #[doc(hidden)]
    #[must_use]
    pub fn label(&self) -> String {
        let kind = self.kind().replace('_', " ");
        match &self.kind.recur {
            Some(recur) => format!("{kind}, at each node about every {}", recur.every),
            None => kind,
        }
    }

    /// Gives a recurring fault without `for` an end, so that the cluster can settle within `lasts`.
    pub(super) fn end_within(&mut self, lasts: Duration) {
        let left = lasts.saturating_sub(self.schedule.at.0);
        if self.kind.recur.is_some() && self.schedule.lasts.is_none() && !left.is_zero() {
            self.schedule.lasts = Some(Span(left - CALM_END.min(left / 2)));
        }
    }

    /// Returns the keys that are set, with their nodes.
    fn kinds(&self) -> impl Iterator<Item = (&'static str, &Nodes)> {
        let all = [
            self.kind.wall_clock.as_ref().map(|it| &it.nodes),
            self.kind.full_queue.as_ref().map(|it| &it.nodes),
            self.kind.full_disk.as_ref().map(|it| &it.nodes),
        ];
        let named = HostFaultKind::KINDS.iter().zip(all);
        named.filter_map(|(key, nodes)| Some((*key, nodes?)))
    }

    fn nodes(&self) -> Option<&Nodes> {
        self.kinds().next().map(|it| it.1)
    }

    /// Returns a fault with the same schedule and nodes, for validation. A pause stands in for it.
    pub(super) fn plain(&self) -> Fault {
        let mut fault = self.schedule.clone();
        if let Some(nodes) = self.nodes().cloned() {
            fault.pause = Some(Affected { nodes });
        }
        fault
    }

    /// Validates the keys that [`plain`](Self::plain) leaves out.
    pub(super) fn validate(&self, key: &str, count: usize) -> Result<(), Invalid> {
        let kind = self.kind();
        if let Some(recur) = self.kind.recur.as_ref().filter(|_| !kind.is_empty()) {
            recur.validate(&format!("{key}.recur"), kind)?;
        }
        let Some(nodes) = self.nodes() else {
            return Ok(());
        };
        if self.kinds().count() > 1 || !self.schedule.kind().is_empty() {
            return Err(Invalid(format!(
                "{key}: `{kind}` needs a [[fault]] entry of its own"
            )));
        }
        nodes.validate(&format!("{key}.{kind}"), count)?;
        let wall_clock = self.kind.wall_clock.as_ref();
        match wall_clock.map(|it| (it.ahead, it.behind)) {
            None => Ok(()),
            Some((Some(offset), None) | (None, Some(offset))) if offset.0.as_millis() > 0 => Ok(()),
            Some(_) => Err(Invalid(format!(
                "{key}.{kind} needs either `ahead` or `behind`, of at least 1ms"
            ))),
        }
    }

    /// Returns the nodes that it strikes. Those of a partition are its `side`.
    pub(super) fn targets(&self) -> Nodes {
        let first = self.plain().nodes_mut().first().map(|it| (**it).clone());
        first.unwrap_or(Nodes::All)
    }

    pub(super) fn plan(&self, world: &mut World, base: &Network, rng: &mut ChaCha8Rng) {
        let plan = &mut Plan::of(&self.schedule, world, base, rng);
        for node in plan.pick(&self.targets()) {
            let mut own = self.schedule.clone();
            if let Some(nodes) = own.nodes_mut().into_iter().next() {
                *nodes = Nodes::these(&[node]);
            }
            let strike = |plan: &mut Plan<'_>| {
                own.plan(plan);
                self.kind.plan(plan, node);
            };
            match &self.kind.recur {
                Some(recur) => recur.repeat(plan, strike),
                None => strike(plan),
            }
        }
    }
}

impl HostFaultKind {
    fn plan(&self, plan: &mut Plan<'_>, node: usize) {
        if let Some(WallClock { ahead, behind, .. }) = self.wall_clock {
            let millis = |span: Option<Span>| span.unwrap_or_default().0.as_millis() as i64;
            let offset = |millis| Op::SetWallClockOffset { node, millis };
            plan.during(offset(millis(ahead) - millis(behind)), offset(0));
        } else if self.full_disk.is_some() {
            let full = |full| Op::SetDiskFull { node, full };
            plan.during(full(true), full(false));
        } else if self.full_queue.is_some() {
            let full = |full| Op::SetQueueFull { node, full };
            plan.during(full(true), full(false));
        }
    }
}
