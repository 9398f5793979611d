//! The seeds that a command is to run, such as `3,17,100..200`.

use std::ops::Range;

use crate::seeds::{Part, Seeds};

/// The help of every `--seeds`.
pub(crate) const HELP: &str =
    "Seeds to run: a count, A..B without B, or a list such as 3,17,100..200";

/// Seeds in ascending order, each once.
#[derive(Debug, Clone)]
pub(crate) struct SeedList {
    /// They are in order, and do not overlap.
    parts: Vec<Part>,
    /// The number of seeds before each part, and then of all.
    offsets: Vec<u64>,
}

impl SeedList {
    /// Parses ranges and single seeds. One number alone is a count.
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        if let Ok(count @ 1..) = text.trim().parse() {
            return Ok(Self::first(count));
        }
        let items = text.split([',', '\n']).map(str::trim);
        let ranges: Option<Vec<_>> = items.filter(|item| !item.is_empty()).map(range).collect();
        let is_valid = |ranges: &Vec<_>| !ranges.is_empty() && text.contains([',', '.', '\n']);
        let mut ranges = ranges.filter(is_valid).ok_or(
            "expected a positive integer for that many seeds, A..B with A less than B, or a list such as \
             3,17,100..200. One seed needs a comma, as in `0,`",
        )?;
        ranges.sort_by_key(|range| range.start);
        let mut parts: Vec<Part> = Vec::new();
        for Range { start, end } in ranges {
            match parts.last_mut().filter(|last| start <= last.end) {
                Some(last) => last.end = last.end.max(end),
                None => parts.push(Part::whole(start..end)),
            }
        }
        Ok(Self::new(parts))
    }

    /// Returns that many seeds, from zero on.
    pub(crate) fn first(count: u64) -> Self {
        Self::new(vec![Part::whole(0..count)])
    }

    fn new(parts: Vec<Part>) -> Self {
        let mut offsets = vec![0];
        for (nth, part) in parts.iter().enumerate() {
            offsets.push(offsets[nth] + part.len());
        }
        Self { parts, offsets }
    }

    pub(crate) fn parts(&self) -> &[Part] {
        &self.parts
    }

    pub(crate) fn len(&self) -> u64 {
        self.offsets[self.parts.len()]
    }

    /// Returns the seed at an index below [`len`](Self::len).
    pub(crate) fn seed(&self, index: u64) -> u64 {
        let nth = self.offsets.partition_point(|offset| *offset <= index) - 1;
        self.parts[nth].seed(index - self.offsets[nth])
    }

    /// Returns the seeds for which `seed % of == nth`.
    pub(crate) fn shard(&self, nth: u64, of: u64) -> Self {
        let parts = self.parts.iter().map(|part| Part { of, nth, ..*part });
        Self::new(parts.collect())
    }

    /// Returns the seeds that are not among `done`.
    pub(crate) fn without(&self, done: &Seeds) -> Self {
        let mut done = done.iter().peekable();
        let mut parts = Vec::new();
        for mut rest in self.parts.iter().copied() {
            while let Some(seed) = done.next_if(|seed| *seed < rest.end) {
                if rest.contains(seed) {
                    let before = Part { end: seed, ..rest };
                    parts.extend(Some(before).filter(|part| part.len() > 0));
                    rest.first = seed + 1;
                }
            }
            parts.push(rest);
        }
        Self::new(parts)
    }
}

fn range(item: &str) -> Option<Range<u64>> {
    let number = |text: &str| text.trim().parse::<u64>().ok();
    let range = match item.split_once("..") {
        Some((from, to)) => number(from)?..number(to)?,
        None => number(item)?..number(item)?.checked_add(1)?,
    };
    (!range.is_empty()).then_some(range)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn seeds(list: &SeedList) -> Vec<u64> {
        (0..list.len()).map(|index| list.seed(index)).collect()
    }

    #[test]
    fn a_list_has_each_seed_once_and_in_order() {
        let list = SeedList::parse("20, 3..6,5,1, 4..8,").expect("it is a list");
        assert_eq!(seeds(&list), [1, 3, 4, 5, 6, 7, 20]);
        assert_eq!(seeds(&list.shard(0, 2)), [4, 6, 20]);
        let mut done = Seeds::default();
        [0, 1, 4, 5, 9].into_iter().for_each(|seed| done.push(seed));
        assert_eq!(seeds(&list.without(&done)), [3, 6, 7, 20]);
        assert_eq!(seeds(&list.shard(1, 2).without(&done)), [3, 7]);
        assert_eq!(SeedList::parse("3").map(|it| seeds(&it)), Ok(vec![0, 1, 2]));
        for text in ["", ",", "0", "3..3", "1,x", "-1,", "1..2..3"] {
            assert!(SeedList::parse(text).is_err(), "{text}");
        }
    }
}
