//! The ordered map.

use core::borrow::Borrow;
use core::cmp::Ordering;
use core::mem;
use core::ops::{Bound, RangeBounds};

use super::entry::{Entry, FirstEntry};
use super::iter::{Iter, IterMut, Keys, Values};
use super::runs::{Position, Runs};

/// A map that is ordered by its keys. Its methods behave like those of `BTreeMap`.
#[derive(Clone)]
pub struct SortedMap<K, V>(pub(super) Runs<(K, V)>);

impl<K, V> SortedMap<K, V> {
    /// Creates an empty map, without allocating.
    #[must_use]
    pub const fn new() -> Self {
        Self(Runs::new())
    }

    /// Returns the number of entries.
    #[must_use]
    pub fn len(&self) -> usize {
        self.0.len()
    }

    /// Returns `true` if there is no entry.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.len() == 0
    }

    /// Removes all entries, and frees their memory.
    pub fn clear(&mut self) {
        *self = Self::new();
    }

    /// Returns the entries in order.
    #[must_use]
    pub fn iter(&self) -> Iter<'_, K, V> {
        Iter::new(self.0.runs())
    }

    /// Returns the entries in order, with mutable values.
    pub fn iter_mut(&mut self) -> IterMut<'_, K, V> {
        IterMut::new(self.0.runs_mut())
    }

    /// Returns the keys in order.
    #[must_use]
    pub fn keys(&self) -> Keys<'_, K, V> {
        Keys(self.iter())
    }

    /// Returns the values in the order of their keys.
    #[must_use]
    pub fn values(&self) -> Values<'_, K, V> {
        Values(self.iter())
    }

    /// Returns the mutable values in the order of their keys.
    pub fn values_mut(&mut self) -> impl DoubleEndedIterator<Item = &mut V> {
        self.iter_mut().map(|(_, value)| value)
    }

    /// Returns a map with the same keys and converted values. Unlike collecting one, it searches for no key.
    pub(crate) fn map_values<W>(&self, convert: impl Fn(&V) -> W) -> SortedMap<K, W>
    where
        K: Clone,
    {
        SortedMap(self.0.map(|(key, value)| (key.clone(), convert(value))))
    }

    /// Consumes the map, and returns the keys in order.
    pub fn into_keys(self) -> impl Iterator<Item = K> {
        self.into_iter().map(|(key, _)| key)
    }

    /// Consumes the map, and returns the values in the order of their keys.
    pub fn into_values(self) -> impl Iterator<Item = V> {
        self.into_iter().map(|(_, value)| value)
    }

    /// Returns the entry with the smallest key.
    #[must_use]
    pub fn first_key_value(&self) -> Option<(&K, &V)> {
        match self.0.runs()[0].as_slice() {
            [(key, value), ..] => Some((key, value)),
            [] => None,
        }
    }

    /// Returns the entry with the largest key.
    #[must_use]
    pub fn last_key_value(&self) -> Option<(&K, &V)> {
        self.iter().next_back()
    }

    /// Returns the entry with the smallest key, which can then be removed.
    pub fn first_entry(&mut self) -> Option<FirstEntry<'_, K, V>> {
        if self.is_empty() {
            return None;
        }
        Some(FirstEntry(&mut self.0))
    }

    /// Removes and returns the entry with the smallest key.
    pub fn pop_first(&mut self) -> Option<(K, V)> {
        if self.is_empty() {
            return None;
        }
        Some(self.0.remove(Position::FIRST))
    }

    /// Visits the entries in order, and removes those for which `keep` returns `false`.
    pub fn retain(&mut self, mut keep: impl FnMut(&K, &mut V) -> bool) {
        self.0.retain(|(key, value)| keep(key, value));
    }
}

impl<K: Ord, V> SortedMap<K, V> {
    /// Returns `true` if the key has a value.
    pub fn contains_key<Q: Ord + ?Sized>(&self, key: &Q) -> bool
    where
        K: Borrow<Q>,
    {
        self.search(key).is_ok()
    }

    /// Returns the value of a key.
    pub fn get<Q: Ord + ?Sized>(&self, key: &Q) -> Option<&V>
    where
        K: Borrow<Q>,
    {
        let at = self.search(key).ok()?;
        Some(&self.0.get(at).1)
    }

    /// Returns the mutable value of a key.
    pub fn get_mut<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<&mut V>
    where
        K: Borrow<Q>,
    {
        let at = self.search(key).ok()?;
        Some(&mut self.0.get_mut(at).1)
    }

    /// Sets the value of a key, and returns the previous one.
    pub fn insert(&mut self, key: K, value: V) -> Option<V> {
        match self.search(&key) {
            Ok(at) => Some(mem::replace(&mut self.0.get_mut(at).1, value)),
            Err(at) => {
                self.0.insert(at, (key, value));
                None
            }
        }
    }

    /// Returns the place of a key, to insert a value if it has none.
    pub fn entry(&mut self, key: K) -> Entry<'_, K, V> {
        Entry {
            found: self.search(&key),
            entries: &mut self.0,
            key,
        }
    }

    /// Removes a key, and returns its value.
    pub fn remove<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<V>
    where
        K: Borrow<Q>,
    {
        let at = self.search(key).ok()?;
        Some(self.0.remove(at).1)
    }

    /// Removes a key, and returns its entry.
    pub fn remove_entry<Q: Ord + ?Sized>(&mut self, key: &Q) -> Option<(K, V)>
    where
        K: Borrow<Q>,
    {
        let at = self.search(key).ok()?;
        Some(self.0.remove(at))
    }

    /// Returns the entries with keys in a range, in order. A range that ends before its start is empty.
    pub fn range(&self, keys: impl RangeBounds<K>) -> Iter<'_, K, V> {
        let (start, end) = self.span(keys.start_bound(), keys.end_bound());
        Iter::between(self.0.runs(), start, end)
    }

    /// Returns the entries with keys in a range, in order and with mutable values.
    pub fn range_mut(&mut self, keys: impl RangeBounds<K>) -> IterMut<'_, K, V> {
        let (start, end) = self.span(keys.start_bound(), keys.end_bound());
        IterMut::between(self.0.runs_mut(), start, end)
    }

    /// Returns the positions before and after the keys between two bounds.
    fn span(&self, start: Bound<&K>, end: Bound<&K>) -> (Position, Position) {
        let start = match start {
            Bound::Included(key) => self.before(key),
            Bound::Excluded(key) => self.after(key),
            Bound::Unbounded => Position::FIRST,
        };
        let end = match end {
            Bound::Included(key) => self.after(key),
            Bound::Excluded(key) => self.before(key),
            Bound::Unbounded => self.0.end(),
        };
        (start, end)
    }

    /// Returns the position after all smaller keys.
    fn before(&self, key: &K) -> Position {
        let (Ok(at) | Err(at)) = self.search(key);
        at
    }

    /// Returns the position before all larger keys.
    fn after(&self, key: &K) -> Position {
        match self.search(key) {
            Ok(at) => Position {
                index: at.index + 1,
                ..at
            },
            Err(at) => at,
        }
    }

    /// Returns the position of a key, or else the position at which it belongs.
    fn search<Q: Ord + ?Sized>(&self, key: &Q) -> Result<Position, Position>
    where
        K: Borrow<Q>,
    {
        let runs = self.0.runs();
        // Many keys are times or serial numbers, so the end is the most likely place.
        let end = self.0.end();
        let Some((last, _)) = runs[end.run].as_slice().last() else {
            return Err(end);
        };
        match last.borrow().cmp(key) {
            Ordering::Less => return Err(end),
            Ordering::Equal => {
                let index = end.index - 1;
                return Ok(Position { index, ..end });
            }
            Ordering::Greater => {}
        }
        // Finds the last run that does not begin after the key, or else the first.
        let (mut run, mut end) = (0, runs.len());
        while run + 1 < end {
            let middle = run.midpoint(end);
            if runs[middle].as_slice()[0].0.borrow().cmp(key).is_le() {
                run = middle;
            } else {
                end = middle;
            }
        }
        match runs[run].binary_search_by(|(other, _)| other.borrow().cmp(key)) {
            Ok(index) => Ok(Position { run, index }),
            Err(index) => Err(Position { run, index }),
        }
    }
}
