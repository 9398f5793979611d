//! A stable sort that is compiled once.

use alloc::vec::Vec;
use core::cmp::Ordering;

/// Stable sorts for short slices, and for those that are rarely sorted.
///
/// The standard library compiles its whole algorithm for each type and comparison. These methods give the
/// same order with one shared instance of it, at the price of an allocation and of indirect calls.
pub trait SharedSort<T> {
    /// Sorts like `slice::sort_by`.
    fn shared_sort_by(&mut self, compare: impl Fn(&T, &T) -> Ordering);

    /// Sorts like `slice::sort_by_key`.
    fn shared_sort_by_key<K: Ord>(&mut self, key: impl Fn(&T) -> K) {
        self.shared_sort_by(|one, other| key(one).cmp(&key(other)));
    }

    /// Sorts like `slice::sort`.
    fn shared_sort(&mut self)
    where
        T: Ord,
    {
        self.shared_sort_by(T::cmp);
    }
}

impl<T> SharedSort<T> for [T] {
    fn shared_sort_by(&mut self, compare: impl Fn(&T, &T) -> Ordering) {
        let swaps = swaps(self.len(), &|one, other| compare(&self[one], &self[other]));
        for (one, other) in swaps {
            self.swap(one, other);
        }
    }
}

/// Returns the swaps that sort `len` items, which `compare` takes by their original indices.
fn swaps(len: usize, compare: &dyn Fn(usize, usize) -> Ordering) -> Vec<(usize, usize)> {
    let mut swaps = Vec::new();
    if len < 2 {
        return swaps;
    }
    // For each place, the index of the item that belongs there.
    let mut sources: Vec<usize> = (0..len).collect();
    sources.sort_by(|&one, &other| compare(one, other));

    // Follows each cycle of that permutation, and marks the places that are done.
    for start in 0..len {
        let mut place = start;
        while sources[place] != start {
            let source = sources[place];
            swaps.push((place, source));
            sources[place] = place;
            place = source;
        }
        sources[place] = place;
    }
    swaps
}
