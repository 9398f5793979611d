//! The choice of the root: the member that collects updates and broadcasts them.
//!
//! It is the live member with the lowest name hash that acknowledges reports promptly. Nodes with
//! equal views choose the same one, and so does each side of a partition. Several roots at once cost
//! traffic, and nothing else.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::broadcast::Broadcast;
use crate::context::Cx;
use crate::member::Slot;
use crate::membership::Members;
use crate::membership::table::record::Record;

/// The members that are tried in turn. A side with a tenth of the cluster has one of them in 97 %
/// of all partitions.
const CANDIDATES: usize = 32;

/// A cache of the candidates, with their name hashes, in order.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Roots(Vec<(u64, Slot)>);

impl Roots {
    /// Returns the reachable candidates in order. The first is the root, which may be this node.
    pub(super) fn candidates<'a>(
        &mut self,
        members: &'a Members,
        broadcast: &Broadcast,
        cx: &Cx,
    ) -> impl Iterator<Item = (Slot, &'a Record)> {
        let lookup = move |&(id, slot): &(u64, Slot)| {
            let record = members.get(slot)?;
            (record.profile.id == id && is_eligible(record)).then_some((slot, record))
        };
        if self.0.iter().filter_map(lookup).count() <= CANDIDATES * 3 / 4 {
            let eligible = members.table().iter().filter(|it| is_eligible(it.1));
            let mut all: Vec<_> = eligible.map(|(slot, it)| (it.profile.id, slot)).collect();
            if all.len() > CANDIDATES {
                all.select_nth_unstable(CANDIDATES);
            }
            self.0 = all[..all.len().min(CANDIDATES)].to_vec();
            self.0.sort_unstable();
        }
        let candidates = self.0.iter().filter_map(lookup);
        candidates.filter(|(_, it)| !broadcast.is_unresponsive(it.profile.id, cx))
    }

    /// Considers a member that has become live.
    pub(super) fn on_arrival(&mut self, id: u64, slot: Slot) {
        if self.0.last().is_some_and(|last| id < last.0)
            && let Err(index) = self.0.binary_search(&(id, slot))
        {
            self.0.insert(index, (id, slot));
            self.0.truncate(CANDIDATES);
        }
    }
}

fn is_eligible(record: &Record) -> bool {
    record.state().is_live() && record.profile.batches && !record.is_leaving()
}
