//! When the status of each member that is not alive last changed.
//!
//! These times are local. Keeping them out of the records makes the pages of equal views equal.

use alloc::collections::BTreeMap;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::Table;
use crate::member::Slot;
use crate::time::Instant;

/// Times have steps of 2^24 ns (17 ms), and wrap after two years.
const STEP_BITS: u32 = 24;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Changes(BTreeMap<Slot, u32>);

impl Changes {
    pub(super) fn remove(&mut self, slot: Slot) {
        self.0.remove(&slot);
    }
}

impl Table {
    /// Records that the status of a member that is not alive has changed.
    pub(crate) fn reset_age(&mut self, slot: Slot, now: Instant) {
        self.changes.0.insert(slot, steps(now));
    }

    /// Returns the time since a member's status changed, to within a step; zero if it is alive.
    pub(crate) fn age(&self, slot: Slot, now: Instant) -> Duration {
        let changed = self.changes.0.get(&slot);
        let steps = changed.map_or(0, |at| steps(now).wrapping_sub(*at));
        Duration::from_nanos(u64::from(steps) << STEP_BITS)
    }

    /// Returns `true` if a member has been dead or left for at least `limit`.
    pub(crate) fn gone_for(&self, slot: Slot, limit: Duration, now: Instant) -> bool {
        self.get(slot).is_some_and(|it| !it.state().is_live()) && self.age(slot, now) >= limit
    }
}

const fn steps(now: Instant) -> u32 {
    (now.as_nanos() >> STEP_BITS) as u32
}
