//! The state of each node beyond its tags: texts under keys that change one by one, reconciled as in
//! Scuttlebutt (van Renesse et al., "Efficient Reconciliation and Flow Control for Anti-Entropy Protocols",
//! section 3.2).
//!
//! Only its owner changes a state. Each change has a version, which is a time on one Lamport clock for
//! the whole cluster: so the newest value of a key is known also where several nodes have the key. Others
//! know a state up to a version, and what they miss is what has a later one. A removed key leaves a mark
//! with the version of the removal. Only so many are kept: who was behind before that is sent all there is.
//!
//! A node that has lost its memory begins a new generation, above all that others remember of it.
//!
//! - `merge`: taking over what changed
//! - this file: all else about one state. `node/state` has those of all nodes, and what is sent

mod merge;
#[cfg(test)]
mod tests;

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

pub(crate) use self::merge::{Merged, is_plausible};
use crate::message::StateChange;
use crate::serf::clock::LamportTime;
use crate::time::Instant;

/// Bytes that a key may have.
pub(crate) const MAX_KEY: usize = 256;

/// What a key and its value count for besides their bytes. No encoded change needs more.
const OVERHEAD: usize = 32;

/// How many removed keys are remembered.
const MAX_MARKS: usize = 64;

/// What one member says besides its tags: texts under keys. It does not change in the hands of whoever
/// has it; see [`Node::state`](crate::Node::state).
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
    /// Later changes that are known: after which version, and up to which.
    ahead: BTreeMap<LamportTime, LamportTime>,
    size: usize,
}

/// A value in the [state](NodeState) of a member.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StateValue {
    /// None if the key was removed.
    text: Option<Arc<str>>,
    version: LamportTime,
    expires: Option<Instant>,
}

impl StateValue {
    /// The value itself.
    #[must_use]
    pub fn text(&self) -> &str {
        self.text.as_deref().unwrap_or_default()
    }

    /// Its version: of two values, of whatever members, the one with the higher version is newer. Those
    /// set at the same time by members that had not heard of each other's may have the same.
    #[must_use]
    pub const fn version(&self) -> LamportTime {
        self.version
    }

    /// When it expires, by the clock of the node that was asked; never, if there is no such time.
    #[must_use]
    pub const fn expires(&self) -> Option<Instant> {
        self.expires
    }

    /// The change that it came with, as it is told now.
    pub(crate) fn change<'a>(&'a self, key: &'a str, now: Instant) -> StateChange<'a> {
        let left = self.expires.map(|at| at.since(now));
        StateChange {
            version: self.version,
            key,
            value: self
                .text
                .as_deref()
                .filter(|_| left != Some(Duration::ZERO)),
            ttl: left.map_or(0, |left| left.as_nanos().div_ceil(1_000_000) as u64),
        }
    }
}

impl NodeState {
    /// The value of a key.
    #[must_use]
    pub fn get(&self, key: &str) -> Option<&str> {
        self.value(key).map(StateValue::text)
    }

    /// The value of a key, with its version.
    #[must_use]
    pub fn value(&self, key: &str) -> Option<&StateValue> {
        self.entries.get(key).filter(|it| it.text.is_some())
    }

    /// All keys and values, in the order of the keys.
    pub fn iter(&self) -> impl Iterator<Item = (&str, &StateValue)> {
        let set = self.entries.iter().filter(|(_, it)| it.text.is_some());
        set.map(|(key, value)| (&**key, value))
    }

    /// Bytes that it counts for: those of keys and values, and 32 for each key.
    #[must_use]
    pub const fn size(&self) -> usize {
        self.size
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

    /// The state after its owner has set a key, or removed it. Answers also the version before that.
    pub(crate) fn change(
        &self,
        key: &str,
        text: Option<&str>,
        version: LamportTime,
        expires: Option<Instant>,
    ) -> Self {
        let mut next = self.clone();
        let value = StateValue {
            text: text.map(Arc::from),
            version,
            expires,
        };
        next.entries.insert(key.into(), value);
        next.upto = next.upto.max(version);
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
            let value = StateValue {
                text: Some(text.into()),
                version,
                expires: None,
            };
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
