//! The pages of records: the unit that the tables of one process share.
//!
//! A batch is sorted, so it writes to one page after another. The writes to a page are collected, and
//! stored when the next write goes elsewhere. By then another table has usually made the same changes, so
//! storing them is one lookup in the pool.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hash::{BuildHasher, Hasher};
use core::{array, iter};

use foldhash::quality::FixedState;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::pool::ProfilePool;
use super::record::Record;
use super::sparse::Sparse;
use crate::member::Slot;

/// Records per page. With 63 instead of 64, a page and its [`Arc`] header fit the allocator's size
/// class of 1,536 bytes.
pub(super) const PAGE: usize = 63;

/// The distance between the first slots of two pages.
pub(super) const STEP: usize = 64;

/// Returns the page of a slot, and its position there.
#[inline]
pub(super) const fn locate(slot: Slot) -> (usize, usize) {
    (slot as usize / STEP, slot as usize % STEP)
}

/// The inverse of [`locate`].
pub(super) const fn slot_at(page: usize, at: usize) -> Slot {
    (page * STEP + at) as Slot
}

#[derive(Debug, Clone)]
#[repr(C)]
pub(super) struct Page {
    /// The sum of the records' hashes. It covers the addresses of their profiles, so it is only
    /// meaningful within a process, and never affects an output.
    pub(super) hash: u64,
    records: [Option<Record>; PAGE],
}

impl Page {
    fn new(mut records: impl Iterator<Item = Option<Record>>) -> Self {
        let records: [_; PAGE] = array::from_fn(|_| records.next().flatten());
        let hashes = (0..).zip(&records).map(|(at, it)| hash(at, it.as_ref()));
        Self {
            hash: hashes.fold(0, u64::wrapping_add),
            records,
        }
    }

    /// Returns the hash that the page has after some writes.
    fn hash_after(&self, writes: &Sparse<Option<Record>>) -> u64 {
        writes.iter().fold(self.hash, |sum, (at, record)| {
            let others = sum.wrapping_sub(hash(at, self.records[at].as_ref()));
            others.wrapping_add(hash(at, record.as_ref()))
        })
    }
}

/// The records of a table, by slot.
#[derive(Debug, Clone, Default)]
#[repr(C)]
pub(super) struct Pages {
    pub(super) stored: Vec<Arc<Page>>,
    /// The page to which `writes` belong.
    open: usize,
    writes: Sparse<Option<Record>>,
}

impl Pages {
    #[inline]
    pub(super) fn get(&self, slot: Slot) -> Option<&Record> {
        let (page, at) = locate(slot);
        if page == self.open
            && let Some(written) = self.writes.get(at)
        {
            return written.as_ref();
        }
        self.stored.get(page)?.records.get(at)?.as_ref()
    }

    /// Replaces a record. Its page must exist, or be the next one.
    pub(super) fn write(&mut self, slot: Slot, record: Option<Record>, pool: Option<&ProfilePool>) {
        let (page, at) = locate(slot);
        if page != self.open {
            self.store(pool);
            self.open = page;
        }
        if page == self.stored.len() {
            self.stored.push(Arc::new(Page::new(iter::empty())));
        }
        self.writes.insert(at, record);
        if pool.is_none() {
            self.store(None);
        }
    }

    /// Stores the collected writes. With a pool, the page is copied only if no other table has an equal one.
    pub(super) fn store(&mut self, pool: Option<&ProfilePool>) {
        if self.writes.is_empty() {
            return;
        }
        let page = &mut self.stored[self.open];
        let hash = page.hash_after(&self.writes);
        if let Some(shared) = pool.and_then(|pool| pool.page(hash)) {
            *page = shared;
            return self.writes.clear();
        }
        let own = Arc::make_mut(page);
        own.hash = hash;
        for (at, record) in self.writes.drain() {
            own.records[at] = record;
        }
        if let Some(pool) = pool {
            pool.add_page(page);
        }
    }

    /// Returns all records, in slot order.
    pub(super) fn iter(&self) -> impl Iterator<Item = (Slot, &Record)> {
        (0..self.stored.len()).flat_map(move |page| {
            let records = self.records(page).enumerate();
            records.filter_map(move |(at, record)| Some((slot_at(page, at), record?)))
        })
    }

    /// Returns a hash of all records and their slots; see [`Page::hash`].
    pub(super) fn identity(&self) -> u64 {
        let mut hasher = FixedState::default().build_hasher();
        for (index, page) in self.stored.iter().enumerate() {
            hasher.write_u64(match index == self.open {
                true => page.hash_after(&self.writes),
                false => page.hash,
            });
        }
        hasher.finish()
    }

    /// Returns the current content of each position in a page.
    fn records(&self, page: usize) -> impl Iterator<Item = Option<&Record>> {
        let writes = (page == self.open).then_some(&self.writes);
        let stored = self.stored[page].records.iter().enumerate();
        stored.map(move |(at, stored)| writes.and_then(|it| it.get(at)).unwrap_or(stored).as_ref())
    }
}

fn hash(at: usize, record: Option<&Record>) -> u64 {
    record.map_or(0, |it| FixedState::default().hash_one((at, it.identity())))
}

impl Serialize for Pages {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let records = |page| Vec::from_iter(self.records(page));
        serializer.collect_seq((0..self.stored.len()).map(records))
    }
}

impl<'de> Deserialize<'de> for Pages {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let pages = Vec::<Vec<Option<Record>>>::deserialize(deserializer)?;
        let page = |records: Vec<_>| Arc::new(Page::new(records.into_iter()));
        Ok(Self {
            stored: pages.into_iter().map(page).collect(),
            ..Self::default()
        })
    }
}
