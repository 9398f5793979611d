//! Access to one entry of a [`SortedMap`](super::SortedMap), without a second search.

use super::runs::{Position, Runs};

/// The place of a key, which may be vacant.
pub struct Entry<'a, K, V> {
    pub(super) entries: &'a mut Runs<(K, V)>,
    pub(super) key: K,
    /// The key's position, or else where it belongs.
    pub(super) found: Result<Position, Position>,
}

impl<'a, K, V> Entry<'a, K, V> {
    /// Changes the value, if there is one.
    #[must_use]
    pub fn and_modify(self, change: impl FnOnce(&mut V)) -> Self {
        if let Ok(at) = self.found {
            change(&mut self.entries.get_mut(at).1);
        }
        self
    }

    /// Returns the value, after inserting the result of `new` if there is none.
    pub fn or_insert_with(self, new: impl FnOnce() -> V) -> &'a mut V {
        let at = match self.found {
            Ok(at) => at,
            Err(at) => self.entries.insert(at, (self.key, new())),
        };
        &mut self.entries.get_mut(at).1
    }

    /// Returns the value, after inserting `value` if there is none.
    pub fn or_insert(self, value: V) -> &'a mut V {
        self.or_insert_with(|| value)
    }

    /// Returns the value, after inserting the default if there is none.
    pub fn or_default(self) -> &'a mut V
    where
        V: Default,
    {
        self.or_insert_with(V::default)
    }
}

/// The entry with the smallest key.
pub struct FirstEntry<'a, K, V>(pub(super) &'a mut Runs<(K, V)>);

impl<K, V> FirstEntry<'_, K, V> {
    /// Returns the key.
    pub fn key(&self) -> &K {
        &self.0.get(Position::FIRST).0
    }

    /// Returns the value.
    pub fn get(&self) -> &V {
        &self.0.get(Position::FIRST).1
    }

    /// Removes the entry, and returns its value.
    pub fn remove(self) -> V {
        self.remove_entry().1
    }

    /// Removes and returns the entry.
    pub fn remove_entry(self) -> (K, V) {
        self.0.remove(Position::FIRST)
    }
}
