//! Sets of seeds whose memory does not grow with their size.

use std::cmp::Reverse;
use std::collections::{BTreeSet, BinaryHeap};
use std::fmt;
use std::ops::Range;

use serde::de::{SeqAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// A shard: the seeds in `first..end` for which `seed % of == nth`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(crate) struct Part {
    pub(crate) first: u64,
    pub(crate) end: u64,
    pub(crate) of: u64,
    pub(crate) nth: u64,
}

impl Part {
    /// Returns all seeds of a range.
    pub(crate) fn whole(seeds: Range<u64>) -> Self {
        Self {
            first: seeds.start,
            end: seeds.end,
            of: 1,
            nth: 0,
        }
    }

    /// Returns the first shard of the same sweep, which identifies the sweep.
    pub(crate) fn sweep(&self) -> Self {
        Self { nth: 0, ..*self }
    }

    /// Returns how many seeds below `end` belong to this shard of any sweep.
    fn before(&self, end: u64) -> u64 {
        end / self.of + u64::from(end % self.of > self.nth)
    }

    pub(crate) fn len(&self) -> u64 {
        self.before(self.end) - self.before(self.first)
    }

    pub(crate) fn contains(&self, seed: u64) -> bool {
        (self.first..self.end).contains(&seed) && seed % self.of == self.nth
    }

    /// Returns the number of seeds that are in any of the parts, which may overlap.
    pub(crate) fn union<'a>(parts: impl Iterator<Item = &'a Self> + Clone) -> u64 {
        let borders = BTreeSet::from_iter(parts.clone().flat_map(|part| [part.first, part.end]));
        let intervals = borders.iter().zip(borders.iter().skip(1));
        let counts = intervals.map(|(&first, &end)| {
            let covering = parts
                .clone()
                .filter(|part| part.first <= first && end <= part.end);
            // The seeds of all these shards repeat with a common period.
            let periods = BTreeSet::from_iter(covering.clone().map(|part| part.of));
            let period = periods
                .into_iter()
                .fold(1, u64::saturating_mul)
                .min(end - first);
            let count = |length: u64| {
                let end = first + length;
                let cut = covering.clone().map(|part| Self {
                    first,
                    end,
                    ..*part
                });
                let seeds = cut.flat_map(|part| (0..part.len()).map(move |index| part.seed(index)));
                BTreeSet::from_iter(seeds).len() as u64
            };
            (end - first) / period * count(period) + count((end - first) % period)
        });
        counts.sum()
    }

    /// Returns the seed at an index below [`len`](Self::len).
    pub(crate) fn seed(&self, index: u64) -> u64 {
        (self.before(self.first) + index) * self.of + self.nth
    }
}

impl fmt::Display for Part {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let nth = self.nth;
        let of = self.of;
        write!(f, "part {nth}/{of} of seeds {}..{}", self.first, self.end)
    }
}

/// Seeds, stored as evenly spaced runs. In JSON they are a sorted list.
#[derive(Debug, Clone, Default)]
pub(crate) struct Seeds(Vec<Run>);

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct Run {
    first: u64,
    last: u64,
    /// Greater than zero.
    step: u64,
}

impl Seeds {
    pub(crate) fn push(&mut self, seed: u64) {
        if let Some(run) = self.0.last_mut().filter(|run| seed > run.last)
            && (run.first == run.last || seed - run.last == run.step)
        {
            run.step = seed - run.last;
            run.last = seed;
            return;
        }
        self.0.push(Run {
            first: seed,
            last: seed,
            step: 1,
        });
    }

    pub(crate) fn merge(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    pub(crate) fn len(&self) -> u64 {
        let lengths = self.0.iter().map(|it| (it.last - it.first) / it.step + 1);
        lengths.sum()
    }

    /// Returns the seeds in ascending order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = u64> + use<> {
        let mut runs = BinaryHeap::from_iter(self.0.iter().copied().map(Reverse));
        std::iter::from_fn(move || {
            let Reverse(run) = runs.pop()?;
            if run.first < run.last {
                let first = run.first + run.step;
                runs.push(Reverse(Run { first, ..run }));
            }
            Some(run.first)
        })
    }

    /// Returns a seed that is in the set twice.
    pub(crate) fn duplicate(&self) -> Option<u64> {
        let mut pairs = self.iter().zip(self.iter().skip(1));
        pairs.find(|(one, next)| one == next).map(|it| it.0)
    }
}

impl Serialize for Seeds {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        serializer.collect_seq(self.iter())
    }
}

impl<'de> Deserialize<'de> for Seeds {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_seq(Self::default())
    }
}

impl<'de> Visitor<'de> for Seeds {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a list of seeds")
    }

    fn visit_seq<A: SeqAccess<'de>>(mut self, mut seeds: A) -> Result<Self, A::Error> {
        while let Some(seed) = seeds.next_element()? {
            self.push(seed);
        }
        Ok(self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn overlapping_parts_count_each_seed_once() {
        let part = |first, end, nth, of| Part {
            first,
            end,
            of,
            nth,
        };
        let parts = [
            part(0, 60, 1, 4),
            part(23, 60, 0, 1),
            part(5, 100, 2, 3),
            part(90, 95, 0, 2),
            part(110, 111, 1, 2),
        ];
        for some in (0..parts.len()).flat_map(|nth| [&parts[nth..], &parts[..nth]]) {
            let seeds = (0..120).filter(|seed| some.iter().any(|part| part.contains(*seed)));
            assert_eq!(Part::union(some.iter()), seeds.count() as u64);
        }
        let all = [part(0, u64::MAX, 0, 2), part(0, u64::MAX, 1, 2)];
        assert_eq!(Part::union(all.iter()), u64::MAX);
    }

    #[test]
    fn shards_take_constant_memory_and_merge_into_their_range() {
        for (first, end) in [(5, 1_000), (u64::MAX - 100, u64::MAX)] {
            let mut all = Seeds::default();
            for nth in 0..7 {
                let of = 7;
                let part = Part {
                    first,
                    end,
                    of,
                    nth,
                };
                let mut seeds = Seeds::default();
                (0..part.len()).for_each(|index| seeds.push(part.seed(index)));
                assert!(seeds.iter().all(|seed| seed % of == nth));
                all.merge(seeds);
            }
            assert!(all.iter().eq(first..end));
            assert_eq!((all.0.len(), all.len()), (7, end - first));
            assert_eq!(all.duplicate(), None);
            all.push(first + 3);
            assert_eq!(all.duplicate(), Some(first + 3));
        }
    }
}
