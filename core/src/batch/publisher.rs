//! Broadcasts the updates that were reported to this node.
//!
//! Every node that receives a report does this, whatever its settings and its own choice of the root.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::queue;
use super::unsent::Unsent;
use super::write::{Audience, Encoded, encode};
use crate::broadcast::Broadcast;
use crate::context::Cx;
use crate::context::peer::Peer;
use crate::membership::Members;
use crate::membership::suspicion::accuser::Accuser;

/// The new members to which a root sends a batch directly. If there are more, they use repair.
const MAX_ARRIVALS: usize = 256;

/// The unit of a batch's time, in microseconds.
const TICK_MICROS: u64 = 250_000;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Publisher {
    pub(super) unsent: Unsent,
}

impl Publisher {
    pub(super) fn accusers_mut(&mut self) -> impl Iterator<Item = &mut Accuser> {
        queue::accusers_mut(&mut self.unsent.queue)
    }

    /// Broadcasts a batch if one is due, and returns the number of its updates.
    pub(super) fn flush(
        &mut self,
        members: &Members,
        tree: &mut Broadcast,
        cx: &mut Cx,
    ) -> Option<usize> {
        let mut count = None;
        if let Some(queue) = self.unsent.take_turn(members, cx) {
            let encoded = encode(queue, Audience::Cluster, members, cx);
            if !encoded.updates.is_empty() {
                broadcast(&encoded, members, tree, cx);
                count = Some(encoded.updates.len());
            }
        }
        self.unsent.watch(cx);
        count
    }
}

fn broadcast(encoded: &Encoded, members: &Members, tree: &mut Broadcast, cx: &mut Cx) {
    let name = cx.name.clone();
    let payload = encoded.payload(&name, Some(ticks(cx)));
    let updates = &encoded.updates;
    let arrivals = updates.iter().filter(|(_, changes)| changes.arrival);
    let arrivals = arrivals.filter_map(|(slot, changes)| Some((members.get(*slot)?, changes)));
    let mut excluded = Vec::from_iter(arrivals.clone().map(|(record, _)| record.profile.id));
    excluded.sort_unstable();
    tree.send_except(&payload, &excluded, members, cx);

    // Members that join together learn of each other from this batch.
    if updates.len() == 1 || excluded.len() > MAX_ARRIVALS {
        return;
    }
    for (record, changes) in arrivals {
        if changes.profile && record.profile.batches {
            tree.send(&Peer::member(&record.profile, cx), &payload, cx);
        }
    }
}

/// Returns the time of a batch that is sent now. Version 0.1.3 compares it with its own wall clock.
fn ticks(cx: &Cx) -> u8 {
    let micros = cx.wall_micros().unwrap_or(cx.now.as_nanos() / 1_000);
    (micros / TICK_MICROS) as u8
}
