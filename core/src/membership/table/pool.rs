//! Interning of immutable data for the nodes of one process.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use core::hash::{BuildHasher, Hash};

use foldhash::quality::FixedState;
use hashbrown::HashTable;
use spin::Mutex;

use super::page::Page;
use crate::member::{Name, Profile};
use crate::user_event::UserEvent;
use crate::wire::message::Alive;

/// Interns member profiles, member tables and user events for the nodes of one process.
///
/// Without a pool, each node of a simulation stores every member's name, address and tags. Sharing
/// a pool does not affect behaviour. Clones refer to the same pool, and unused entries are freed
/// whenever it has doubled in size.
#[derive(Debug, Clone, Default)]
pub struct ProfilePool(Arc<Sets>);

/// See [`Table::ring`](super::Table::ring).
type Ring = Arc<[Arc<Profile>]>;

#[derive(Debug, Default)]
struct Sets {
    profiles: Mutex<Set<Profile>>,
    pages: Mutex<Set<Page>>,
    names: Mutex<Set<str>>,
    payloads: Mutex<Set<[u8]>>,
    rings: Mutex<BTreeMap<u64, Ring>>,
}

impl ProfilePool {
    /// Creates an empty pool.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Returns the pooled profile for an announcement, creating it if necessary.
    pub(crate) fn intern(&self, name: &Name, alive: &Alive<'_>) -> Arc<Profile> {
        // Profiles rarely share a name, so only the name is hashed.
        let key = hash(&**name);
        let mut pool = self.0.profiles.lock();
        let found = pool.find(key, |profile| matches(profile, alive));
        found.unwrap_or_else(|| {
            let rehash = |profile: &Profile| hash(&*profile.name);
            pool.insert(key, Arc::new(profile(name.clone(), alive)), rehash)
        })
    }

    /// Replaces an event's name and payload by the pooled ones.
    pub(crate) fn share_event(&self, event: &mut UserEvent) {
        self.0.names.lock().share(&mut event.name);
        self.0.payloads.lock().share(&mut event.payload);
    }

    /// Returns the pooled page with this hash.
    pub(super) fn page(&self, hash: u64) -> Option<Arc<Page>> {
        self.0.pages.lock().find(hash, |page| page.hash == hash)
    }

    pub(super) fn add_page(&self, page: &Arc<Page>) {
        let mut pool = self.0.pages.lock();
        pool.insert(page.hash, Arc::clone(page), |page| page.hash);
    }

    /// Returns the pooled ring with this digest, sorting it if necessary.
    pub(super) fn ring(&self, digest: u64, sort: impl FnOnce() -> Ring) -> Ring {
        let mut rings = self.0.rings.lock();
        // While views differ there are many rings, so only some new ones pay for a sweep.
        if digest.is_multiple_of(RINGS_PER_SWEEP) && !rings.contains_key(&digest) {
            rings.retain(|_, ring| Arc::strong_count(ring) > 1);
        }
        Arc::clone(rings.entry(digest).or_insert_with(sort))
    }
}

fn hash<T: Hash + ?Sized>(value: &T) -> u64 {
    FixedState::default().hash_one(value)
}

const RINGS_PER_SWEEP: u64 = 16;

/// A set of interned values.
#[derive(Debug)]
struct Set<T: ?Sized> {
    table: HashTable<Arc<T>>,
    /// The size at which unused values are freed.
    sweep_at: usize,
}

impl<T: ?Sized> Default for Set<T> {
    fn default() -> Self {
        Self {
            table: HashTable::new(),
            sweep_at: 0,
        }
    }
}

impl<T: ?Sized> Set<T> {
    fn find(&self, key: u64, same: impl Fn(&T) -> bool) -> Option<Arc<T>> {
        self.table.find(key, |value| same(value)).cloned()
    }

    fn insert(&mut self, key: u64, value: Arc<T>, rehash: impl Fn(&T) -> u64) -> Arc<T> {
        if self.table.len() >= self.sweep_at {
            self.table.retain(|value| Arc::strong_count(value) > 1);
            self.sweep_at = self.table.len() * 2;
            // A sweep takes time in proportion to the capacity.
            self.table.shrink_to(self.sweep_at, |value| rehash(value));
        }
        let rehash = |value: &Arc<T>| rehash(value);
        self.table.insert_unique(key, Arc::clone(&value), rehash);
        value
    }
}

impl<T: ?Sized + Hash + Eq> Set<T> {
    fn share(&mut self, value: &mut Arc<T>) {
        let key = hash(&**value);
        let found = self.find(key, |it| *it == **value);
        *value = found.unwrap_or_else(|| self.insert(key, Arc::clone(value), hash));
    }
}

/// Returns `true` if the profile equals the announcement.
pub(crate) fn matches(profile: &Profile, alive: &Alive<'_>) -> bool {
    alive.name == profile.name
        && profile.addr == alive.addr
        && profile.meta() == alive.meta
        && profile.versions == alive.versions
}

pub(crate) fn profile(name: Name, alive: &Alive<'_>) -> Profile {
    Profile::new(name, alive.addr, alive.versions, alive.meta)
}
