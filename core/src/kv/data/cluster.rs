//! The keys that belong to the cluster: a map of last-writer-wins registers.

use alloc::collections::BTreeSet;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::ops::Bound;

use rpds::{ListSync, RedBlackTreeMapSync};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::{MAX_KEY, Stamp, StateValue};
use crate::clock::{LamportTime, MAX_LEAP};
use crate::member::Name;
use crate::reconcile::Entry;
use crate::wire::message::trailing;
use crate::wire::native::{self, Items, append_item};

/// The length at which the list of recent changes starts over. Comparing with an older snapshot
/// visits all keys.
const MAX_RECENT: usize = 4096;

/// How many of the latest deletions a node remembers. They do not expire, so a node may be offline for
/// any time, but one that has missed more deletions brings the older keys back.
pub(crate) const REMEMBERED_DELETIONS: usize = 10_000;

/// The start of the saved form. A checksum and a list of changes follow.
const FILE_HEADER: &[u8] = b"serf cluster keys 1\n";

/// The latest write to a key, as it is sent and saved.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct ClusterChange<'a> {
    pub(crate) key: &'a str,
    pub(crate) stamp: Stamp,
    /// The writer and the text; `None` if the key was deleted.
    #[serde(borrow)]
    pub(crate) value: Option<(&'a str, &'a str)>,
    /// The highest version of any write to the key. Members' own values up to it are superseded.
    pub(crate) version: LamportTime,
    /// The member that deleted the key. Older releases omit it, so it is not part of the hash.
    #[serde(borrow, deserialize_with = "trailing")]
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) deleter: Option<&'a str>,
}

impl ClusterChange<'_> {
    /// Returns the member that set or deleted the key, if it is known.
    pub(crate) fn author(&self) -> Option<&str> {
        self.value.map(|(writer, _)| writer).or(self.deleter)
    }

    pub(crate) fn size(&self) -> usize {
        self.value.map_or(0, |(writer, text)| {
            writer.len() + super::size(self.key, Some(text))
        })
    }
}

/// A value with the name of the member that wrote it.
pub type ClusterValue<'a> = (&'a Name, &'a StateValue);

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Register {
    stamp: Stamp,
    /// The last stamp that was not ahead of this node's clock when it arrived.
    plausible: Stamp,
    is_deleted: bool,
    /// `None` in a tombstone from an older release.
    writer: Option<Name>,
    value: StateValue,
    /// The hash of the encoded change.
    hash: u64,
}

impl Register {
    fn get(&self) -> Option<ClusterValue<'_>> {
        if self.is_deleted {
            return None;
        }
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
            deleter: self.writer.as_deref().filter(|_| self.is_deleted),
        }
    }
}

/// An immutable snapshot of the cluster's keys; see [`Node::cluster_state`](crate::Node::cluster_state).
///
/// The last writer wins, and concurrent writes all succeed. A key cannot serve as a lock.
///
/// Snapshots share their memory: cloning one takes constant time, and holding one does not slow writes.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct ClusterState {
    registers: RedBlackTreeMapSync<Arc<str>, Register>,
    /// The keys that changed last, newest first, each with the checksum before its change.
    #[serde(skip)]
    recent: ListSync<(u64, Arc<str>)>,
    size: usize,
    checksum: u64,
}

impl PartialEq for ClusterState {
    fn eq(&self, other: &Self) -> bool {
        self.changed_since(other).is_empty()
    }
}

impl Eq for ClusterState {}

impl ClusterState {
    /// The [size](Self::size) above which a node refuses writes that add to it.
    pub const SIZE_LIMIT: usize = 2 << 20;

    /// How many of the latest deletions a node remembers.
    #[cfg(feature = "internal")]
    pub const REMEMBERED_DELETIONS: usize = REMEMBERED_DELETIONS;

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
        self.with_prefix("")
    }

    /// Returns the keys that start with `prefix`, sorted, without visiting the others.
    pub fn with_prefix(&self, prefix: &str) -> impl Iterator<Item = (&str, ClusterValue<'_>)> {
        let from = (Bound::Included(prefix), Bound::Unbounded);
        let registers = self.registers.range::<str, _>(from);
        let registers = registers.take_while(move |(key, _)| key.starts_with(prefix));
        registers.filter_map(|(key, it)| Some((&**key, it.get()?)))
    }

    /// Returns the keys whose [entry](Self::entry) differs from that in `earlier`.
    ///
    /// If `earlier` is a recent snapshot of the same node, the cost is proportional to the changes.
    #[must_use]
    pub fn changed_since<'a>(&'a self, earlier: &'a Self) -> BTreeSet<&'a str> {
        let mut keys = BTreeSet::new();
        let mut recent = self.recent.iter();
        let mut checksum = self.checksum;
        while checksum != earlier.checksum {
            let Some((before, key)) = recent.next() else {
                let all = self.registers.keys().chain(earlier.registers.keys());
                keys = all.map(|key| &**key).collect();
                break;
            };
            keys.insert(&**key);
            checksum = *before;
        }
        keys.retain(|key| self.latest(key) != earlier.latest(key));
        keys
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

    /// Encodes a key with its value or deletion in a stable format, to be saved for a restart.
    /// Returns `None` if the key was never written, or its deletion has been forgotten.
    #[must_use]
    pub fn entry(&self, key: &str) -> Option<Vec<u8>> {
        let mut entry = Vec::new();
        append_item(&mut entry, usize::MAX, &self.latest(key)?).then_some(entry)
    }

    /// Decodes the concatenation of [entries](Self::entry), skipping any that is invalid.
    #[must_use]
    pub fn from_entries(entries: &[u8]) -> Self {
        let mut state = Self::default();
        for change in Items::new(entries).flatten() {
            state.merge(&change, None);
        }
        state
    }

    /// Encodes all keys and deletions in a stable format, with a checksum.
    #[must_use]
    pub fn to_bytes(&self) -> Vec<u8> {
        let entries = self.registers.keys().filter_map(|key| self.entry(key));
        let list: Vec<u8> = entries.flatten().collect();
        [FILE_HEADER, &xxh3_64(&list).to_le_bytes(), &list].concat()
    }

    /// Decodes the result of [`to_bytes`](Self::to_bytes). Returns `None` if it is damaged.
    #[must_use]
    pub fn from_bytes(bytes: &[u8]) -> Option<Self> {
        let (checksum, list) = bytes.strip_prefix(FILE_HEADER)?.split_first_chunk()?;
        (xxh3_64(list) == u64::from_le_bytes(*checksum)).then(|| Self::from_entries(list))
    }

    pub(crate) const fn checksum(&self) -> u64 {
        self.checksum
    }

    pub(crate) fn latest<'a>(&'a self, key: &'a str) -> Option<ClusterChange<'a>> {
        Some(self.registers.get(key)?.change(key))
    }

    /// Returns the stamp for a write to a key.
    pub(crate) fn next_stamp(&self, key: &str, wall: Option<u64>) -> Stamp {
        let stamps = self.registers.get(key).map(|it| (it.stamp, it.plausible));
        let (latest, plausible) = stamps.unwrap_or_default();
        latest.next(plausible, wall)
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

    /// Merges a write, unless it is invalid.
    pub(crate) fn merge(&mut self, change: &ClusterChange<'_>, wall: Option<u64>) {
        if let Some(register) = self.merged(change, wall) {
            self.put(change.key, Some(register));
        }
    }

    /// Removes a key without leaving a tombstone.
    pub(crate) fn forget(&mut self, key: &str) {
        self.put(key, None);
    }

    fn merged(&self, change: &ClusterChange<'_>, wall: Option<u64>) -> Option<Register> {
        let register = self.registers.get(change.key);
        // An epoch near the maximum could not be superseded by later writes.
        let leap = (change.stamp.epoch).saturating_sub(register.map_or(0, |it| it.stamp.epoch));
        if !(1..=MAX_KEY).contains(&change.key.len()) || leap > MAX_LEAP {
            return None;
        }
        let known = register.map_or(*change, |it| it.change(change.key));
        let plausible = register.map_or(Stamp::default(), |it| it.plausible);
        let trusted_wall = wall.filter(|_| plausible == known.stamp);
        let writes = change.version.get().saturating_sub(known.version.get());
        let mut winner = if known.stamp.outlasts(change.stamp, trusted_wall, writes) {
            known
        } else if change.stamp.outlasts(known.stamp, None, 0) {
            *change
        } else {
            core::cmp::max_by_key(known, *change, |it| (it.stamp, it.value, it.deleter))
        };
        winner.stamp.epoch = known.stamp.epoch.max(change.stamp.epoch);
        winner.version = known.version.max(change.version);
        let text = winner.value.map(|(_, text)| text);
        let is_ahead = winner.stamp.is_ahead_of(wall);
        let hashed = ClusterChange {
            deleter: None,
            ..winner
        };
        (register.is_none() || winner != known).then_some(Register {
            stamp: winner.stamp,
            plausible: if is_ahead { plausible } else { winner.stamp },
            is_deleted: text.is_none(),
            writer: winner.author().map(Name::new).transpose().ok()?,
            value: StateValue::new(text, winner.version, None),
            hash: xxh3_64(&native::encode(&hashed)),
        })
    }

    fn put(&mut self, key: &str, register: Option<Register>) {
        if self.recent.len() >= MAX_RECENT {
            self.recent = ListSync::default();
        }
        let key = Arc::<str>::from(key);
        self.recent.push_front_mut((self.checksum, key.clone()));
        if let Some(old) = self.registers.get(&key) {
            self.size -= old.change(&key).size();
            self.checksum ^= old.hash;
        }
        if let Some(register) = register {
            self.size += register.change(&key).size();
            self.checksum ^= register.hash;
            self.registers.insert_mut(key, register);
        } else {
            self.registers.remove_mut(&key);
        }
    }
}
