//! Passes membership updates on, by gossip or in batches.

use super::Spreader;
use crate::batch::{Changes, uses_batches};
use crate::gossip::accusation;
use crate::intent::{Intent, QueuedIntent};
use crate::member::{Name, Slot};
use crate::membership::suspicion::accuser::Accuser;
use crate::membership::{Change, Source};
use crate::wire::message::Message;

impl Spreader<'_> {
    /// Passes a change of a member's state on, by gossip or in a batch.
    #[inline]
    pub(crate) fn spread_change(&mut self, change: &Change, source: Source) {
        let me = Accuser::member(self.cx.me);
        let (slot, by, source) = match *change {
            // The update is written when it is sent, and the member may have failed by then. This node is the
            // accuser, because a dead message in the member's own name would be a leave.
            Change::Alive { slot, .. } => (slot, me, source),
            Change::Suspected { slot, by }
            | Change::Confirmed { slot, by }
            | Change::Gone { slot, by, .. } => (slot, by, source),
            Change::RefutedHere { .. } => (self.cx.me, me, Source::Local),
            Change::None
            | Change::Claimed { .. }
            | Change::Intent { .. }
            | Change::DepartedAgain => return,
        };
        let uses_batches = uses_batches(self.members, self.cx);
        // Only gossip needs confirmations. With batches, every node verifies the verdict instead.
        let is_confirmation = matches!(change, Change::Confirmed { .. });
        if !is_confirmation && (uses_batches || source == Source::Report) {
            let changes = Changes::of(change, slot, by);
            self.batcher.push(slot, changes, source, self.cx);
        }
        if !uses_batches {
            self.gossip.broadcast(slot, by, self.cx);
        } else if !is_confirmation && self.members.table().unbatched() > 0 {
            self.forward_update(slot, by);
        }
    }

    /// Sends a member's state to the members without batches whose gateway this node is.
    fn forward_update(&mut self, slot: Slot, by: Accuser) {
        let (members, cx) = (self.members, &mut *self.cx);
        let Some(record) = members.get(slot) else {
            return;
        };
        let by = || members.name_of(by).unwrap_or(&members.own(cx).profile.name);
        let update = accusation(record, by).unwrap_or(Message::Alive(record.alive()));
        self.legacy
            .updates
            .forward(&update, self.broadcast, members, cx);
    }

    /// Passes an intent on. `slot` is `None` if its member is unknown.
    pub(crate) fn spread_intent(&mut self, slot: Option<Slot>, it: QueuedIntent, source: Source) {
        // Batches are written from the table, which has neither unknown members nor prunes. The join
        // intent of an unknown member follows with its announcement.
        let is_unlisted = it.prune || slot.is_none() && it.intent.is_leave();
        let is_gossiped =
            !uses_batches(self.members, self.cx) || is_unlisted && source != Source::Cluster;
        if let Some(slot) = slot
            && (!is_gossiped || source == Source::Report)
        {
            self.batcher.push(slot, Changes::INTENT, source, self.cx);
        }
        if is_gossiped {
            return self.gossip.queue_intent(it, self.cx);
        }
        let message = Message::Serf(it.message());
        self.legacy
            .updates
            .forward(&message, self.broadcast, self.members, self.cx);
    }

    /// Broadcasts this node's join intent.
    pub(crate) fn spread_join(&mut self, intent: Intent) {
        match uses_batches(self.members, self.cx) {
            true => self
                .batcher
                .push(self.cx.me, Changes::JOIN, Source::Local, self.cx),
            false => self.gossip_intent(self.cx.name.clone(), intent, false),
        }
    }

    /// Gossips an intent, whatever the size of the cluster.
    pub(crate) fn gossip_intent(&mut self, name: Name, intent: Intent, prune: bool) {
        let queued = QueuedIntent {
            name,
            intent,
            prune,
        };
        self.gossip.queue_intent(queued, self.cx);
    }
}
