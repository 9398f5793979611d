//! A small number for each pair of nodes, most of which are zero.

use std::collections::BTreeMap;

use serf_core::Name;

/// The number of members by which a row grows.
const STEP: usize = 256;

/// A number for each pair of observer and member. A row takes memory only once it is written.
#[derive(Debug, Clone, Default)]
pub(super) struct Rows {
    /// By observer: the low bytes, and the high bytes, which few rows need.
    rows: Vec<[Vec<u8>; 2]>,
    /// Each node's name at its last start.
    names: BTreeMap<usize, Name>,
}

impl Rows {
    pub(super) fn get(&self, observer: usize, member: usize) -> u16 {
        let byte = |half: usize| self.rows.get(observer)?[half].get(member).copied();
        u16::from_le_bytes([0, 1].map(|half| byte(half).unwrap_or(0)))
    }

    /// Returns `true` if nothing has been stored for this observer.
    pub(super) fn is_clear(&self, observer: usize) -> bool {
        self.rows
            .get(observer)
            .is_none_or(|row| row.iter().all(Vec::is_empty))
    }

    pub(super) fn set(&mut self, observer: usize, member: usize, value: u16) {
        if self.rows.len() <= observer {
            self.rows.resize(observer + 1, Default::default());
        }
        for (row, byte) in self.rows[observer].iter_mut().zip(value.to_le_bytes()) {
            if row.len() <= member && byte != 0 {
                let len = (member + 1).next_multiple_of(STEP);
                row.reserve_exact(len - row.len());
                row.resize(len, 0);
            }
            if let Some(cell) = row.get_mut(member) {
                *cell = byte;
            }
        }
    }

    /// Clears the row of a node that starts and, if it has a new name, its column.
    pub(super) fn start(&mut self, node: usize, name: &Name) {
        if let Some(row) = self.rows.get_mut(node) {
            *row = Default::default();
        }
        let before = self.names.insert(node, name.clone());
        if before.is_some_and(|before| before != *name) {
            (0..self.rows.len()).for_each(|observer| self.set(observer, node, 0));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn large_numbers_and_small_ones_are_all_kept_until_their_node_starts_anew() {
        let name = |text| Name::new(text).expect("short enough");
        let mut rows = Rows::default();
        let numbers = [
            (0, 255),
            (700, 3),
            (1, 256),
            (900, u16::MAX),
            (2, 7),
            (1, 9),
        ];
        for (member, value) in numbers {
            rows.set(5, member, value);
        }
        let known = [0, 1, 2, 3, 700, 900, 5000].map(|member| rows.get(5, member));
        assert_eq!(known, [255, 9, 7, 0, 3, u16::MAX, 0]);
        rows.start(2, &name("one"));
        assert_eq!(rows.get(5, 2), 7);
        rows.start(2, &name("another"));
        assert_eq!((rows.get(5, 2), rows.get(5, 0)), (0, 255));
        rows.start(5, &name("five"));
        assert!(rows.is_clear(5) && rows.is_clear(99));
    }
}
