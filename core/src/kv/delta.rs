//! Encoding and applying changes of state, for broadcast and for repair alike.
//!
//! As a data set for repair, the state has one entry per live member, with that member's generation
//! and latest version.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::data::{Merged, NodeState, is_plausible};
use super::{States, run_number};
use crate::clock::LamportTime;
use crate::context::Cx;
use crate::limits::BUFFERED_OVERHEAD;
use crate::member::Slot;
use crate::membership::Members;
use crate::reconcile::{Delta, Entry, Request};
use crate::time::Instant;
use crate::wire::message::StateDelta;
use crate::wire::native::append_item;

/// The size limit of buffered out-of-order changes, in bytes. Repair recovers any that do not fit.
const MAX_HELD_BYTES: usize = 1 << 20;

/// A node starts one generation per probe interval, after a burst of this many. Two nodes that share
/// a name would otherwise outbid each other at network speed. Repair reports a skipped one again.
const GENERATION_BURST: u32 = 4;

/// A member's state has changed after version `since`; zero if all of it is new.
#[derive(Debug, Clone, Copy)]
#[must_use = "it may have to be broadcast"]
pub(crate) struct StateUpdate {
    pub(crate) slot: Slot,
    pub(crate) since: LamportTime,
}

/// Changes that arrived before their predecessors, by member, generation and preceding version.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Held {
    changes: BTreeMap<(Slot, u64, LamportTime), HeldChange>,
    bytes: usize,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct HeldChange {
    upto: LamportTime,
    encoded: Vec<u8>,
    received: Instant,
}

impl Held {
    fn insert(&mut self, slot: Slot, delta: &StateDelta<'_>, received: Instant) {
        let size = delta.changes.len() + BUFFERED_OVERHEAD;
        if self.bytes + size <= MAX_HELD_BYTES {
            let key = (slot, delta.generation, delta.since);
            self.changes.entry(key).or_insert_with(|| {
                self.bytes += size;
                HeldChange {
                    upto: delta.upto,
                    encoded: delta.changes.to_vec(),
                    received,
                }
            });
        }
    }

    /// Removes a change that `state` has caught up with.
    fn pop(&mut self, slot: Slot, state: &NodeState) -> Option<(u64, LamportTime, HeldChange)> {
        let reached = (slot, 0, LamportTime::ZERO)..=(slot, state.generation(), state.upto());
        let (&key, _) = self.changes.range(reached).next()?;
        let change = self.changes.remove(&key)?;
        self.bytes -= change.encoded.len() + BUFFERED_OVERHEAD;
        Some((key.1, key.2, change))
    }

    /// Keeps the changes whose member and arrival time `keep` accepts.
    pub(super) fn retain(&mut self, keep: impl Fn(Slot, Instant) -> bool) {
        self.changes.retain(|key, it| keep(key.0, it.received));
        self.bytes = self
            .changes
            .values()
            .map(|it| it.encoded.len() + BUFFERED_OVERHEAD)
            .sum();
    }
}

impl States {
    /// Encodes the changes of an update into `buffer`.
    pub(crate) fn encode<'a>(
        &self,
        StateUpdate { slot, since }: StateUpdate,
        buffer: &'a mut Vec<u8>,
        members: &'a Members,
        now: Instant,
    ) -> Option<StateDelta<'a>> {
        let (state, record) = self.state_of(slot).zip(members.get(slot))?;
        buffer.clear();
        for change in state.changes(since, now) {
            let _ = append_item(buffer, usize::MAX, &change);
        }
        Some(StateDelta {
            node: (&record.profile.name).into(),
            generation: state.generation(),
            since,
            upto: state.upto(),
            changes: buffer,
        })
    }

    /// Applies a member's changes, or holds them until their predecessors have arrived.
    pub(crate) fn apply(
        &mut self,
        delta: &StateDelta<'_>,
        members: &Members,
        cx: &mut Cx,
    ) -> Option<StateUpdate> {
        if cx.params.state_size_limit == 0 {
            return None;
        }
        let Some(slot) = members.table().find(delta.node) else {
            cx.counters.dropped_unknown_member += 1;
            return None;
        };
        if slot == cx.me {
            return self.on_remembered(delta.generation, delta.upto, members, cx);
        }
        let store = self.store();
        if !store.clock.witness(delta.upto) {
            cx.counters.dropped_implausible += 1;
            return None;
        }
        let before = store.get(slot);
        if before.has_gap_before(delta) {
            store.held.insert(slot, delta, cx.now);
            cx.watch_gaps();
            return None;
        }
        store.evict_departed(slot, members, cx);
        let capacity = store.capacity(slot, cx);
        let mut state = merge(&before, delta, capacity, cx.now, cx)?;
        while let Some((generation, since, held)) = store.held.pop(slot, &state) {
            let next = StateDelta {
                generation,
                since,
                upto: held.upto,
                changes: &held.encoded,
                ..*delta
            };
            state = merge(&state, &next, capacity, held.received, cx).unwrap_or(state);
        }
        let since = state.missing(before.generation(), before.upto())?;
        self.put_state(slot, state, members, cx);
        Some(StateUpdate { slot, since })
    }

    /// Handles a peer's version of this node's own state. If that is from an earlier run, starts a
    /// generation above it.
    pub(super) fn on_remembered(
        &mut self,
        generation: u64,
        upto: LamportTime,
        members: &Members,
        cx: &mut Cx,
    ) -> Option<StateUpdate> {
        let store = self.store();
        let own = store.get(cx.me);
        if own.knows(generation, upto) {
            return None;
        }
        if !is_plausible(own.generation(), generation) || !store.clock.witness(upto) {
            cx.counters.dropped_implausible += 1;
            return None;
        }
        let cost = cx.params.probe_interval;
        let burst = cost * (GENERATION_BURST - 1);
        if !store.generations.allows(burst, cx.now) {
            return None;
        }
        store.generations.charge(cost, cx.now);
        let state = own.begin(generation, run_number(cx), store.clock.tick());
        self.put_state(cx.me, state, members, cx);
        Some(StateUpdate {
            slot: cx.me,
            since: LamportTime::ZERO,
        })
    }

    pub(crate) fn entries(&self, members: &Members) -> Vec<Entry> {
        self.iter()
            .filter_map(|(slot, state)| entry(*slot, state, members))
            .collect()
    }

    /// Returns true if changes are waiting for their predecessors.
    pub(crate) fn has_gaps(&self) -> bool {
        self.store
            .as_ref()
            .is_some_and(|it| !it.held.changes.is_empty())
    }

    /// Drops the changes that have waited for `timeout`, and returns an entry for each member with
    /// one that has waited for `age`.
    pub(crate) fn gaps(
        &mut self,
        age: Duration,
        timeout: Duration,
        members: &Members,
        now: Instant,
    ) -> Vec<Entry> {
        let Some(store) = &mut self.store else {
            return Vec::new();
        };
        store.held.retain(|_, received| now < received + timeout);
        let overdue = store
            .held
            .changes
            .iter()
            .filter(|(_, it)| it.received + age <= now);
        let entries = overdue.filter_map(|(&(slot, ..), _)| entry(slot, &store.get(slot), members));
        let mut entries: Vec<_> = entries.collect();
        entries.dedup();
        entries
    }

    /// Writes the changes that a requester lacks.
    pub(crate) fn delta(
        &self,
        request: &Request,
        members: &Members,
        now: Instant,
        out: &mut Delta,
    ) {
        let mut buffer = Vec::new();
        for (&slot, state) in self.iter() {
            if !out.truncated
                && let Some(entry) = entry(slot, state, members)
                && let Some((generation, upto)) = request.version(entry.key)
                && let Some(since) = state.missing(generation, LamportTime::new(upto))
                && let Some(delta) =
                    self.encode(StateUpdate { slot, since }, &mut buffer, members, now)
            {
                out.push(&delta);
            }
        }
    }
}

fn entry(slot: Slot, state: &NodeState, members: &Members) -> Option<Entry> {
    let record = members.get(slot).filter(|it| it.state().is_live())?;
    Some(Entry {
        key: record.profile.id,
        version: (state.generation(), state.upto().get()),
    })
}

fn merge(
    state: &NodeState,
    delta: &StateDelta<'_>,
    capacity: usize,
    received: Instant,
    cx: &mut Cx,
) -> Option<NodeState> {
    match state.merge(delta, capacity, received) {
        Merged::Changed(state) => {
            cx.counters.state_changes += 1;
            return Some(state);
        }
        Merged::Unused => {}
        Merged::TooLarge => cx.counters.dropped_state += 1,
        Merged::Invalid => cx.counters.dropped_malformed += 1,
    }
    None
}
