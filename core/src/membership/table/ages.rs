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
        changed.map_or(Duration::ZERO, |at| elapsed(*at, now))
    }

    /// Returns `true` if a member has been dead or left for at least `limit`.
    pub(crate) fn gone_for(&self, slot: Slot, limit: Duration, now: Instant) -> bool {
        self.get(slot).is_some_and(|it| !it.state().is_live()) && self.age(slot, now) >= limit
    }

    /// Returns the members that have been dead or left for `min_age`, with their ages, in slot order. It
    /// reads no other record, except those of suspects.
    pub(crate) fn departed(
        &self,
        min_age: Duration,
        now: Instant,
    ) -> impl Iterator<Item = (Duration, Slot, &Record)> {
        self.changes.iter().filter_map(move |(&slot, &at)| {
            let age = Some(elapsed(at, now)).filter(|age| *age >= min_age)?;
            let record = self.get(slot).filter(|it| !it.state().is_live())?;
            Some((age, slot, record))
        })
    }
}

const fn steps(now: Instant) -> u32 {
    (now.as_nanos() >> STEP_BITS) as u32
}

fn elapsed(since: u32, now: Instant) -> Duration {
    Duration::from_nanos(u64::from(steps(now).wrapping_sub(since)) << STEP_BITS)
}
