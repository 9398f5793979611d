//! Selects members to probe out of turn, because another address claims their names.

use alloc::collections::BTreeSet;
use core::mem;

use serde::{Deserialize, Serialize};

use crate::member::Slot;
use crate::membership::Members;
use crate::membership::table::record::Record;
use crate::rng::Rng;

/// The number of peers that probe a contested member per probe interval. It is enough to detect a
/// move within seconds, and few enough for a live member to answer.
const CONTESTED_PROBERS: u64 = 64;

/// The contested members that wait for a probe.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Contested {
    slots: BTreeSet<Slot>,
    /// Whether the previous probe went to a contested member.
    had_turn: bool,
    /// Whether the previous probe found the holder of a claimed name silent.
    found_move: bool,
}

impl Contested {
    pub(super) fn insert(&mut self, slot: Slot) {
        self.slots.insert(slot);
    }

    /// Records that a probe of a claimed name's holder failed.
    pub(super) const fn on_silent_holder(&mut self) {
        self.found_move = true;
    }

    /// Returns a random contested member, if it is this node's turn to probe one. That happens less
    /// often the more peers share the work.
    #[inline]
    pub(super) fn take(&mut self, members: &Members, rng: &mut Rng) -> Option<Slot> {
        // Holders that answer get at most every second probe, so that a flood of claims cannot
        // stall the round.
        let had_turn = mem::take(&mut self.had_turn);
        let found_move = mem::take(&mut self.found_move);
        if self.slots.is_empty() || had_turn && !found_move {
            return None;
        }
        let unresolved = |record: &Record| record.is_claimed() && record.state().is_live();
        self.slots
            .retain(|&slot| members.get(slot).is_some_and(unresolved));
        let count = self.slots.len() as u64;
        let draw = rng.below(members.table().live() as u64);
        if draw >= CONTESTED_PROBERS * count {
            return None;
        }
        self.had_turn = true;
        let slot = *self.slots.iter().nth((draw % count) as usize)?;
        self.slots.take(&slot)
    }
}
