//! Sets of changes that commit together.

use std::collections::BTreeMap;

/// The contents of one table of a [`Store`](super::Store).
pub type Entries = BTreeMap<Vec<u8>, Vec<u8>>;

/// Changes to a [`Store`](super::Store) that commit together. The last change to a key wins.
#[derive(Debug, Clone, Default)]
pub struct Transaction {
    /// `None` deletes the key.
    pub(super) changes: BTreeMap<(&'static str, Vec<u8>), Option<Vec<u8>>>,
    /// The event clock of the cursors in this transaction, or zero.
    pub(crate) event_clock: u64,
}

impl Transaction {
    /// Creates an empty transaction.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns `true` if the transaction changes nothing.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.changes.is_empty()
    }

    /// Sets a key. Keys and values must be shorter than 4 GiB.
    pub fn put(&mut self, table: &'static str, key: impl Into<Vec<u8>>, value: impl Into<Vec<u8>>) {
        self.changes.insert((table, key.into()), Some(value.into()));
    }

    /// Deletes a key, if it exists.
    pub fn delete(&mut self, table: &'static str, key: impl Into<Vec<u8>>) {
        self.changes.insert((table, key.into()), None);
    }

    /// Adds the changes that turn a table's `saved` contents into `new`, and sets `saved` to `new`.
    pub fn update(&mut self, table: &'static str, saved: &mut Entries, new: Entries) {
        for key in saved.keys().filter(|key| !new.contains_key(*key)) {
            self.delete(table, key.as_slice());
        }
        for (key, value) in &new {
            if saved.get(key) != Some(value) {
                self.put(table, key.as_slice(), value.as_slice());
            }
        }
        *saved = new;
    }

    pub(super) fn extend(&mut self, later: Self) {
        self.changes.extend(later.changes);
        self.event_clock = self.event_clock.max(later.event_clock);
    }
}
