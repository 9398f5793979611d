//! The [state](crate::kv::data) of all nodes: what this one has set, and what it knows of the others.
//!
//! - `commands`: setting and reading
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
use crate::context::timers::Timer;
use crate::event::Event;
use crate::member::{Name, Slot};
use crate::membership::Members;
use crate::time::Instant;

/// The key-value state of all members.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct States {
    /// Allocated on first use.
    store: Option<Box<Store>>,
}

/// The states of all nodes that have one.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Store {
    of: BTreeMap<Slot, Arc<NodeState>>,
    /// The versions of all changes are times on it.
    clock: LamportClock,
    /// What all of them count for.
    size: usize,
    /// What this node holds in one number, and with which live members that is right.
    digest: Option<(u64, u32)>,
    held: Held,
    /// The version after which this node's own changes are yet to be broadcast.
    unsent: Option<LamportTime>,
    /// The last generation that was broadcast because a push/pull showed that it was missing.
    announced: u64,
    /// The token bucket for new generations: the time at which it is full again.
    generations_until: Instant,
    /// The peer and the data of a join whose members are waiting for admission.
    deferred: Option<(Name, Vec<u8>)>,
    cluster: ClusterKeys,
}

impl Default for Store {
    fn default() -> Self {
        let mut clock = LamportClock::new();
        let _ = clock.witness(DEFAULT_VERSION);
        Self {
            of: BTreeMap::new(),
            clock,
            size: 0,
            digest: None,
            held: Held::default(),
            unsent: None,
            announced: 0,
            generations_until: Instant::ZERO,
            deferred: None,
            cluster: ClusterKeys::default(),
        }
    }
}

impl Store {
    /// The state of a member; an empty one if nothing is known of it.
    fn get(&self, slot: Slot) -> Arc<NodeState> {
        self.of.get(&slot).cloned().unwrap_or_default()
    }

    /// How much the state of a member may count for.
    fn room(&self, slot: Slot, cx: &Cx) -> usize {
        let held = self.of.get(&slot).map_or(0, |it| it.size());
        let others = self.size - held;
        let room = cx.params.state_total_limit.saturating_sub(others);
        room.min(state_limit(cx))
    }

    /// Drops the states of departed members until a live member has room for a full state.
    fn make_room(&mut self, slot: Slot, members: &Members, cx: &mut Cx) {
        let departed =
            |slot: Slot| Some((slot, members.get(slot).filter(|it| !it.state().is_live())?));
        while self.room(slot, cx) < state_limit(cx)
            && departed(slot).is_none()
            && let Some((victim, record)) = self
                .of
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
        if let Some(before) = self.of.insert(slot, Arc::new(state)) {
            self.size -= before.size();
        }
    }

    fn forget(&mut self, slot: Slot) {
        self.held.retain(|held, _| held != slot);
        if let Some(state) = self.of.remove(&slot) {
            self.size -= state.size();
            self.digest = None;
        }
    }

    /// What is held of live members, in one number: zero if that is nothing. Newcomers do not hear of
    /// those who are gone.
    fn digest(&mut self, members: &Members) -> u32 {
        let table = members.table();
        let live = table.live_digest();
        if let Some((of, digest)) = self.digest
            && of == live
        {
            return digest;
        }
        let states = self.of.iter().filter_map(|(slot, state)| {
            let record = table.get(*slot).filter(|it| it.state().is_live())?;
            let version = state.generation() ^ state.upto().get().rotate_left(32);
            Some(xxh3_64_with_seed(record.profile.name.as_bytes(), version))
        });
        let sum = states.fold(0, u64::wrapping_add);
        // The lower half is meant. Only nothing is zero.
        let digest = (sum as u32).max(u32::from(sum != 0));
        self.digest = Some((live, digest));
        digest
    }
}

impl States {
    /// The state of a member is another one now: tells the application.
    fn put_state(&mut self, slot: Slot, state: NodeState, members: &Members, cx: &mut Cx) {
        let Some(record) = members.get(slot) else {
            return;
        };
        let member = record.profile.name.clone();
        let states = self.store.get_or_insert_default();
        states.put(slot, state, cx);
        cx.event(Event::StateChanged { member });
    }

    /// Forgets values whose time is over. Everybody does so by himself, and tells nobody.
    pub(crate) fn expire_states(&mut self, members: &Members, cx: &mut Cx) {
        let Some(states) = &self.store else {
            return;
        };
        let now = cx.now;
        let expired = states.of.iter();
        let expired = expired.filter_map(|(slot, it)| Some((*slot, it.expire(now)?)));
        let expired: Vec<_> = expired.collect();
        for (slot, state) in expired {
            self.put_state(slot, state, members, cx);
        }
        let states = self.store.iter().flat_map(|states| states.of.values());
        let next = states.filter_map(|it| it.next_expiry()).min();
        cx.timers.set_first(Timer::State, next);
    }

    /// Returns a checksum of the states of all live members; zero if there are none.
    #[inline]
    pub(crate) fn state_digest(&mut self, members: &Members) -> u32 {
        self.store.as_mut().map_or(0, |it| it.digest(members))
    }

    /// Returns false if no state has been set or heard of.
    #[inline]
    pub(crate) fn is_in_use(&self) -> bool {
        self.store.is_some()
    }

    /// Drops the state of a member.
    pub(crate) fn forget_member(&mut self, slot: Slot) {
        if let Some(store) = &mut self.store {
            store.forget(slot);
        }
    }
}

/// Bytes that one state may count for. So all of it fits in one message on a stream.
fn state_limit(cx: &Cx) -> usize {
    let params = &cx.params;
    params.state_size_limit.min(params.max_stream_message / 2)
}

/// Returns a number that tells this run's generation from another's, even with the same seed.
fn run_number(cx: &mut Cx) -> u32 {
    let time = cx.wall_micros().unwrap_or(cx.now.as_nanos());
    cx.take_seq().wrapping_add(time as u32)
}
