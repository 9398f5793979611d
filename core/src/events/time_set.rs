//! A bounded set of Lamport times, stored as ranges.

use alloc::collections::BTreeMap;
use core::ops::Range;

use serde::{Deserialize, Serialize};

use crate::clock::LamportTime;

/// The entries of each record of gossiped events, be they deliveries or ranges of times. Above this, it forgets the earliest.
pub(super) const MAX_REMEMBERED: usize = 16_384;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct TimeSet {
    /// The exclusive end of each range, by its start. Ranges are disjoint and not empty.
    ranges: BTreeMap<LamportTime, LamportTime>,
}

impl TimeSet {
    /// Adds times that are not in the set.
    pub(crate) fn insert(&mut self, times: Range<LamportTime>) {
        if !times.is_empty() {
            self.ranges.insert(times.start, times.end);
        }
        if self.ranges.len() > MAX_REMEMBERED {
            self.ranges.pop_first();
        }
    }

    pub(crate) fn contains(&self, time: LamportTime) -> bool {
        let before = self.ranges.range(..=time).next_back();
        before.is_some_and(|(_, end)| time < *end)
    }

    /// Returns the parts of `times` that are in the set.
    pub(crate) fn overlapping(
        &self,
        times: Range<LamportTime>,
    ) -> impl Iterator<Item = Range<LamportTime>> {
        let earlier = self.ranges.range(..times.end).rev();
        let clipped = earlier.map(move |(start, end)| times.start.max(*start)..times.end.min(*end));
        clipped.take_while(|it| !it.is_empty())
    }

    /// Removes whichever of these times are in the set.
    pub(crate) fn remove(&mut self, times: Range<LamportTime>) {
        while let Some((&start, &end)) = self.ranges.range(..times.end).next_back()
            && end > times.start
            && !times.is_empty()
        {
            self.ranges.remove(&start);
            self.insert(start..times.start);
            self.insert(times.end..end);
        }
    }

    /// Removes and returns the earliest range, if it starts no later than `time`.
    pub(crate) fn pop_until(&mut self, time: LamportTime) -> Option<Range<LamportTime>> {
        let first = self.ranges.first_entry().filter(|it| *it.key() <= time)?;
        let (start, end) = first.remove_entry();
        Some(start..end)
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use proptest::prelude::*;

    use super::*;

    fn times(range: Range<u64>) -> Range<LamportTime> {
        LamportTime::new(range.start)..LamportTime::new(range.end)
    }

    fn pop_all(set: &mut TimeSet, until: u64) -> Vec<u64> {
        core::iter::from_fn(|| set.pop_until(LamportTime::new(until)))
            .flat_map(|it| it.start.get()..it.end.get())
            .collect()
    }

    #[test]
    fn a_range_is_popped_whole_once_its_start_is_reached() {
        let mut set = TimeSet::default();
        set.insert(times(3..6));
        set.insert(times(8..9));
        assert!(pop_all(&mut set, 2).is_empty());
        assert_eq!(pop_all(&mut set, 3), [3, 4, 5]);
        assert_eq!(pop_all(&mut set, 9), [8]);
    }

    #[test]
    fn a_full_set_forgets_its_earliest_range() {
        let mut set = TimeSet::default();
        let end = 2 * MAX_REMEMBERED as u64 + 1;
        set.insert(times(0..end));
        for odd in (1..end).step_by(2) {
            set.remove(times(odd..odd + 1));
        }
        assert!(pop_all(&mut set, end).into_iter().eq((2..end).step_by(2)));
    }

    proptest! {
        #[test]
        fn exactly_the_removed_times_are_gone(
            removed in prop::collection::vec((0..50_u64, 0..50_u64), 0..6),
        ) {
            let mut set = TimeSet::default();
            set.insert(times(5..20));
            set.insert(times(25..45));
            let mut expected: Vec<u64> = (5..20).chain(25..45).collect();
            for (start, end) in removed {
                set.remove(times(start..end));
                expected.retain(|time| !(start..end).contains(time));
            }
            prop_assert_eq!(pop_all(&mut set, 50), expected);
        }
    }
}
