//! Key-value state: each member's own keys, and the keys of the cluster.
//!
//! A member's state is reconciled as in Scuttlebutt (van Renesse et al., "Efficient Reconciliation and
//! Flow Control for Anti-Entropy Protocols", section 3.2). Only its owner changes it. Each change has a
//! version from one cluster-wide Lamport clock. A peer knows the state up to a version, and asks for what
//! is later. A removed key leaves a tombstone; a peer that is behind the oldest one gets the whole state.
//! A restarted node begins a generation above all that its peers remember.
//!
//! - this file: one member's state. `node/state` holds those of all members and replicates them
//! - `value`, `batch`: what the application reads and writes
//! - `merge`: applying a peer's changes
//! - `cluster`, `hybrid_clock`: the cluster's keys, and the clock that orders their writes

mod batch;
mod cluster;
mod hybrid_clock;
mod merge;
#[cfg(test)]
mod tests;
mod value;

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

pub use self::batch::{StateBatch, StateScope};
pub(crate) use self::cluster::ClusterChange;
pub use self::cluster::{ClusterState, ClusterValue};
pub(crate) use self::hybrid_clock::{HybridClock, MAX_CLOCK_SKEW};
pub(crate) use self::merge::{Merged, is_plausible};
pub use self::value::StateValue;
use crate::clock::LamportTime;
use crate::message::StateChange;
use crate::time::Instant;

/// Bytes that a key may have.
pub(crate) const MAX_KEY: usize = 256;

/// What a key and its value count for besides their bytes. No encoded change needs more.
const OVERHEAD: usize = 32;

/// How many removed keys are remembered.
const MAX_MARKS: usize = 64;

/// The version of default values. Every write has a higher one.
pub(crate) const DEFAULT_VERSION: LamportTime = LamportTime::new(1);

/// An immutable snapshot of one member's key-value state; see [`Node::state`](crate::Node::state).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct NodeState {
    /// Removed keys are among them, until their marks are dropped.
    entries: BTreeMap<Arc<str>, StateValue>,
    /// Zero if nothing was ever heard of it.
    generation: u64,
    /// All changes up to here are known.
    upto: LamportTime,
    /// Marks of up to this version may have been dropped.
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

    /// Returns the values to save for a restart: all but defaults and those with a TTL.
    pub fn durable(&self) -> impl Iterator<Item = (&str, &StateValue)> {
        self.iter()
            .filter(|(_, it)| it.expires.is_none() && !it.is_default)
    }

    /// A state that begins a generation above `remembered`, which is the highest that others know. `run`
    /// tells it from others that begin there.
    pub(crate) fn begin(&self, remembered: u64, run: u32, upto: LamportTime) -> Self {
        Self {
            generation: ((remembered >> 32) + 1) << 32 | u64::from(run),
            upto,
            ..self.clone()
        }
    }

    /// Returns the state after its owner has written a batch.
    pub(crate) fn write(&self, batch: &StateBatch, version: LamportTime, now: Instant) -> Self {
        let mut next = self.clone();
        for (key, text, ttl) in batch.iter() {
            // A value that has expired here can still be live at a peer that received it late.
            if text.is_some() || self.entries.contains_key(key) {
                let expires = ttl.map(|ttl| now + ttl);
                next.entries
                    .insert(key.into(), StateValue::new(text, version, expires));
                next.upto = version;
            }
        }
        next.settle();
        next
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
        next.settle();
        next
    }

    /// The state without what has expired by now; `None` if nothing has.
    pub(crate) fn expire(&self, now: Instant) -> Option<Self> {
        self.next_expiry().filter(|at| *at <= now)?;
        let mut next = self.clone();
        for value in next.entries.values_mut() {
            if value.expires.is_some_and(|at| at <= now) {
                // Everybody does so by himself, so that it is no change.
                (value.text, value.expires) = (None, None);
            }
        }
        next.settle();
        Some(next)
    }

    /// When the next value expires.
    pub(crate) fn next_expiry(&self) -> Option<Instant> {
        self.entries.values().filter_map(|it| it.expires).min()
    }

    pub(crate) const fn generation(&self) -> u64 {
        self.generation
    }

    pub(crate) const fn upto(&self) -> LamportTime {
        self.upto
    }

    /// After which version somebody misses changes who knows the state up to this; `None` if he misses
    /// none.
    pub(crate) fn missing(&self, generation: u64, upto: LamportTime) -> Option<LamportTime> {
        if generation != self.generation {
            return (generation < self.generation).then_some(LamportTime::ZERO);
        }
        (upto < self.upto).then_some(match upto < self.floor {
            true => LamportTime::ZERO,
            false => upto,
        })
    }

    /// What has changed after a version; after zero, all there is.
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

    /// After a change: drops the oldest marks, and counts what is left.
    fn settle(&mut self) {
        let marks = self.entries.values().filter(|it| it.text.is_none());
        let mut marks: Vec<_> = marks.map(|it| it.version).collect();
        if marks.len() > MAX_MARKS {
            marks.sort_unstable();
            let newest_dropped = marks[marks.len() - MAX_MARKS - 1].min(self.upto);
            self.floor = self.floor.max(newest_dropped);
            self.entries
                .retain(|_, it| it.text.is_some() || it.version > newest_dropped);
        }
        let sizes = self
            .entries
            .iter()
            .map(|(key, it)| size(key, it.text.as_deref()));
        self.size = sizes.sum();
    }
}

impl FromIterator<(String, String, LamportTime)> for NodeState {
    /// A state of keys, values and versions, for [`Node::restore_state`](crate::Node::restore_state).
    fn from_iter<T: IntoIterator<Item = (String, String, LamportTime)>>(values: T) -> Self {
        let mut state = Self::default();
        for (key, text, version) in values {
            let value = StateValue::new(Some(&text), version, None);
            state.entries.insert(key.into(), value);
            state.upto = state.upto.max(version);
        }
        state.settle();
        state
    }
}

/// What a key and its value count for.
pub(crate) fn size(key: &str, text: Option<&str>) -> usize {
    key.len() + text.map_or(0, str::len) + OVERHEAD
}
