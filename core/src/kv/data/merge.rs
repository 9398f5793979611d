//! Applies a peer's changes to a copy of a member's state.

use alloc::collections::BTreeSet;
use alloc::vec::Vec;
use core::time::Duration;

use super::{MAX_KEY, NodeState, StateValue};
use crate::clock::LamportTime;
use crate::time::Instant;
use crate::wire::message::{StateChange, StateDelta};
use crate::wire::native::Items;

/// How far ahead a generation may be. A forged number near the end of the range would block later ones.
const MAX_LEAP: u64 = 1 << 20;

/// The result of a merge.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Merged {
    /// The new state.
    Changed(NodeState),
    /// The changes are already known, or their predecessors are missing.
    Unused,
    /// The result would exceed the capacity.
    TooLarge,
    /// The changes are malformed or implausible.
    Invalid,
}

impl NodeState {
    /// Applies changes that continue this state, if the result has at most `capacity` bytes.
    pub(crate) fn merge(&self, delta: &StateDelta<'_>, capacity: usize, now: Instant) -> Merged {
        if self.knows(delta.generation, delta.upto) || self.has_gap_before(delta) {
            return Merged::Unused;
        }
        // An encoded change is never larger than its counted size.
        if delta.changes.len() > capacity {
            return Merged::TooLarge;
        }
        let Some(changes) = read(delta) else {
            return Merged::Invalid;
        };
        if !is_plausible(self.generation, delta.generation) {
            return Merged::Invalid;
        }
        let mut next = if delta.generation == self.generation {
            self.clone()
        } else {
            Self::default()
        };
        let known = next.upto;
        next.generation = delta.generation;
        next.upto = delta.upto;
        for change in changes.iter().filter(|it| it.version > known) {
            next.insert(change, now);
        }
        if delta.since == LamportTime::ZERO {
            // A full state has no tombstones, so every key that it omits has been removed.
            let named: BTreeSet<&str> = changes.iter().map(|it| it.key).collect();
            next.entries.retain(|key, _| named.contains(&**key));
            next.floor = delta.upto;
        }
        let next = next.settle();
        match next.size > capacity {
            true => Merged::TooLarge,
            false => Merged::Changed(next),
        }
    }

    /// Returns true if this copy includes that version, or is of a later generation.
    pub(crate) fn knows(&self, generation: u64, upto: LamportTime) -> bool {
        (generation, upto) <= (self.generation, self.upto)
    }

    /// Returns true if changes that precede `delta` are missing.
    pub(crate) fn has_gap_before(&self, delta: &StateDelta<'_>) -> bool {
        delta.since != LamportTime::ZERO && !self.knows(delta.generation, delta.since)
    }

    fn insert(&mut self, change: &StateChange<'_>, now: Instant) {
        let has_ttl = change.ttl > 0 && change.value.is_some();
        let expires = has_ttl.then(|| now + Duration::from_millis(change.ttl));
        let value = StateValue::new(change.value, change.version, expires);
        self.entries.insert(change.key.into(), value);
    }
}

/// Returns true if `generation` may follow `known`.
pub(crate) const fn is_plausible(known: u64, generation: u64) -> bool {
    generation >> 32 <= (known >> 32) + MAX_LEAP
}

/// Decodes the changes; `None` if any is invalid.
fn read<'a>(delta: &StateDelta<'a>) -> Option<Vec<StateChange<'a>>> {
    let valid = |it: &StateChange<'_>| {
        (1..=MAX_KEY).contains(&it.key.len())
            && delta.since < it.version
            && it.version <= delta.upto
    };
    let changes = Items::<StateChange<'_>>::new(delta.changes);
    changes.map(|it| it.ok().filter(valid)).collect()
}
