//! Having the processor fetch many members at once. Each loop takes one step for all of them, and none waits
//! for the one before.

use alloc::sync::Arc;
use alloc::vec::Vec;
use core::hint::black_box;

use super::{STEP, Table, hash};
use crate::member::Slot;
use crate::message::RawName;

impl Table {
    /// Where these members most likely are; any slot for one that is not known.
    pub(crate) fn likely_slots(&self, names: &[RawName<'_>]) -> Vec<Slot> {
        let keys: Vec<u64> = names.iter().map(|it| hash(&self.hasher, *it)).collect();
        keys.iter().for_each(|key| self.index.prefetch(*key));
        let slot = |key: &u64| self.index.find(*key, |_| true).unwrap_or(0);
        keys.iter().map(slot).collect()
    }

    /// Fetches records, and then their profiles.
    pub(crate) fn prefetch(&self, slots: &[Slot]) {
        let records = || slots.iter().filter_map(|slot| self.get(*slot));
        black_box(records().fold(0, |all, it| all ^ it.incarnation));
        for record in records() {
            black_box((record.profile.name.len(), record.profile.extended));
        }
    }

    /// Fetches the counts that are looked at when a record changes, and when that is reported.
    pub(crate) fn prefetch_for_writing(&self, slots: &[Slot]) {
        for &slot in slots {
            black_box(self.pages.get(slot as usize / STEP).map(Arc::strong_count));
            black_box(self.get(slot).map(|it| Arc::strong_count(&it.profile)));
        }
    }
}
