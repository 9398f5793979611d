//! The choice of the root: the member that collects updates and broadcasts them.
//!
//! It is the member with the lowest name hash that is no suspect, and acknowledges reports promptly. Nodes
//! with equal views choose the same one, and so does each side of a partition. Several roots at once cost
//! traffic, and nothing else.
//!
//! A member that has only just become live comes last, because its view is not that of this node's peers.
//! When a partition heals, each side thus keeps its root until it has caught up with the other.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::broadcast::Broadcast;
use crate::context::Cx;
use crate::member::Slot;
use crate::membership::Members;
use crate::membership::table::record::{Record, State};
use crate::time::Instant;

/// The members that are tried in turn. A side with a tenth of the cluster has one of them in 97 %
/// of all partitions.
const CANDIDATES: usize = 32;

/// Probe intervals in which a member that has become live catches up with this node's view. Until then it comes last.
const CATCH_UP_PROBES: u32 = 12;

/// A cache of the live members with the lowest name hashes, in that order. It includes those that cannot
/// be roots now, because a leave can be refuted and an agent upgraded.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Roots(Vec<Candidate>);

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Candidate {
    /// The hash of its name.
    id: u64,
    slot: Slot,
    recent_until: Instant,
}

impl Candidate {
    /// Returns its record, if it is still live.
    fn record<'a>(&self, members: &'a Members) -> Option<&'a Record> {
        let record = members.get(self.slot)?;
        (record.profile.id == self.id && record.state().is_live()).then_some(record)
    }

    fn is_recent(&self, cx: &Cx) -> bool {
        cx.now < self.recent_until
    }
}

impl Roots {
    /// Returns the root, which may be this node. With a `rank` above zero, returns one of its successors.
    pub(super) fn choose<'a>(
        &mut self,
        rank: usize,
        members: &'a Members,
        tree: &Broadcast,
        cx: &Cx,
    ) -> Option<(Slot, &'a Record)> {
        let live = self.0.iter().filter_map(|it| it.record(members)).count();
        if live <= CANDIDATES * 3 / 4 {
            self.refill(members);
        }
        let established = self.0.iter().filter(|it| !it.is_recent(cx));
        let recent = self.0.iter().filter(|it| it.is_recent(cx));
        established
            .chain(recent)
            .filter_map(|it| Some((it.slot, it.record(members)?)))
            .filter(|(_, it)| it.state() == State::Alive && !it.is_leaving() && it.profile.batches)
            .filter(|(_, it)| {
                !cx.is_ailing(it.profile.addr) && !tree.is_unresponsive(it.profile.id, cx)
            })
            .nth(rank)
    }

    /// Reads the candidates from the member table.
    fn refill(&mut self, members: &Members) {
        let live = members.table().iter().filter(|it| it.1.state().is_live());
        let mut first = Vec::with_capacity(members.table().live());
        live.for_each(|(slot, it)| first.push((it.profile.id, slot)));
        if first.len() > CANDIDATES {
            first.select_nth_unstable(CANDIDATES);
            first.truncate(CANDIDATES);
        }
        first.sort_unstable();
        let candidate = |&(id, slot): &(u64, Slot)| {
            let known = self.0.iter().find(|it| it.id == id);
            Candidate {
                id,
                slot,
                recent_until: known.map_or(Instant::ZERO, |it| it.recent_until),
            }
        };
        self.0 = first.iter().map(candidate).collect();
    }

    /// Considers a member that has become live.
    pub(super) fn on_arrival(&mut self, id: u64, slot: Slot, cx: &Cx) {
        if self.0.last().is_none_or(|last| last.id < id) {
            return;
        }
        self.0.retain(|it| it.slot != slot);
        let candidate = Candidate {
            id,
            slot,
            recent_until: cx.now + cx.params.probe_interval * CATCH_UP_PROBES,
        };
        let index = self.0.partition_point(|it| it.id < id);
        self.0.insert(index, candidate);

        // Recent members must not displace the others, so each kind has its own limit.
        let mut counts = [0, 0];
        self.0.retain(|it| {
            let count = &mut counts[usize::from(it.is_recent(cx))];
            *count += 1;
            *count <= CANDIDATES
        });
    }
}
