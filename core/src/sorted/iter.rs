//! The iterators of a [`SortedMap`](super::SortedMap).
//!
//! They are written out, because adapters such as `flatten` would be compiled again for each map.

use alloc::vec::Vec;
use core::slice;

use super::runs::Position;

/// Iterates over entries in the order of their keys.
pub struct Iter<'a, K, V> {
    front: &'a [(K, V)],
    middle: &'a [Vec<(K, V)>],
    back: &'a [(K, V)],
}

impl<'a, K, V> Iter<'a, K, V> {
    pub(super) const fn new(runs: &'a [Vec<(K, V)>]) -> Self {
        Self {
            front: &[],
            middle: runs,
            back: &[],
        }
    }

    /// Iterates from `start` up to, but excluding, `end`.
    pub(super) fn between(runs: &'a [Vec<(K, V)>], start: Position, end: Position) -> Self {
        let mut iter = Self::new(&[]);
        if start < end {
            iter.back = runs[end.run].split_at(end.index).0;
            if start.run == end.run {
                iter.back = iter.back.split_at(start.index).1;
            } else {
                iter.front = runs[start.run].split_at(start.index).1;
                iter.middle = &runs[start.run + 1..end.run];
            }
        }
        iter
    }
}

impl<'a, K, V> Iterator for Iter<'a, K, V> {
    type Item = (&'a K, &'a V);

    fn next(&mut self) -> Option<Self::Item> {
        loop {
            match (self.front, self.middle, self.back) {
                ([(key, value), rest @ ..], _, _) => {
                    self.front = rest;
                    return Some((key, value));
                }
                ([], [run, rest @ ..], _) => (self.front, self.middle) = (run, rest),
                ([], [], []) => return None,
                ([], [], back) => (self.front, self.back) = (back, &[]),
            }
        }
    }
}

impl<K, V> DoubleEndedIterator for Iter<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        loop {
            match (self.front, self.middle, self.back) {
                (_, _, [rest @ .., (key, value)]) => {
                    self.back = rest;
                    return Some((key, value));
                }
                (_, [rest @ .., run], []) => (self.middle, self.back) = (rest, run),
                ([], [], []) => return None,
                (front, [], []) => (self.front, self.back) = (&[], front),
            }
        }
    }
}

// Deriving would require `Clone` of the keys and values.
impl<K, V> Clone for Iter<'_, K, V> {
    fn clone(&self) -> Self {
        Self { ..*self }
    }
}

/// Iterates over keys in order.
pub struct Keys<'a, K, V>(pub(super) Iter<'a, K, V>);

impl<'a, K, V> Iterator for Keys<'a, K, V> {
    type Item = &'a K;

    fn next(&mut self) -> Option<&'a K> {
        Some(self.0.next()?.0)
    }
}

impl<K, V> DoubleEndedIterator for Keys<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        Some(self.0.next_back()?.0)
    }
}

impl<K, V> Clone for Keys<'_, K, V> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

/// Iterates over values in the order of their keys.
pub struct Values<'a, K, V>(pub(super) Iter<'a, K, V>);

impl<'a, K, V> Iterator for Values<'a, K, V> {
    type Item = &'a V;

    fn next(&mut self) -> Option<&'a V> {
        Some(self.0.next()?.1)
    }
}

impl<K, V> DoubleEndedIterator for Values<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        Some(self.0.next_back()?.1)
    }
}

impl<K, V> Clone for Values<'_, K, V> {
    fn clone(&self) -> Self {
        Self(self.0.clone())
    }
}

/// Iterates over entries in the order of their keys, and lets their values be changed.
pub struct IterMut<'a, K, V> {
    front: slice::IterMut<'a, (K, V)>,
    middle: slice::IterMut<'a, Vec<(K, V)>>,
    back: slice::IterMut<'a, (K, V)>,
}

impl<'a, K, V> IterMut<'a, K, V> {
    pub(super) fn new(runs: &'a mut [Vec<(K, V)>]) -> Self {
        Self {
            front: [].iter_mut(),
            middle: runs.iter_mut(),
            back: [].iter_mut(),
        }
    }

    /// Iterates from `start` up to, but excluding, `end`.
    pub(super) fn between(runs: &'a mut [Vec<(K, V)>], start: Position, end: Position) -> Self {
        let mut iter = Self::new(&mut []);
        if start < end {
            match &mut runs[start.run..=end.run] {
                [] => {}
                [only] => iter.front = only[start.index..end.index].iter_mut(),
                [first, middle @ .., last] => {
                    iter.front = first[start.index..].iter_mut();
                    iter.middle = middle.iter_mut();
                    iter.back = last[..end.index].iter_mut();
                }
            }
        }
        iter
    }
}

impl<'a, K, V> Iterator for IterMut<'a, K, V> {
    type Item = (&'a K, &'a mut V);

    fn next(&mut self) -> Option<Self::Item> {
        let (key, value) = loop {
            if let Some(entry) = self.front.next() {
                break entry;
            }
            match self.middle.next() {
                Some(run) => self.front = run.iter_mut(),
                None => break self.back.next()?,
            }
        };
        Some((key, value))
    }
}

impl<K, V> DoubleEndedIterator for IterMut<'_, K, V> {
    fn next_back(&mut self) -> Option<Self::Item> {
        let (key, value) = loop {
            if let Some(entry) = self.back.next_back() {
                break entry;
            }
            match self.middle.next_back() {
                Some(run) => self.back = run.iter_mut(),
                None => break self.front.next_back()?,
            }
        };
        Some((key, value))
    }
}
