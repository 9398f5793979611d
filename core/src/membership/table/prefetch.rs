//! Prefetching for a batch of updates.
//!
//! In a simulation, thousands of other nodes have run since a table was last used, so none of its own memory is in
//! the cache. Updates wait for their cache misses one after another, whereas those of a sequential read overlap.

use core::hint;

const CACHE_LINE: usize = 64;

/// Reading this many bytes in a row takes about as long as one cache miss.
const BYTES_PER_MISS: usize = 640;

/// Reads one `word` of each cache line of a list, if that is faster than a miss for each of the updates.
#[inline]
pub(super) fn read_ahead<T>(list: &[T], updates: usize, word: impl Fn(&T) -> usize) {
    if size_of_val(list) / BYTES_PER_MISS < updates {
        let lines = list.iter().step_by(CACHE_LINE / size_of::<T>());
        hint::black_box(lines.fold(0, |sum, it| sum ^ word(it)));
    }
}
