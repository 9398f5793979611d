//! `[[fault]]` entries that [`Fault`] has no field for: wrong wall clocks, full queues and full disks.

use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use super::plan::Plan;
use super::{Affected, Fault, Invalid, Network, Nodes, Span};
use crate::{Op, World};

/// A `[[fault]]` entry with `wall_clock`, `full_queue` or `full_disk`. None affects membership.
#[derive(Debug, Clone, PartialEq, Serialize)]
#[non_exhaustive]
pub struct HostFault {
    /// The start and duration. None of its own kinds is set.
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
}

impl HostFaultKind {
    pub(super) const KEYS: &[&str] = &["wall_clock", "full_queue", "full_disk"];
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
        self.kinds().next().map_or("full_queue", |it| it.0)
    }

    /// Returns the keys that are set, with their nodes.
    fn kinds(&self) -> impl Iterator<Item = (&'static str, &Nodes)> {
        let all = [
            self.kind.wall_clock.as_ref().map(|it| &it.nodes),
            self.kind.full_queue.as_ref().map(|it| &it.nodes),
            self.kind.full_disk.as_ref().map(|it| &it.nodes),
        ];
        let named = HostFaultKind::KEYS.iter().zip(all);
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
        let Some(nodes) = self.nodes() else {
            return Ok(());
        };
        let kind = self.kind();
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

    pub(super) fn plan(&self, world: &mut World, base: &Network, rng: &mut ChaCha8Rng) {
        let plan = &mut Plan::of(&self.schedule, world, base, rng);
        for node in self.nodes().map(|it| plan.pick(it)).unwrap_or_default() {
            if let Some(WallClock { ahead, behind, .. }) = self.kind.wall_clock {
                let millis = |span: Option<Span>| span.unwrap_or_default().0.as_millis() as i64;
                let offset = |millis| Op::SetWallClockOffset { node, millis };
                plan.during(offset(millis(ahead) - millis(behind)), offset(0));
            } else if self.kind.full_disk.is_some() {
                let full = |full| Op::SetDiskFull { node, full };
                plan.during(full(true), full(false));
            } else {
                let full = |full| Op::SetQueueFull { node, full };
                plan.during(full(true), full(false));
            }
        }
    }
}
