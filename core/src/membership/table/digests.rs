//! Incremental hashes of the member table.

use alloc::sync::Arc;
use core::hash::BuildHasher;

use foldhash::quality::FixedState;
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::record::Record;

/// Contributions to a table's digests. They are summed, so that one can be subtracted.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Digests {
    /// See [`super::Table::digest`].
    pub(super) view: u64,
    /// See [`super::Table::live_digest`]. The hash is part of the wire format.
    pub(super) live: u64,
    /// See [`super::Table::meta_digest`].
    pub(super) meta: u64,
    /// See [`super::Table::legacy`].
    pub(super) legacy: u32,
    /// See [`super::Table::unbatched`].
    pub(super) unbatched: u32,
    /// See [`super::Table::has_own_timeouts`].
    pub(super) own_timeouts: u32,
    /// For one record, a nonzero number that changes with its place on the ring. For the table, see
    /// [`super::Table::epoch`].
    pub(super) epoch: u64,
    /// A hash of the names and positions on the ring.
    pub(super) ring: u64,
}

impl Record {
    /// Returns what the member would add to [`super::Table::live_digest`].
    pub(crate) fn live_share(&self) -> u64 {
        Digests::of(self).live
    }

    /// Returns what the member would add to [`super::Table::meta_digest`].
    pub(crate) fn meta_share(&self) -> u64 {
        let hash = u64::from(self.state().is_live()) * u64::from(self.profile.meta_hash);
        hash.wrapping_mul(self.profile.id | 1)
    }
}

impl Digests {
    /// Returns `true` if two records of a member are sure to have the same digests, as when it becomes a
    /// suspect. It is much cheaper than computing them.
    pub(super) fn are_equal(one: &Record, other: &Record) -> bool {
        Arc::ptr_eq(&one.profile, &other.profile)
            && one.incarnation == other.incarnation
            && one.state().is_live() == other.state().is_live()
            && one.intent.is_leave() == other.intent.is_leave()
    }

    #[inline]
    pub(super) fn of(record: &Record) -> Self {
        let own_timeouts = u32::from(record.profile.has_own_timeout);
        if !record.state().is_live() {
            return Self {
                own_timeouts,
                ..Self::default()
            };
        }
        let name = &record.profile.name;
        let place = (record.profile.id, record.profile.position);
        let is_leaving = record.is_leaving();
        let live = u64::from(record.incarnation) << 1 | u64::from(is_leaving);
        Self {
            view: match is_leaving {
                true => 0,
                false => record.profile.view_share,
            },
            live: xxh3_64_with_seed(name.as_bytes(), live),
            meta: record.meta_share(),
            legacy: u32::from(!record.profile.tree),
            unbatched: u32::from(!record.profile.batches),
            epoch: record.profile.position.max(1),
            own_timeouts,
            ring: match record.profile.tree {
                true => FixedState::with_seed(0).hash_one(place),
                false => 0,
            },
        }
    }

    pub(super) fn replace(&mut self, before: Self, after: Self) {
        self.view = self.view.wrapping_sub(before.view).wrapping_add(after.view);
        self.live = self.live.wrapping_sub(before.live).wrapping_add(after.live);
        self.meta = self.meta.wrapping_sub(before.meta).wrapping_add(after.meta);
        self.ring = self.ring.wrapping_sub(before.ring).wrapping_add(after.ring);
        self.legacy = self.legacy - before.legacy + after.legacy;
        self.unbatched = self.unbatched - before.unbatched + after.unbatched;
        self.own_timeouts = self.own_timeouts - before.own_timeouts + after.own_timeouts;
        let place = |it: Self| (it.epoch, it.legacy, it.unbatched);
        self.epoch += u64::from(place(before) != place(after));
    }
}
