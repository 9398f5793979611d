//! A page of records: the unit that the tables of one process share.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::array;
use core::hash::BuildHasher;

use foldhash::quality::FixedState;
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use super::pool::ProfilePool;
use super::record::Record;

/// Records per page. With 63 instead of 64, a page and its [`Arc`] header fit the allocator's size
/// class of 1,536 bytes.
pub(super) const PAGE: usize = 63;

#[derive(Debug, Clone)]
#[repr(C)]
pub(super) struct Page {
    /// The sum of the records' hashes. It covers the addresses of their profiles, so it is only
    /// meaningful within a process, and never affects an output.
    pub(super) hash: u64,
    pub(super) records: [Option<Record>; PAGE],
}

impl Page {
    pub(super) fn new(mut records: impl Iterator<Item = Option<Record>>) -> Self {
        let records: [_; PAGE] = array::from_fn(|_| records.next().flatten());
        let hashes = (0..).zip(&records).map(|(at, it)| hash(at, it.as_ref()));
        Self {
            hash: hashes.fold(0, u64::wrapping_add),
            records,
        }
    }

    /// Replaces a record. With a pool, the page is copied only if no other table has made the same
    /// change.
    pub(super) fn write(
        page: &mut Arc<Self>,
        at: usize,
        record: Option<Record>,
        pool: Option<(&ProfilePool, usize)>,
    ) {
        let others = page.hash.wrapping_sub(hash(at, page.records[at].as_ref()));
        let sum = others.wrapping_add(hash(at, record.as_ref()));
        if let Some(shared) = pool.and_then(|(pool, _)| pool.page(sum)) {
            *page = shared;
            return;
        }
        let own = Arc::make_mut(page);
        own.hash = sum;
        own.records[at] = record;
        Self::share(page, pool);
    }

    /// Replaces a page by the equal one in the pool, or adds it there.
    pub(super) fn share(page: &mut Arc<Self>, pool: Option<(&ProfilePool, usize)>) {
        let Some((pool, members)) = pool else { return };
        match pool.page(page.hash) {
            Some(shared) => *page = shared,
            None => pool.add_page(page, members),
        }
    }
}

fn hash(at: usize, record: Option<&Record>) -> u64 {
    record.map_or(0, |it| FixedState::default().hash_one((at, it.identity())))
}

impl Serialize for Page {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.records[..].serialize(serializer)
    }
}

impl<'de> Deserialize<'de> for Page {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        Ok(Self::new(Vec::deserialize(deserializer)?.into_iter()))
    }
}
