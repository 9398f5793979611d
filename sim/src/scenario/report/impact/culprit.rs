//! The operation or the failure that best shows why a side has a bad figure.

use std::time::Duration;

use serf_core::Instant;

use crate::check::{Journey, WorkKind};
use crate::world::{Symptom, World};

/// What a figure counts.
#[derive(Debug, Clone, Copy)]
pub(in crate::scenario) enum Subject {
    Work(WorkKind),
    FalseFailures,
    /// Something for which there is no chain of messages.
    Other,
}

/// One case of a bad figure.
#[derive(Debug, Clone, Copy)]
pub(in crate::scenario) struct Culprit {
    /// When it had become a violation.
    pub(in crate::scenario) at: Instant,
    pub(in crate::scenario) symptom: Option<Symptom>,
}

impl Culprit {
    /// Returns the first of the journeys that never ended, or that took longer than a `deadline`.
    pub(super) fn among<'a>(
        mut journeys: impl Iterator<Item = &'a Journey>,
        deadline: Option<Duration>,
        world: &World,
    ) -> Option<Self> {
        let now = world.now();
        let is_late = |journey: &Journey| deadline.is_some_and(|most| journey.longest > most);
        let first = journeys.find(|journey| journey.is_open() || is_late(journey))?;
        Some(Self {
            at: deadline.map_or(now, |most| now.min(first.sent + most)),
            symptom: first.symptom(world),
        })
    }
}
