//! A compact hash index that stores only numbers, because a cluster of n nodes holds n² entries.
//!
//! It uses open addressing with linear probing. Each cell holds a number and a few bits of its
//! hash, so most lookups take one memory access. The caller compares the keys.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::iter;

/// An indexed value of up to [`NUMBER_BITS`] bits.
pub(crate) type Number = u32;

/// Enough for the maximum number of members and the sentinel values.
const NUMBER_BITS: u32 = 25;
const NUMBER: u32 = (1 << NUMBER_BITS) - 1;
const EMPTY: u32 = u32::MAX;
/// A tombstone, which does not end a search.
const GONE: u32 = EMPTY - 1;

/// Maps hashes to numbers. Clones are copy-on-write.
#[derive(Debug, Clone, Default)]
pub(crate) struct Index {
    cells: Arc<[u32]>,
    len: usize,
    /// Cells that are not empty.
    used: usize,
}

impl Index {
    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    /// Returns the number with this hash that `is` accepts.
    #[inline]
    pub(crate) fn find(&self, hash: u64, is: impl Fn(Number) -> bool) -> Option<Number> {
        if self.len == 0 {
            return None;
        }
        let at = self.place(hash, is)?;
        Some(self.cells[at] & NUMBER)
    }

    /// Inserts a new number. `rehash` returns the hashes of existing ones.
    pub(crate) fn insert(&mut self, hash: u64, number: Number, rehash: impl Fn(Number) -> u64) {
        assert!(number < GONE & NUMBER, "the number is out of range");
        // An eighth of the cells stays empty, which bounds searches.
        if (self.used + 1) * 8 > self.cells.len() * 7 {
            // Growth is slow, because empty cells also cost n² bytes.
            self.resize(self.len + self.len / 2 + 8, rehash);
        }
        self.used += usize::from(put(Arc::make_mut(&mut self.cells), hash, number));
        self.len += 1;
    }

    /// Reserves capacity for `more` numbers.
    pub(crate) fn reserve(&mut self, more: usize, rehash: impl Fn(Number) -> u64) {
        let len = self.len + more;
        if len * 8 > self.cells.len() * 7 {
            self.resize(len + len / 4 + 1, rehash);
        }
    }

    /// Removes a number, if it is there.
    pub(crate) fn remove(&mut self, hash: u64, number: Number) {
        let Some(at) = self.place(hash, |other| other == number) else {
            return;
        };
        let last = self.cells[after(&self.cells, at)] == EMPTY;
        Arc::make_mut(&mut self.cells)[at] = if last { EMPTY } else { GONE };
        self.used -= usize::from(last);
        self.len -= 1;
    }

    /// Replaces an existing number.
    pub(crate) fn renumber(&mut self, hash: u64, from: Number, to: Number) {
        if let Some(at) = self.place(hash, |number| number == from) {
            Arc::make_mut(&mut self.cells)[at] = tag(hash) << NUMBER_BITS | to;
        }
    }

    #[inline]
    fn place(&self, hash: u64, is: impl Fn(Number) -> bool) -> Option<usize> {
        let mut at = home(&self.cells, hash);
        loop {
            let cell = *self.cells.get(at)?;
            if cell == EMPTY {
                return None;
            }
            if cell >> NUMBER_BITS == tag(hash) && cell != GONE && is(cell & NUMBER) {
                return Some(at);
            }
            at = after(&self.cells, at);
        }
    }

    /// Returns all numbers in ascending order.
    fn numbers(&self) -> impl Iterator<Item = Number> + use<> {
        let cells = self.cells.iter().filter(|&&cell| cell < GONE);
        let numbers = cells.map(|cell| (cell & NUMBER) as usize);
        let mut is_present = alloc::vec![false; numbers.clone().max().map_or(0, |it| it + 1)];
        numbers.for_each(|number| is_present[number] = true);
        (0..)
            .zip(is_present)
            .filter_map(|(number, is)| is.then_some(number))
    }

    fn resize(&mut self, cells: usize, rehash: impl Fn(Number) -> u64) {
        // Computing all hashes first, and in order, overlaps their cache misses.
        let mut all = Vec::with_capacity(self.len);
        self.numbers()
            .for_each(|number| all.push((rehash(number), number)));
        self.cells = iter::repeat_n(EMPTY, cells).collect();
        self.used = all.len();
        let cells = Arc::make_mut(&mut self.cells);
        for (hash, number) in all {
            put(cells, hash, number);
        }
    }
}

/// Stores a number in the first free cell. Returns `true` if that was not a tombstone.
fn put(cells: &mut [u32], hash: u64, number: Number) -> bool {
    let mut at = home(cells, hash);
    while cells[at] < GONE {
        at = after(cells, at);
    }
    core::mem::replace(&mut cells[at], tag(hash) << NUMBER_BITS | number) == EMPTY
}

/// Returns the home cell of a hash.
fn home(cells: &[u32], hash: u64) -> usize {
    let low = u64::from(hash as u32);
    ((low * cells.len() as u64) >> 32) as usize
}

fn after(cells: &[u32], at: usize) -> usize {
    let next = at + 1;
    if next == cells.len() { 0 } else { next }
}

/// Returns the stored bits of a hash, which are independent of its home cell.
const fn tag(hash: u64) -> u32 {
    (hash >> (u64::BITS - (u32::BITS - NUMBER_BITS))) as u32
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;
    use alloc::vec::Vec;

    use proptest::prelude::*;

    use super::*;

    /// Produces many collisions of home cells, and some of tags.
    fn hash(number: Number) -> u64 {
        u64::from(number % 7) << 62 | u64::from(number % 5) << 30
    }

    proptest! {
        #[test]
        fn what_was_added_and_not_removed_is_found(ops: Vec<(bool, u8)>) {
            let mut index = Index::default();
            let mut model = BTreeSet::new();
            for (add, number) in ops {
                let number = Number::from(number % 64);
                let key = hash(number);
                let found = index.find(key, |other| other == number);
                prop_assert_eq!(found, model.get(&number).copied());
                match (add, found) {
                    (true, None) => {
                        index.insert(key, number, hash);
                        model.insert(number);
                    }
                    (false, _) => {
                        index.remove(key, number);
                        model.remove(&number);
                    }
                    (true, Some(_)) => {}
                }
                prop_assert_eq!(index.len(), model.len());
                let lost = model.iter().find(|&&it| {
                    index.find(hash(it), |other| other == it) != Some(it)
                });
                prop_assert_eq!(lost, None);
            }
        }
    }

    #[test]
    fn an_entry_takes_six_bytes_at_the_most() {
        let spread = |number: Number| u64::from(number).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        let mut index = Index::default();
        for number in 0..20_000 {
            index.insert(spread(number), number, spread);
            let bytes = index.cells.len() * 4;
            assert!(number < 1_000 || bytes <= (index.len() + 5) * 6, "{bytes}");
        }
    }

    #[test]
    fn a_clone_shares_memory_until_one_side_changes() {
        let mut index = Index::default();
        index.insert(1, 1, |_| 1);
        let mut clone = index.clone();
        assert!(Arc::ptr_eq(&index.cells, &clone.cells));
        clone.insert(2, 2, u64::from);
        assert_eq!(index.find(2, |it| it == 2), None);
        assert_eq!(clone.find(2, |it| it == 2), Some(2));
    }
}
