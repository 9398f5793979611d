//! Lets an application commit its work together with the node's event cursors.

use std::convert::Infallible;

use async_channel::{Receiver, Sender};

use super::{Store, Transaction};

/// The node's event cursors at one position in its event stream.
#[derive(Debug)]
#[must_use = "every checkpoint must be committed, in order"]
pub struct Checkpoint {
    /// The number of user events that precede it.
    pub(crate) position: u64,
    pub(crate) cursors: Transaction,
    pub(crate) store: Store,
    /// A stopping node waits until this is dropped.
    pub(crate) _pending: Sender<Infallible>,
}

impl Checkpoint {
    /// Writes the cursors and `work` as one transaction. Once that is committed, a restart does not deliver
    /// the preceding events again.
    pub fn commit(self, mut work: Transaction) {
        work.extend(self.cursors);
        self.store.write(work);
    }
}

/// The checkpoints of a node, returned by [`Store::checkpoints`].
///
/// Positions are [those](crate::Events::position) of the subscription that starts with the node. A
/// checkpoint follows every user event within milliseconds.
#[derive(Debug)]
pub struct Checkpoints {
    pub(super) queue: Receiver<Checkpoint>,
    pub(super) next: Option<Checkpoint>,
}

impl Checkpoints {
    /// Returns the next checkpoint if it is at or before `position`. Call this between receiving an
    /// event and processing it, with the position before the event, so that no work is committed
    /// without its cursor.
    pub fn try_reached(&mut self, position: u64) -> Option<Checkpoint> {
        self.next = self.next.take().or_else(|| self.queue.try_recv().ok());
        self.next.take_if(|next| next.position <= position)
    }

    /// Waits until [`try_reached`](Self::try_reached) succeeds, which may be never. Cancel safe.
    pub async fn reached(&mut self, position: u64) -> Checkpoint {
        if self.next.is_none() {
            self.next = self.queue.recv().await.ok();
        }
        match self.try_reached(position) {
            Some(checkpoint) => checkpoint,
            None => std::future::pending().await,
        }
    }
}
