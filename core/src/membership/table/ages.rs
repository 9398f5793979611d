//! When the status of each member that is not alive last changed.
//!
//! These times are local. Keeping them out of the records makes the pages of equal views equal.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::Table;
use super::page::{locate, slot_at};
use super::record::Record;
use super::sparse::Sparse;
use crate::member::Slot;
use crate::time::Instant;

/// Times have steps of 2^24 ns (17 ms), and wrap after two years.
const STEP_BITS: u32 = 24;

/// The times by slot. They are grouped by page, so that a sorted batch finds them in adjacent memory.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(from = "Vec<(Slot, u32)>", into = "Vec<(Slot, u32)>")]
pub(super) struct Ages(BTreeMap<usize, Sparse<u32>>);

impl Ages {
    fn get(&self, slot: Slot) -> Option<u32> {
        let (page, at) = locate(slot);
        self.0.get(&page)?.get(at).copied()
    }

    fn insert(&mut self, slot: Slot, time: u32) {
        let (page, at) = locate(slot);
        self.0.entry(page).or_default().insert(at, time);
    }

    pub(super) fn remove(&mut self, slot: Slot) {
        let (page, at) = locate(slot);
        if let Some(times) = self.0.get_mut(&page) {
            times.remove(at);
            if times.is_empty() {
                self.0.remove(&page);
            }
        }
    }

    fn iter(&self) -> impl Iterator<Item = (Slot, u32)> {
        self.0.iter().flat_map(|(&page, times)| {
            let times = times.iter();
            times.map(move |(at, &time)| (slot_at(page, at), time))
        })
    }
}

impl From<Vec<(Slot, u32)>> for Ages {
    fn from(times: Vec<(Slot, u32)>) -> Self {
        let mut ages = Self::default();
        for (slot, time) in times {
            ages.insert(slot, time);
        }
        ages
    }
}

impl From<Ages> for Vec<(Slot, u32)> {
    fn from(ages: Ages) -> Self {
        ages.iter().collect()
    }
}

impl Table {
    /// Records that the status of a member that is not alive has changed.
    pub(crate) fn reset_age(&mut self, slot: Slot, now: Instant) {
        self.ages.insert(slot, steps(now));
    }

    /// Returns the time since a member's status changed, to within a step; zero if it is alive.
    pub(crate) fn age(&self, slot: Slot, now: Instant) -> Duration {
        let changed = self.ages.get(slot);
        changed.map_or(Duration::ZERO, |at| elapsed(at, now))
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
        self.ages.iter().filter_map(move |(slot, at)| {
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
