//! The member table.
//!
//! A cluster of n nodes holds n² records, so the memory per member limits the size of a simulation.
//!
//! - A `Record` is the mutable part, at most 24 bytes: a pointer to the profile, the latest intent,
//!   the incarnation and the state. Local times are kept apart, in `ages`.
//! - A `Profile` is a member's immutable announcement. A `ProfilePool` interns profiles and pages
//!   for the nodes of one process.
//! - Records are stored in copy-on-write pages, which forks of a table share while they are equal. A member keeps its
//!   slot, and freed slots are reused, so the order of slots depends only on the order of arrival.
//! - The `Index` maps names to slots. Its hash is keyed per node, because names come from the
//!   network. It takes 5 or 6 bytes per member and one memory access, where hashbrown takes 8 and
//!   two.
//! - No probe order is stored. Targets come from `Order`, a keyed permutation of the slots.

mod ages;
mod digests;
pub(crate) mod index;
mod page;
pub(crate) mod pool;
mod prefetch;
pub(crate) mod record;
mod sparse;
#[cfg(test)]
mod tests;

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hash::{BuildHasher, Hasher};
use core::mem;

use foldhash::quality::FixedState;
use serde::{Deserialize, Serialize};

use self::ages::Ages;
use self::digests::Digests;
use self::index::Index;
use self::page::{PAGE, Pages, STEP};
use self::pool::ProfilePool;
use self::prefetch::read_ahead;
use self::record::{Record, State};
use crate::intent::Intent;
use crate::member::{Profile, Slot, Status};
use crate::time::Instant;
use crate::wire::message::RawName;

/// Smaller tables are not worth interning.
const MIN_POOLED: usize = 256;

/// A slab of records with an index by name.
///
/// Records live in pages that clones of a node share until one of them writes; the index maps a
/// name to its slot. The order of slots depends on the order of arrival alone, never on hashes.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[repr(C)]
pub(crate) struct Table {
    pages: Pages,
    /// Slots by name. Hashes are keyed per node: names come from the network, and a peer must
    /// not be able to choose names that collide.
    #[serde(skip)]
    index: Index,
    /// The index at the time of a [`fork`](Self::fork). It is shared and never changes, so its
    /// entries can be stale.
    #[serde(skip)]
    base: Index,
    #[serde(skip)]
    hasher: FixedState,
    counts: [u32; 4],
    /// The number of live members with a leave intent.
    leaving: u32,
    /// Slots ever used.
    slots: u32,
    free: Vec<Slot>,
    ages: Ages,
    digests: Digests,
    /// Interns the pages and rings.
    #[serde(skip)]
    pub(super) pool: Option<ProfilePool>,
}

impl Table {
    pub(crate) fn new(hash_key: u64) -> Self {
        Self {
            pages: Pages::default(),
            index: Index::default(),
            base: Index::default(),
            pool: None,
            hasher: FixedState::with_seed(hash_key),
            free: Vec::new(),
            slots: 0,
            counts: [0; 4],
            leaving: 0,
            ages: Ages::default(),
            digests: Digests::default(),
        }
    }

    /// Returns a copy whose memory grows only with its differences from the other forks in its pool.
    pub(crate) fn fork(&self) -> Self {
        let mut fork = self.clone();
        fork.pages.store(self.pool.as_ref());
        if fork.base.len() == 0 {
            fork.base = mem::take(&mut fork.index);
        }
        fork
    }

    /// Rebuilds the index, which is not saved.
    pub(crate) fn reindex(&mut self) {
        let key = |record: &Record| hash(&self.hasher, (&record.profile.name).into());
        let keys: Vec<(Slot, u64)> = self.iter().map(|(slot, it)| (slot, key(it))).collect();
        let mut index = Index::default();
        let rehash = |slot| self.get(slot).map_or(0, key);
        index.reserve(keys.len(), rehash);
        for (slot, key) in keys {
            index.insert(key, slot, rehash);
        }
        self.index = index;
    }

    /// Returns the slot of the member called `name`.
    pub(crate) fn find(&self, name: RawName<'_>) -> Option<Slot> {
        let key = hash(&self.hasher, name);
        let is_named = |slot| self.get(slot).is_some_and(|it| name == it.profile.name);
        self.index
            .find(key, is_named)
            .or_else(|| self.base.find(key, is_named))
    }

    /// Like [`find`](Self::find), but tries `near` first. A peer's table usually has the same
    /// order.
    pub(crate) fn find_near(&self, near: Slot, name: RawName<'_>) -> Option<Slot> {
        let there = self.get(near);
        match there.is_some_and(|record| name == record.profile.name) {
            true => Some(near),
            false => self.find(name),
        }
    }

    #[inline]
    pub(crate) fn get(&self, slot: Slot) -> Option<&Record> {
        self.pages.get(slot)
    }

    /// [Prefetches](prefetch) what no other table shares, before this many members are updated.
    pub(crate) fn warm_cache(&self, updates: usize) {
        read_ahead(&self.pages.stored, updates, |it| Arc::as_ptr(it).addr());
        self.ages.warm_cache(updates);
    }

    /// Reserves index capacity for `more` members.
    pub(crate) fn reserve(&mut self, more: usize) {
        let pages = &self.pages;
        let hasher = &self.hasher;
        self.index.reserve(more, rehash(pages, hasher));
    }

    /// Adds an unknown member.
    pub(crate) fn insert(&mut self, record: Record) -> Slot {
        #[cfg(any(test, debug_assertions))]
        assert!(
            self.find((&record.profile.name).into()).is_none(),
            "names are unique"
        );
        let slot = self.free.pop().unwrap_or_else(|| {
            let slot = self.slots + u32::from(self.slots as usize % STEP == PAGE);
            self.slots = slot + 1;
            slot
        });
        let key = hash(&self.hasher, (&record.profile.name).into());
        self.write(slot, Some(record));
        let pages = &self.pages;
        let hasher = &self.hasher;
        self.index.insert(key, slot, rehash(pages, hasher));
        slot
    }

    /// Removes a member, freeing its slot.
    pub(crate) fn remove(&mut self, slot: Slot) -> Option<Record> {
        let record = self.get(slot)?.clone();
        let key = hash(&self.hasher, (&record.profile.name).into());
        self.index.remove(key, slot);
        self.write(slot, None);
        self.ages.remove(slot);
        self.free.push(slot);
        Some(record)
    }

    /// Sets a member's state and incarnation, and records the time if the state changes.
    pub(crate) fn set_state(&mut self, slot: Slot, state: State, incarnation: u32, now: Instant) {
        let Some(mut record) = self.get(slot).cloned() else {
            return;
        };
        if record.state() != state {
            let had_left = record.status() == Status::Left;
            record.set_state(state);
            match state {
                State::Alive => self.ages.remove(slot),
                _ if had_left && record.status() == Status::Left => {}
                _ => self.reset_age(slot, now),
            }
        } else if state == State::Suspect && record.incarnation != incarnation {
            // The member has refuted in between, so this is another suspicion.
            self.reset_age(slot, now);
        }
        record.incarnation = incarnation;
        self.write(slot, Some(record));
    }

    /// Sets a member's intent, and records the time if its status changes.
    pub(crate) fn set_intent(&mut self, slot: Slot, intent: Intent, now: Instant) {
        let record = self.get(slot).filter(|it| it.intent != intent);
        let Some(mut record) = record.cloned() else {
            return;
        };
        let before = record.status();
        let state = record.state();
        record.intent = intent;
        if record.status() != before {
            record.set_state(state);
            if state != State::Alive {
                self.reset_age(slot, now);
            }
        }
        self.write(slot, Some(record));
    }

    /// Replaces a member's profile. The name must be the same.
    pub(crate) fn set_profile(&mut self, slot: Slot, profile: Arc<Profile>) {
        self.update(slot, |record| {
            #[cfg(any(test, debug_assertions))]
            assert_eq!(record.profile.name, profile.name, "a record keeps its name");
            record.profile = profile;
        });
    }

    fn update(&mut self, slot: Slot, change: impl FnOnce(&mut Record)) {
        if let Some(mut record) = self.get(slot).cloned() {
            change(&mut record);
            self.write(slot, Some(record));
        }
    }

    /// Replaces a record, and keeps the counts and digests consistent with it.
    fn write(&mut self, slot: Slot, record: Option<Record>) {
        let old = self.get(slot);
        let new = record.as_ref();
        let counted = |it: &Record| (it.state(), it.is_leaving());
        let before = old.map(counted);
        let after = new.map(counted);
        if !old
            .zip(new)
            .is_some_and(|(old, new)| Digests::are_equal(old, new))
        {
            let digests = |it: Option<&Record>| it.map(Digests::of).unwrap_or_default();
            let (old, new) = (digests(old), digests(new));
            self.digests.replace(old, new);
        }
        if let Some((state, is_leaving)) = before {
            self.counts[state as usize] -= 1;
            self.leaving -= u32::from(is_leaving);
        }
        if let Some((state, is_leaving)) = after {
            self.counts[state as usize] += 1;
            self.leaving += u32::from(is_leaving);
        }
        let not_alive = self.len() - self.count(State::Alive);
        self.ages.fit(not_alive, self.slots as usize);
        let is_pooled = self.slots as usize >= MIN_POOLED;
        let pool = self.pool.as_ref().filter(|_| is_pooled);
        self.pages.write(slot, record, pool);
    }

    /// Notes that another address claims the name of a member.
    pub(crate) fn claim(&mut self, slot: Slot) {
        if self.get(slot).is_some_and(|it| !it.is_claimed()) {
            self.update(slot, Record::claim);
        }
    }

    /// Forgets a claim to the name of a member.
    #[inline]
    pub(crate) fn dismiss_claim(&mut self, slot: Slot) {
        if self.get(slot).is_some_and(Record::is_claimed) {
            self.update(slot, Record::dismiss_claim);
        }
    }

    /// Returns a hash of all records and their slots. It is only meaningful within a process.
    pub(crate) fn identity(&self) -> u64 {
        self.pages.identity()
    }

    /// All members, in slot order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (Slot, &Record)> {
        self.pages.iter()
    }

    /// Returns the live members that support the tree, sorted by position. The result does not depend on the
    /// slots, so all tables with those members share it. Only the names and positions in it are current.
    pub(crate) fn ring(&self) -> Arc<[Arc<Profile>]> {
        let sort = || {
            let mut members = Vec::with_capacity(self.live());
            self.iter()
                .filter(|(_, record)| record.state().is_live() && record.profile.tree)
                .for_each(|(_, it)| members.push((it.profile.position, &it.profile)));
            members.sort_unstable_by(|(position, profile), (other_position, other)| {
                let by_name = || profile.name.cmp(&other.name);
                position.cmp(other_position).then_with(by_name)
            });
            members.iter().map(|(_, it)| Arc::clone(it)).collect()
        };
        match &self.pool {
            Some(pool) => pool.ring(self.digests.ring, sort),
            None => sort(),
        }
    }

    /// Returns an upper bound on all slots.
    pub(crate) fn slots(&self) -> u32 {
        self.slots
    }

    /// Returns the number of members in any state.
    pub(crate) fn len(&self) -> usize {
        self.counts.iter().sum::<u32>() as usize
    }

    pub(crate) fn count(&self, state: State) -> usize {
        self.counts[state as usize] as usize
    }

    /// Returns the number of alive or suspect members.
    pub(crate) fn live(&self) -> usize {
        self.count(State::Alive) + self.count(State::Suspect)
    }

    /// Returns the number of live members with a leave intent.
    pub(crate) fn leaving(&self) -> usize {
        self.leaving as usize
    }

    /// Returns a hash of the names and addresses of the alive members.
    pub(crate) fn digest(&self) -> u64 {
        self.digests.view
    }

    /// Returns a hash of the live members with their incarnations and leave intents.
    pub(crate) fn live_digest(&self) -> u64 {
        self.digests.live
    }

    /// Returns a hash of the metadata of all live members.
    pub(crate) fn meta_digest(&self) -> u64 {
        self.digests.meta
    }

    /// Returns how many live members do not support the broadcast tree.
    pub(crate) fn legacy(&self) -> usize {
        self.digests.legacy as usize
    }

    /// Returns how many live members do not support batches. That includes all legacy members.
    pub(crate) fn unbatched(&self) -> usize {
        self.digests.unbatched as usize
    }

    /// Returns `true` if some member asks for a reap timeout of its own.
    pub(crate) fn has_own_timeouts(&self) -> bool {
        self.digests.own_timeouts > 0
    }

    /// Returns a number that grows whenever the live members, their positions or their capabilities change.
    pub(crate) fn epoch(&self) -> u64 {
        self.digests.epoch
    }
}

/// Returns the name hash of an occupied slot.
fn rehash(pages: &Pages, hasher: &FixedState) -> impl Fn(Slot) -> u64 {
    |slot| {
        let record = pages.get(slot);
        record.map_or(0, |record| hash(hasher, (&record.profile.name).into()))
    }
}

fn hash(hasher: &FixedState, name: RawName<'_>) -> u64 {
    // The name is the only input, so it needs no length prefix.
    let mut hasher = hasher.build_hasher();
    hasher.write(name.as_bytes());
    hasher.finish()
}
