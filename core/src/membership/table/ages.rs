//! When the status of each member that is not alive last changed.
//!
//! These times are local. Keeping them out of the records makes the pages of equal views equal.

use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::Table;
use super::prefetch::read_ahead;
use super::record::Record;
use crate::member::Slot;
use crate::time::{Instant, nanos};

/// Times have steps of 2^24 ns (17 ms), and wrap after two years.
const STEP_BITS: u32 = 24;

/// With a time for more than one in this many slots, the times are stored by slot. They go back to a list
/// at a quarter of that.
const SLOTS_PER_TIME: usize = 8;

/// Marks a slot without a time in [`Ages::Many`].
const NO_TIME: u32 = u32::MAX;

/// The times by slot. They are in one piece of memory, because every node of a simulation has its own, and
/// each pointer to follow would be a cache miss.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) enum Ages {
    /// Sorted by slot.
    Few(Vec<(Slot, u32)>),
    /// Indexed by slot, for an outage.
    Many(Vec<u32>),
}

impl Default for Ages {
    fn default() -> Self {
        Self::Few(Vec::new())
    }
}

impl Ages {
    fn get(&self, slot: Slot) -> Option<u32> {
        match self {
            Self::Few(list) => Some(list[search(list, slot).ok()?].1),
            Self::Many(times) => Some(*times.get(slot as usize)?).filter(|it| *it != NO_TIME),
        }
    }

    fn insert(&mut self, slot: Slot, time: u32) {
        match self {
            Self::Few(list) => match search(list, slot) {
                Ok(index) => list[index].1 = time,
                Err(index) => list.insert(index, (slot, time)),
            },
            Self::Many(times) => {
                if times.len() <= slot as usize {
                    times.resize(slot as usize + 1, NO_TIME);
                }
                times[slot as usize] = time;
            }
        }
    }

    pub(super) fn remove(&mut self, slot: Slot) {
        match self {
            Self::Few(list) => {
                if let Ok(index) = search(list, slot) {
                    list.remove(index);
                }
            }
            Self::Many(times) => {
                if let Some(time) = times.get_mut(slot as usize) {
                    *time = NO_TIME;
                }
            }
        }
    }

    /// Chooses the form for `count` times among `slots` slots.
    #[inline]
    pub(super) fn fit(&mut self, count: usize, slots: usize) {
        match self {
            Self::Few(list) if count * SLOTS_PER_TIME > slots => {
                let mut times = alloc::vec![NO_TIME; slots];
                for &(slot, time) in list.iter() {
                    times[slot as usize] = time;
                }
                *self = Self::Many(times);
            }
            Self::Many(_) if count * SLOTS_PER_TIME * 4 < slots => {
                *self = Self::Few(self.iter().collect());
            }
            _ => {}
        }
    }

    /// See [`Table::warm_cache`].
    pub(super) fn warm_cache(&self, updates: usize) {
        match self {
            Self::Few(list) => read_ahead(list, updates, |(_, time)| *time as usize),
            Self::Many(times) => read_ahead(times, updates, |time| *time as usize),
        }
    }

    fn iter(&self) -> impl Iterator<Item = (Slot, u32)> {
        let (list, times): (&[_], &[_]) = match self {
            Self::Few(list) => (list, &[]),
            Self::Many(times) => (&[], times),
        };
        let times = times.iter().enumerate().filter(|(_, it)| **it != NO_TIME);
        let times = times.map(|(slot, time)| (slot as Slot, *time));
        list.iter().copied().chain(times)
    }
}

fn search(list: &[(Slot, u32)], slot: Slot) -> Result<usize, usize> {
    list.binary_search_by_key(&slot, |(slot, _)| *slot)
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

    /// Returns how long it takes until a member that is not alive has an [age](Self::age). That grows in steps, so this
    /// is not the difference of the two ages.
    pub(crate) fn time_to_age(&self, slot: Slot, age: Duration, now: Instant) -> Duration {
        let step = 1 << STEP_BITS;
        let missing = nanos(age.saturating_sub(self.age(slot, now)));
        let whole_steps = missing.div_ceil(step).saturating_mul(step);
        Duration::from_nanos(whole_steps.saturating_sub(now.as_nanos() % step))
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

fn steps(now: Instant) -> u32 {
    ((now.as_nanos() >> STEP_BITS) as u32).min(NO_TIME - 1)
}

fn elapsed(since: u32, now: Instant) -> Duration {
    Duration::from_nanos(u64::from(steps(now).wrapping_sub(since)) << STEP_BITS)
}
