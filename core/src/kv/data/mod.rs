//! Key-value state: each member's own keys, and the keys of the cluster.
//!
//! A member's state is reconciled as in Scuttlebutt (van Renesse et al., "Efficient Reconciliation and
//! Flow Control for Anti-Entropy Protocols", section 3.2). Only its owner changes it. Each change has a
//! version from one cluster-wide Lamport clock. A peer knows the state up to a version, and asks for what
//! is later. A removed key leaves a tombstone; a peer that is behind the oldest one gets the whole state.
//! A restarted node begins a generation above all that its peers remember.
//!
//! - this file: one member's state. The parent module holds those of all members and replicates them
//! - `value`, `writes`: what the application reads and writes
//! - `merge`: applying a peer's changes
//! - `cluster`, `stamp`: the cluster's keys, and the order of their writes

mod cluster;
mod merge;
mod stamp;
#[cfg(test)]
mod tests;
mod value;
mod writes;

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

pub(crate) use self::cluster::{ClusterChange, REMEMBERED_DELETIONS};
pub use self::cluster::{ClusterState, ClusterValue};
pub(crate) use self::merge::{Merged, is_plausible};
pub(crate) use self::stamp::Stamp;
pub use self::value::StateValue;
pub use self::writes::{StateScope, StateWrites};
use crate::clock::LamportTime;
use crate::time::Instant;
use crate::wire::message::StateChange;

/// The maximum length of a key, in bytes.
pub(crate) const MAX_KEY: usize = 256;

/// The overhead charged per entry, in bytes. No encoded change needs more.
const OVERHEAD: usize = 32;

/// The number of tombstones that a member's state keeps.
const MAX_TOMBSTONES: usize = 64;

/// The version of default values. Every write has a higher one.
pub(crate) const DEFAULT_VERSION: LamportTime = LamportTime::new(1);

/// An immutable snapshot of one member's key-value state; see [`Node::state`](crate::Node::state).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeState {
    /// Includes tombstones.
    entries: BTreeMap<Arc<str>, StateValue>,
    /// Zero if no state has been written or received.
    generation: u64,
    /// All changes up to this version are included.
    upto: LamportTime,
    /// Tombstones up to this version may have been dropped.
    floor: LamportTime,
    size: usize,
}

impl NodeState {
    /// Returns the value of a key.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&str> {
        self.value(key).map(StateValue::text)
    }

    /// Returns the value of a key, with its version.
    #[must_use]
    pub fn value(&self, key: &str) -> Option<&StateValue> {
        self.entries.get(key).filter(|it| it.text.is_some())
    }

    /// Returns all keys and values, sorted by key.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &StateValue)> {
        let set = self.entries.iter().filter(|(_, it)| it.text.is_some());
        set.map(|(key, value)| (&**key, value))
    }

    /// Returns the size in bytes: keys, values, and 32 for each key.
    #[must_use]
    pub const fn size(&self) -> usize {
        self.size
    }

    /// Returns the [size](Self::size) without the copies that [`StateScope::Both`] has written, which make
    /// way for other keys. Only the state's owner knows which values are copies.
    #[cfg(feature = "internal")]
    #[must_use]
    pub fn size_without_copies(&self) -> usize {
        let copies = self.iter().filter(|(_, it)| it.is_copy);
        let sizes = copies.map(|(key, it)| size(key, Some(it.text())));
        self.size - sizes.sum::<usize>()
    }

    /// Returns the values to save for a restart: all but defaults and those with a TTL.
    pub fn durable(&self) -> impl Iterator<Item = (&str, &StateValue)> {
        self.iter()
            .filter(|(_, it)| it.expires.is_none() && !it.is_default)
    }

    /// Returns the state in a generation above `remembered`, the highest that peers know. `run`
    /// distinguishes runs that start from the same generation.
    pub(crate) fn begin(&self, remembered: u64, run: u32, upto: LamportTime) -> Self {
        Self {
            generation: ((remembered >> 32) + 1) << 32 | u64::from(run),
            upto,
            ..self.clone()
        }
    }

    /// Returns the state after its owner has made these writes.
    pub(crate) fn write(
        &self,
        scope: StateScope,
        writes: &StateWrites,
        version: LamportTime,
        now: Instant,
    ) -> Self {
        let mut next = self.clone();
        for (key, text, ttl) in writes.iter() {
            // A value that has expired here can still be live at a peer that received it late.
            if text.is_some() || self.entries.contains_key(key) {
                let mut value = StateValue::new(text, version, ttl.map(|ttl| now + ttl));
                value.is_copy = scope == StateScope::Both && ttl.is_none();
                next.entries.insert(key.into(), value);
                next.upto = version;
            }
        }
        next.settle()
    }

    /// If the state exceeds `limit` bytes, removes copies of cluster keys, oldest first, until it takes half
    /// of that or has none left. A key that peers know from `published` leaves a tombstone.
    pub(crate) fn shed_copies(mut self, limit: usize, published: &Self) -> Self {
        if self.size <= limit {
            return self;
        }
        let copies = self.entries.iter();
        let copies = copies.filter(|(_, it)| it.is_copy && it.text.is_some());
        let mut copies: Vec<_> = copies.map(|(key, it)| (it.version, key.clone())).collect();
        copies.sort();
        let mut copies = copies.into_iter().map(|(_, key)| key).peekable();
        // Tombstones take space too, so one pass may not be enough.
        while self.size > limit / 2 && copies.peek().is_some() {
            let mut excess = self.size - limit / 2;
            while excess > 0
                && let Some(key) = copies.next()
                && let Some(copy) = self.entries.remove(&key)
            {
                excess = excess.saturating_sub(size(&key, Some(copy.text())));
                if published.entries.contains_key(&key) {
                    let tombstone = StateValue::new(None, self.upto, None);
                    self.entries.insert(key, tombstone);
                }
            }
            self = self.settle();
        }
        self
    }

    /// Returns true if the value was written together with a cluster key that no longer exists.
    pub(crate) fn is_orphan(&self, key: &str, cluster: &ClusterState) -> bool {
        self.value(key).is_some_and(|it| it.is_copy) && cluster.get(key).is_none()
    }

    /// Returns a saved state without the copies of deleted cluster keys.
    pub(crate) fn without_orphans(&self, cluster: &ClusterState) -> Self {
        let mut next = self.clone();
        next.entries.retain(|key, value| {
            value.is_copy &= cluster.supersedes(key, value);
            !value.is_copy || cluster.get(key).is_some()
        });
        next.settle()
    }

    /// Returns the state with its defaults replaced. It needs a new generation to replicate.
    pub(crate) fn with_defaults(&self, defaults: &BTreeMap<String, String>) -> Self {
        let mut next = self.clone();
        next.entries.retain(|_, it| !it.is_default);
        for (key, text) in defaults {
            // Earlier releases saved configured values like written ones. Only the text identifies them.
            let configured = |it: &StateValue| it.text() == text && it.expires.is_none();
            if next.value(key).is_none_or(configured) {
                let mut value = StateValue::new(Some(text), DEFAULT_VERSION, None);
                value.is_default = true;
                next.entries.insert(key.as_str().into(), value);
            }
        }
        next.settle()
    }

    /// Returns the state without its expired values; `None` if there are none.
    pub(crate) fn expire(&self, now: Instant) -> Option<Self> {
        self.next_expiry().filter(|at| *at <= now)?;
        let mut next = self.clone();
        for value in next.entries.values_mut() {
            if value.expires.is_some_and(|at| at <= now) {
                // Expiry is local, so the version stays.
                value.text = None;
                value.expires = None;
            }
        }
        Some(next.settle())
    }

    /// Returns when the next value expires.
    pub(crate) fn next_expiry(&self) -> Option<Instant> {
        self.entries.values().filter_map(|it| it.expires).min()
    }

    pub(crate) const fn generation(&self) -> u64 {
        self.generation
    }

    pub(crate) const fn upto(&self) -> LamportTime {
        self.upto
    }

    /// Returns the version after which a copy at `generation` and `upto` lacks changes; `None` if it
    /// is up to date.
    pub(crate) fn missing(&self, generation: u64, upto: LamportTime) -> Option<LamportTime> {
        if generation != self.generation {
            return (generation < self.generation).then_some(LamportTime::ZERO);
        }
        (upto < self.upto).then_some(match upto < self.floor {
            true => LamportTime::ZERO,
            false => upto,
        })
    }

    /// Returns the changes after a version. Zero selects the full state, without tombstones.
    pub(crate) fn changes(
        &self,
        since: LamportTime,
        now: Instant,
    ) -> impl Iterator<Item = StateChange<'_>> {
        let all = since == LamportTime::ZERO;
        let later = self.entries.iter().filter(move |(_, it)| {
            since < it.version && it.version <= self.upto && !(all && it.text.is_none())
        });
        later.map(move |(key, value)| value.change(key, now))
    }

    /// Drops the oldest tombstones and updates the size. Call it after every change.
    fn settle(mut self) -> Self {
        let removed = self.entries.values().filter(|it| it.text.is_none());
        let mut removed: Vec<_> = removed.map(|it| it.version).collect();
        if let Some(excess) = removed.len().checked_sub(MAX_TOMBSTONES + 1) {
            let newest_dropped = self.upto.min(*removed.select_nth_unstable(excess).1);
            self.floor = self.floor.max(newest_dropped);
            self.entries
                .retain(|_, it| it.text.is_some() || it.version > newest_dropped);
        }
        let entries = self.entries.iter();
        self.size = entries.map(|(key, it)| size(key, it.text.as_deref())).sum();
        self
    }
}

impl FromIterator<(String, StateValue)> for NodeState {
    /// Collects saved [values](Self::durable), for [`Node::restore_state`](crate::Node::restore_state).
    fn from_iter<T: IntoIterator<Item = (String, StateValue)>>(values: T) -> Self {
        let mut state = Self::default();
        for (key, value) in values {
            state.upto = state.upto.max(value.version);
            state.entries.insert(key.into(), value);
        }
        state.settle()
    }
}

impl FromIterator<(String, String, LamportTime)> for NodeState {
    /// Collects keys, values and versions. The scope of their writes is unknown, so on a restore, a
    /// value that a cluster key supersedes counts as written with [`StateScope::Both`].
    fn from_iter<T: IntoIterator<Item = (String, String, LamportTime)>>(values: T) -> Self {
        let values = values.into_iter().map(|(key, text, version)| {
            let mut value = StateValue::new(Some(&text), version, None);
            value.is_copy = true;
            (key, value)
        });
        values.collect()
    }
}

/// Returns the size charged for an entry, in bytes.
pub(crate) fn size(key: &str, text: Option<&str>) -> usize {
    key.len() + text.map_or(0, str::len) + OVERHEAD
}
