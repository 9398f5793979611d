//! Tracks the members that a node lists as failed or, although they run, has reaped.
//!
//! A reaped member is no longer listed as failed, which would otherwise look like a recovery.

use std::collections::BTreeMap;

use serf_core::{Event, MemberEvent, MemberEventKind};

use super::views::FailureViews;
use crate::world::{Observation, Operation, What};

/// A period during which some nodes had reaped a running member.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub struct Forgotten {
    /// When the first node reaped it, in seconds.
    pub at: f64,
    /// That node.
    pub by: usize,
    /// When no running node lacked it any more.
    pub until: Option<f64>,
}

/// The maximum number of stored periods per member.
const PERIODS: usize = 16;

#[derive(Debug, Default)]
pub(super) struct Absences {
    pub(super) views: FailureViews,
    /// By member, oldest first.
    periods: BTreeMap<usize, Vec<Forgotten>>,
}

impl Absences {
    pub(super) fn periods(&self, member: usize) -> &[Forgotten] {
        self.periods.get(&member).map_or(&[], Vec::as_slice)
    }

    pub(super) fn observe(&mut self, seen: &Observation<'_>) {
        match seen.what {
            What::Started { .. } => self.views.start(seen.node, seen.world.name(seen.node)),
            What::Waits { until: None, .. } | What::Done(Operation::Crash) => {
                self.views.forget(seen.node);
            }
            What::Event(Event::Member(change)) => self.member_event(seen, change),
            _ => {}
        }
    }

    fn member_event(&mut self, seen: &Observation<'_>, change: &MemberEvent) {
        let failed = change.kind == MemberEventKind::Failed;
        if !failed && self.views.of(seen.node) == 0 {
            return;
        }
        let Some(member) = seen.world.index_of(change.member.name()) else {
            return;
        };
        let at = super::seconds(seen.at);
        if change.kind == MemberEventKind::Reap && seen.world.hosts[member].is_up() {
            let periods = self.periods.entry(member).or_default();
            let is_new = periods.last().is_none_or(|it| it.until.is_some());
            if is_new && periods.len() < PERIODS && self.views.has(seen.node, member) {
                periods.push(Forgotten {
                    at,
                    by: seen.node,
                    until: None,
                });
            }
            return;
        }
        self.views.set(seen.node, member, failed);
        if self.views.about(member) == 0
            && let Some(period) = self.periods.get_mut(&member).and_then(|it| it.last_mut())
        {
            period.until.get_or_insert(at);
        }
    }
}
