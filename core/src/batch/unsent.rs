//! The updates that wait for the next report or batch, and its timer.

use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::pace::Pace;
use super::queue::{self, Changes, Queue};
use crate::context::Cx;
use crate::member::Slot;
use crate::membership::Members;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Unsent {
    pub(super) queue: Queue,
    pace: Pace,
}

impl Unsent {
    /// Queues the changes of a member, and schedules the timer.
    pub(super) fn push(&mut self, slot: Slot, changes: Changes, cx: &mut Cx) {
        queue::push(&mut self.queue, slot, changes);
        self.pace.on_queued(self.queue.len(), changes.is_urgent, cx);
    }

    /// See [`Pace::hold`].
    pub(super) fn hold(&mut self, time: Duration, cx: &Cx) {
        self.pace.hold(time, cx);
    }

    #[inline]
    pub(super) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }

    /// Returns the queue if it is time to send it, and then begins the next pause.
    pub(super) fn take_turn(&mut self, members: &Members, cx: &Cx) -> Option<&mut Queue> {
        let is_due = !self.is_empty() && self.pace.take_turn(members, cx);
        is_due.then_some(&mut self.queue)
    }

    /// Schedules the timer for the updates that remain.
    pub(super) fn watch(&self, cx: &mut Cx) {
        if !self.is_empty() {
            self.pace.watch(cx);
        }
    }
}
