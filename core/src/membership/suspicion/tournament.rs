//! The least of a row of values that change: a tournament tree.

use alloc::vec;
use alloc::vec::Vec;

/// Values by their places, from zero on.
#[derive(Debug, Clone, Default)]
pub(super) struct Tournament<T> {
    /// The second half has the values. Before that, from 1 on, each is the lesser of the two at twice its place.
    tree: Vec<Option<T>>,
}

impl<T: Copy + Ord> Tournament<T> {
    pub(super) fn least(&self) -> Option<T> {
        *self.tree.get(1)?
    }

    pub(super) fn get(&self, place: usize) -> Option<T> {
        *self.tree.get(self.tree.len() / 2 + place)?
    }

    /// Puts a value at a place, unless a lesser one is there.
    pub(super) fn lower(&mut self, place: usize, value: T) {
        if self.get(place).is_none_or(|there| value < there) {
            self.set(place, Some(value));
        }
    }

    pub(super) fn set(&mut self, place: usize, mut value: Option<T>) {
        if place >= self.tree.len() / 2 {
            self.grow((place + 1).next_power_of_two());
        }
        let mut at = self.tree.len() / 2 + place;
        while at > 0 && self.tree[at] != value {
            self.tree[at] = value;
            value = value.into_iter().chain(self.tree[at ^ 1]).min();
            at /= 2;
        }
    }

    fn grow(&mut self, places: usize) {
        let before = core::mem::replace(&mut self.tree, vec![None; 2 * places]);
        for (place, value) in before[before.len() / 2..].iter().enumerate() {
            self.set(place, *value);
        }
    }
}
