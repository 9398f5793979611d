//! The keys that belong to the cluster: a map of last-writer-wins registers.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::hybrid_clock::Stamp;
use super::{MAX_KEY, StateValue};
use crate::clock::{LamportTime, MAX_LEAP};
use crate::member::Name;
use crate::repair::reconcile::Entry;
use crate::wire::native::{self, Items, append_item};

/// Tombstones do not expire, so no absence is too long. Only their number is limited.
const MAX_TOMBSTONES: usize = 10_000;

/// The start of the saved form. A checksum and a list of changes follow.
const FILE_HEADER: &[u8] = b"serf cluster keys 1\n";

/// The latest write to a key, as it is sent and saved.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct ClusterChange<'a> {
    pub(crate) key: &'a str,
    pub(crate) stamp: Stamp,
    /// The writer and the text; `None` if the key was deleted.
    #[serde(borrow)]
    pub(crate) value: Option<(&'a str, &'a str)>,
    /// The highest version of any write to the key. Members' own values up to it are superseded.
    pub(crate) version: LamportTime,
}

impl ClusterChange<'_> {
    pub(crate) fn size(&self) -> usize {
        self.value.map_or(0, |(writer, text)| {
            writer.len() + super::size(self.key, Some(text))
        })
    }
}

/// A value with the name of the member that wrote it.
pub type ClusterValue<'a> = (&'a Name, &'a StateValue);

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
struct Register {
    stamp: Stamp,
    /// `None` in a tombstone.
    writer: Option<Name>,
    value: StateValue,
    /// The hash of the encoded change.
    hash: u64,
}

impl Register {
    fn get(&self) -> Option<ClusterValue<'_>> {
        Some((self.writer.as_ref()?, &self.value))
    }

    fn change<'a>(&'a self, key: &'a str) -> ClusterChange<'a> {
        ClusterChange {
            key,
            stamp: self.stamp,
            value: self
                .get()
                .map(|(writer, value)| (writer.as_str(), value.text())),
            version: self.value.version,
        }
    }
}

/// An immutable snapshot of the cluster's keys; see [`Node::cluster_state`](crate::Node::cluster_state).
///
/// The last writer wins, and concurrent writes all succeed. A key cannot serve as a lock.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClusterState {
    registers: BTreeMap<Arc<str>, Register>,
    /// The deleted keys, by the time of their deletion.
    tombstones: BTreeSet<(u64, Arc<str>)>,
    size: usize,
    checksum: u64,
}

impl ClusterState {
    /// The [size](Self::size) above which a node refuses writes that add to it.
    pub const SIZE_LIMIT: usize = 2 << 20;

    /// Returns the value of a key.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&str> {
        self.value(key).map(|(_, value)| value.text())
    }

    /// Returns the writer and the value of a key.
    #[must_use]
    pub fn value(&self, key: &str) -> Option<ClusterValue<'_>> {
        self.registers.get(key)?.get()
    }

    /// Returns all keys with their writers and values, sorted by key.
    pub fn iter(&self) -> impl Iterator<Item = (&str, ClusterValue<'_>)> {
        self.registers
            .iter()
            .filter_map(|(key, it)| Some((&**key, it.get()?)))
    }

    /// Returns true if the key was set or deleted for the cluster since a member's own `value`.
    #[must_use]
    pub fn supersedes(&self, key: &str, value: &StateValue) -> bool {
        self.registers
            .get(key)
            .is_some_and(|it| it.value.version >= value.version)
    }

    /// Returns the size in bytes: keys, values, the writers' names, and 32 for each key.
    #[must_use]
    pub const fn size(&self) -> usize {
        self.size
    }

    /// Encodes the keys and deletions in a stable format, to be saved for a restart.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let mut list = Vec::new();
        for (_, change) in self.changes() {
            let _ = append_item(&mut list, usize::MAX, &change);
        }
        [FILE_HEADER, &xxh3_64(&list).to_le_bytes(), &list].concat()
    }

    /// Decodes the result of [`to_bytes`](Self::to_bytes). Returns `None` if it is damaged.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (checksum, list) = bytes.strip_prefix(FILE_HEADER)?.split_first_chunk()?;
        let mut state = Self::default();
        for change in Items::new(list) {
            state.merge(&change.ok()?);
        }
        (xxh3_64(list) == u64::from_le_bytes(*checksum)).then_some(state)
    }

    pub(crate) const fn checksum(&self) -> u64 {
        self.checksum
    }

    pub(crate) fn latest<'a>(&'a self, key: &'a str) -> Option<ClusterChange<'a>> {
        Some(self.registers.get(key)?.change(key))
    }

    /// Returns the latest write to each key, with its entry for repair.
    pub(crate) fn changes(&self) -> impl Iterator<Item = (Entry, ClusterChange<'_>)> {
        self.registers.iter().map(|(key, it)| {
            let entry = Entry {
                key: xxh3_64(key.as_bytes()),
                version: (it.hash, 1),
            };
            (entry, it.change(key))
        })
    }

    /// Merges a write, unless it is invalid. The result does not depend on the order of the writes.
    pub(crate) fn merge(&mut self, change: &ClusterChange<'_>) {
        let Some(register) = self.merged(change) else {
            return;
        };
        self.remove(change.key);
        let key = Arc::<str>::from(change.key);
        self.size += register.change(&key).size();
        self.checksum ^= register.hash;
        if register.writer.is_none() {
            self.tombstones
                .insert((register.stamp.micros, Arc::clone(&key)));
        }
        self.registers.insert(key, register);
        if self.tombstones.len() > MAX_TOMBSTONES
            && let Some((_, oldest)) = self.tombstones.pop_first()
        {
            self.remove(&oldest);
        }
    }

    fn merged(&self, change: &ClusterChange<'_>) -> Option<Register> {
        let known = self.latest(change.key);
        // An epoch near the end of the numbers would leave no room for later writes.
        let epoch_limit = known
            .map_or(0, |it| it.stamp.epoch)
            .saturating_add(MAX_LEAP);
        if !(1..=MAX_KEY).contains(&change.key.len()) || change.stamp.epoch > epoch_limit {
            return None;
        }
        let known = known.unwrap_or(*change);
        let mut winner = core::cmp::max_by_key(known, *change, |it| (it.stamp, it.value));
        winner.version = known.version.max(change.version);
        let (writer, text) = winner.value.unzip();
        Some(Register {
            stamp: winner.stamp,
            writer: writer.map(Name::new).transpose().ok()?,
            value: StateValue::new(text, winner.version, None),
            hash: xxh3_64(&native::encode(&winner)),
        })
    }

    fn remove(&mut self, key: &str) {
        if let Some((key, register)) = self.registers.remove_entry(key) {
            self.size -= register.change(&key).size();
            self.checksum ^= register.hash;
            self.tombstones.remove(&(register.stamp.micros, key));
        }
    }
}
