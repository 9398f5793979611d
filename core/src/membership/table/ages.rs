//! When the status of each member that is not alive last changed.
//!
//! These times are local. Keeping them out of the records makes the pages of equal views equal.

use core::time::Duration;

use super::Table;
use super::record::Record;
use crate::member::Slot;
use crate::time::Instant;

/// Times have steps of 2^24 ns (17 ms), and wrap after two years.
const STEP_BITS: u32 = 24;

impl Table {
    /// Records that the status of a member that is not alive has changed.
    pub(crate) fn reset_age(&mut self, slot: Slot, now: Instant) {
        self.changes.insert(slot, steps(now));
    }

    /// Returns the time since a member's status changed, to within a step; zero if it is alive.
    pub(crate) fn age(&self, slot: Slot, now: Instant) -> Duration {
        let changed = self.changes.get(&slot);
        let steps = changed.map_or(0, |at| steps(now).wrapping_sub(*at));
        Duration::from_nanos(u64::from(steps) << STEP_BITS)
    }

    /// Returns `true` if a member has been dead or left for at least `limit`.
    pub(crate) fn gone_for(&self, slot: Slot, limit: Duration, now: Instant) -> bool {
        self.get(slot).is_some_and(|it| !it.state().is_live()) && self.age(slot, now) >= limit
    }

    /// Returns the members that are dead or have left, in slot order. It visits no alive member.
    pub(crate) fn departed(&self) -> impl Iterator<Item = (Slot, &Record)> {
        let records = self
            .changes
            .keys()
            .filter_map(|&slot| Some((slot, self.get(slot)?)));
        records.filter(|(_, record)| !record.state().is_live())
    }
}

const fn steps(now: Instant) -> u32 {
    (now.as_nanos() >> STEP_BITS) as u32
}
