//! Batched prefetching. Each loop takes one step for all members, so the cache misses overlap.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hint::black_box;

use super::{STEP, Table, hash};
use crate::member::Slot;
use crate::message::RawName;

impl Table {
    /// Returns the probable slots of these members. An unknown name gives an arbitrary slot.
    pub(crate) fn likely_slots(&self, names: &[RawName<'_>]) -> Vec<Slot> {
        let keys: Vec<u64> = names.iter().map(|it| hash(&self.hasher, *it)).collect();
        let index = if self.base.len() > self.index.len() {
            &self.base
        } else {
            &self.index
        };
        keys.iter().for_each(|key| index.prefetch(*key));
        let slot = |key: &u64| index.find(*key, |_| true).unwrap_or(0);
        keys.iter().map(slot).collect()
    }

    /// Prefetches records and then their profiles.
    pub(crate) fn prefetch(&self, slots: &[Slot]) {
        let records = || slots.iter().filter_map(|slot| self.get(*slot));
        black_box(records().fold(0, |all, it| all ^ it.incarnation));
        for record in records() {
            black_box((record.profile.name.len(), record.profile.extended));
        }
    }

    /// Prefetches the reference counts that a change and its event touch.
    pub(crate) fn prefetch_for_writing(&self, slots: &[Slot]) {
        for &slot in slots {
            black_box(self.pages.get(slot as usize / STEP).map(Arc::strong_count));
            black_box(self.get(slot).map(|it| Arc::strong_count(&it.profile)));
        }
    }
}
