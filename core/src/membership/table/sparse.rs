//! A map from the 64 positions of a page to values, in memory that grows with the values.

use alloc::vec::Vec;
use core::{iter, mem};

/// The values are stored in the order of their positions, which must be below 64.
#[derive(Debug, Clone)]
pub(super) struct Sparse<T> {
    /// One bit for each position that has a value.
    present: u64,
    values: Vec<T>,
}

impl<T> Default for Sparse<T> {
    fn default() -> Self {
        Self {
            present: 0,
            values: Vec::new(),
        }
    }
}

impl<T> Sparse<T> {
    pub(super) const fn is_empty(&self) -> bool {
        self.present == 0
    }

    #[inline]
    pub(super) fn get(&self, at: usize) -> Option<&T> {
        match self.present >> at {
            1 => self.values.last(),
            _ => self.contains(at).then(|| &self.values[self.rank(at)]),
        }
    }

    pub(super) fn insert(&mut self, at: usize, value: T) {
        // Writes mostly come in ascending order.
        if self.present >> at == 0 {
            self.values.push(value);
        } else {
            let rank = self.rank(at);
            match self.contains(at) {
                true => self.values[rank] = value,
                false => self.values.insert(rank, value),
            }
        }
        self.present |= 1 << at;
    }

    pub(super) fn clear(&mut self) {
        self.present = 0;
        self.values.clear();
    }

    /// Returns the values with their positions, in ascending order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (usize, &T)> {
        positions(self.present).zip(&self.values)
    }

    /// Removes and returns the values with their positions.
    pub(super) fn drain(&mut self) -> impl Iterator<Item = (usize, T)> {
        positions(mem::take(&mut self.present)).zip(self.values.drain(..))
    }

    #[inline]
    const fn contains(&self, at: usize) -> bool {
        self.present >> at & 1 == 1
    }

    /// Returns the number of values before a position.
    const fn rank(&self, at: usize) -> usize {
        (self.present & !(u64::MAX << at)).count_ones() as usize
    }
}

/// Returns the positions of the bits that are set.
fn positions(mut bits: u64) -> impl Iterator<Item = usize> {
    iter::from_fn(move || {
        let at = bits.trailing_zeros() as usize;
        bits &= bits.checked_sub(1)?;
        Some(at)
    })
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeMap;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn it_behaves_like_a_map(ops in prop::collection::vec((0..64_usize, any::<u8>()), 0..300)) {
            let mut sparse = Sparse::default();
            let mut model = BTreeMap::new();
            for (at, value) in ops {
                prop_assert_eq!(sparse.get(at), model.get(&at));
                sparse.insert(at, value);
                model.insert(at, value);
            }
            prop_assert!(sparse.iter().eq(model.iter().map(|(at, value)| (*at, value))));
            prop_assert!(sparse.drain().eq(model));
            prop_assert!(sparse.is_empty());
        }
    }
}
