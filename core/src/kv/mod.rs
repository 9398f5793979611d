//! Key-value state: this node's keys, its copies of the other members', and the cluster's keys.
//!
//! - `data`: the data structures
//! - `commands`: reads and writes of the application
//! - `delta`: encoding and applying changes, for broadcast and repair
//! - `cluster`: writing and merging the cluster's keys
//! - `sync`: what a push/pull carries

mod cluster;
mod commands;
pub(crate) mod data;
mod delta;
mod sync;

use alloc::boxed::Box;
use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use self::cluster::ClusterKeys;
use self::data::{DEFAULT_VERSION, NodeState};
use self::delta::Held;
pub(crate) use self::delta::StateUpdate;
use crate::clock::{LamportClock, LamportTime};
use crate::context::Cx;
use crate::context::bucket::TokenBucket;
use crate::context::timers::Timer;
use crate::event::Event;
use crate::member::{Name, Slot};
use crate::membership::Members;

/// The key-value state of all members.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct States {
    /// Allocated on first use.
    store: Option<Box<Store>>,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Store {
    states: BTreeMap<Slot, Arc<NodeState>>,
    /// The source of all versions.
    clock: LamportClock,
    /// The total size of `states`.
    size: usize,
    /// The digest of the live members, and the checksum of their states that was cached for it.
    digest: Option<(u64, u32)>,
    held: Held,
    /// The version after which this node's own changes are yet to be broadcast.
    unsent: Option<LamportTime>,
    /// The last generation that was broadcast because a push/pull showed that it was missing.
    announced: u64,
    /// Limits the rate of new generations.
    generations: TokenBucket,
    /// The peer and the data of a join whose members are waiting for admission.
    deferred: Option<(Name, Vec<u8>)>,
    cluster: ClusterKeys,
}

impl Store {
    /// Returns the state of a member; an empty one if it is unknown.
    fn get(&self, slot: Slot) -> Arc<NodeState> {
        self.states.get(&slot).cloned().unwrap_or_default()
    }

    /// Returns the size that a member's state may reach.
    fn capacity(&self, slot: Slot, cx: &Cx) -> usize {
        let held = self.states.get(&slot).map_or(0, |it| it.size());
        let others = self.size - held;
        let left = cx.params.state_total_limit.saturating_sub(others);
        left.min(state_limit(cx))
    }

    /// Drops the states of departed members until a live member has capacity for a full state.
    fn evict_departed(&mut self, slot: Slot, members: &Members, cx: &mut Cx) {
        let departed =
            |slot: Slot| Some((slot, members.get(slot).filter(|it| !it.state().is_live())?));
        while self.capacity(slot, cx) < state_limit(cx)
            && departed(slot).is_none()
            && let Some((victim, record)) = self
                .states
                .keys()
                .filter(|it| **it != cx.me)
                .find_map(|it| departed(*it))
        {
            self.forget(victim);
            let member = record.profile.name.clone();
            cx.event(Event::StateChanged { member });
        }
    }

    fn put(&mut self, slot: Slot, state: NodeState, cx: &mut Cx) {
        if let Some(at) = state.next_expiry() {
            // A key can expire while its change waits behind a gap. An overdue timer would look like a stall.
            cx.timers.set_earlier(Timer::State, at.max(cx.now));
        }
        self.size += state.size();
        self.digest = None;
        if let Some(before) = self.states.insert(slot, Arc::new(state)) {
            self.size -= before.size();
        }
    }

    fn forget(&mut self, slot: Slot) {
        self.held.retain(|held, _| held != slot);
        if let Some(state) = self.states.remove(&slot) {
            self.size -= state.size();
            self.digest = None;
        }
    }

    /// Returns a checksum of the states; zero if there are none. It leaves out departed members, whose
    /// states new nodes never receive.
    fn digest(&mut self, members: &Members) -> u32 {
        let table = members.table();
        let live = table.live_digest();
        if let Some((cached_for, digest)) = self.digest
            && cached_for == live
        {
            return digest;
        }
        let states = self.states.iter().filter_map(|(slot, state)| {
            let record = table.get(*slot).filter(|it| it.state().is_live())?;
            let version = state.generation() ^ state.upto().get().rotate_left(32);
            Some(xxh3_64_with_seed(record.profile.name.as_bytes(), version))
        });
        let sum = states.fold(0, u64::wrapping_add);
        // Zero is reserved for the empty set.
        let digest = (sum as u32).max(u32::from(sum != 0));
        self.digest = Some((live, digest));
        digest
    }
}

impl States {
    /// Returns the store, which it allocates on first use.
    fn store(&mut self) -> &mut Store {
        self.store.get_or_insert_with(|| {
            let mut store = Box::<Store>::default();
            let _ = store.clock.witness(DEFAULT_VERSION);
            store
        })
    }

    /// Replaces the state of a member and notifies the application.
    fn put_state(&mut self, slot: Slot, state: NodeState, members: &Members, cx: &mut Cx) {
        let Some(record) = members.get(slot) else {
            return;
        };
        let member = record.profile.name.clone();
        self.store().put(slot, state, cx);
        cx.event(Event::StateChanged { member });
    }

    /// Removes expired values. Expiry is local and not broadcast.
    pub(crate) fn expire_states(&mut self, members: &Members, cx: &mut Cx) {
        let expire = |(slot, it): (&Slot, &Arc<NodeState>)| Some((*slot, it.expire(cx.now)?));
        for (slot, state) in self.iter().filter_map(expire).collect::<Vec<_>>() {
            self.put_state(slot, state, members, cx);
        }
        let next = self.iter().filter_map(|(_, it)| it.next_expiry()).min();
        cx.timers.set_first(Timer::State, next);
    }

    /// Returns a checksum of the states of all live members; zero if there are none.
    #[inline]
    pub(crate) fn state_digest(&mut self, members: &Members) -> u32 {
        self.store.as_mut().map_or(0, |it| it.digest(members))
    }

    /// Returns false if no state has been written or received.
    #[inline]
    pub(crate) fn is_in_use(&self) -> bool {
        self.store.is_some()
    }

    pub(crate) fn forget_member(&mut self, slot: Slot) {
        if let Some(store) = &mut self.store {
            store.forget(slot);
        }
    }

    /// Returns `true` if the total size matches the states.
    pub(crate) fn is_consistent(&self) -> bool {
        let total = |store: &Store| store.states.values().map(|it| it.size()).sum::<usize>();
        self.store.as_deref().is_none_or(|it| it.size == total(it))
    }
}

/// Returns the maximum size of one state, which must fit in one stream message.
fn state_limit(cx: &Cx) -> usize {
    let params = &cx.params;
    params.state_size_limit.min(params.max_stream_message / 2)
}

/// Returns a number that distinguishes this run's generation from another's, even with the same seed.
fn run_number(cx: &mut Cx) -> u32 {
    let time = cx.wall_micros().unwrap_or(cx.now.as_nanos());
    cx.take_seq().wrapping_add(time as u32)
}
