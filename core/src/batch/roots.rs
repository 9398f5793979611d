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
use crate::time::Instant;

/// The members that are tried in turn. A side with a tenth of the cluster has one of them in 97 %
/// of all partitions.
const CANDIDATES: usize = 32;

/// Probe intervals for which a candidate counts as recent after it has become live.
const RECENT_PROBES: u32 = 10;

/// A cache of the first live members, with their name hashes and the time until which they are recent.
/// It includes those that cannot be roots now, because a leave can be refuted and an agent upgraded.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Roots(Vec<(u64, Slot, Instant)>);

impl Roots {
    /// Returns the reachable candidates in order. The first is the root, which may be this node.
    pub(super) fn candidates<'a>(
        &mut self,
        members: &'a Members,
        broadcast: &Broadcast,
        cx: &Cx,
    ) -> impl Iterator<Item = (Slot, &'a Record)> {
        let lookup = move |&(id, slot, _): &(u64, Slot, Instant)| {
            let record = members.get(slot)?;
            (record.profile.id == id && record.state().is_live()).then_some((slot, record))
        };
        if self.0.iter().filter_map(lookup).count() <= CANDIDATES * 3 / 4 {
            let live = members.table().iter().filter(|it| it.1.state().is_live());
            let all = live.map(|(slot, it)| (it.profile.id, slot, Instant::ZERO));
            let mut all: Vec<_> = all.collect();
            if all.len() > CANDIDATES {
                all.select_nth_unstable(CANDIDATES);
            }
            self.0 = all[..all.len().min(CANDIDATES)].to_vec();
            self.0.sort_unstable();
        }
        let able = self.0.iter().filter_map(lookup);
        let able = able.filter(|(_, it)| it.profile.batches && !it.is_leaving());
        able.filter(|(_, it)| !broadcast.is_unresponsive(it.profile.id, cx))
    }

    /// Considers a member that has become live.
    pub(crate) fn on_arrival(&mut self, id: u64, slot: Slot, cx: &Cx) {
        if self.0.last().is_some_and(|last| id <= last.0) {
            self.0.retain(|it| it.1 != slot);
            let until = cx.now + cx.params.probe_interval * RECENT_PROBES;
            self.0.push((id, slot, until));
            self.0.sort_unstable();
            self.0.truncate(CANDIDATES);
        }
    }

    /// Returns the candidates that have recently become live.
    pub(super) fn recent(&self, cx: &Cx) -> Vec<Slot> {
        let recent = self.0.iter().filter(|it| cx.now < it.2);
        recent.map(|it| it.1).collect()
    }
}
