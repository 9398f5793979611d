//! Whom a node dials to find those again that it has lost (wire-protocol reference, section 8.10).

use core::net::SocketAddr;

use super::PushPull;
use crate::context::Cx;
use crate::member::Status;
use crate::membership::order::Order;
use crate::membership::table::record::State;
use crate::membership::{Members, same_endpoint};
use crate::wire::Wire;

/// Of a longer list of seeds, as many are kept; those that answered come first.
const KEPT_SEEDS: usize = 16;

impl PushPull {
    /// Returns a failed member to dial, with a probability that grows with their share. This heals
    /// a partition that outlasts the gossip to dead members.
    ///
    /// Members take turns, so that those that are gone for good cannot hide a reachable one.
    pub(crate) fn lost_member(&mut self, members: &Members, cx: &Cx) -> Option<(SocketAddr, Wire)> {
        let failed = members.table().count(State::Dead) as u64;
        let live = members.table().live().max(1) as u64;
        if failed == 0 || self.rng.below(live) >= failed {
            return None;
        }
        let failed = |slot| members.get(slot).filter(|it| it.status() == Status::Failed);
        let lost = self.dial_order.find_map(failed).or_else(|| {
            self.dial_order = Order::new(self.dial_key, members.table().slots());
            self.dial_order.find_map(failed)
        })?;
        Some((lost.profile.addr, cx.dial_wire(lost)))
    }

    /// Returns a seed at which this node knows no member, if it is this node's turn to dial one.
    /// That finds members that have moved or been forgotten during a partition.
    ///
    /// Among `n` live members, each has a turn every `n` calls. Turns cost as much as random draws,
    /// but bound the wait in a small group.
    pub(crate) fn lost_seed(&mut self, members: &Members) -> Option<(SocketAddr, Wire)> {
        let live = members.table().live().max(1) as u64;
        self.seed_turn += 1;
        if self.seeds.is_empty() || !self.seed_turn.is_multiple_of(live) {
            return None;
        }
        let mut lost = self.seeds.clone();
        for (_, record) in members.table().iter() {
            lost.retain(|(seed, _)| !same_endpoint(record.profile.addr, *seed));
        }
        let index = self.seed_turn / live % lost.len().max(1) as u64;
        lost.get(index as usize).copied()
    }

    /// Keeps the seeds of a join that somebody has answered, before those of joins before it; each with
    /// its wire, as an agent of the reference system logs an error whenever it is dialled in the other.
    pub(crate) fn keep_seeds(&mut self, seeds: impl Iterator<Item = (SocketAddr, Wire)>) {
        let before = core::mem::take(&mut self.seeds);
        for (seed, wire) in seeds.chain(before) {
            let kept = self.seeds.iter().any(|(kept, _)| *kept == seed);
            if self.seeds.len() < KEPT_SEEDS && !kept {
                self.seeds.push((seed, wire));
            }
        }
        self.seeds.shrink_to_fit();
    }

    #[cfg(test)]
    pub(crate) fn seeds(&self) -> &[(SocketAddr, Wire)] {
        &self.seeds
    }
}
