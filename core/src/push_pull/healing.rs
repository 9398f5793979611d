//! Recovery after a partition.
//!
//! A node that was isolated has marked some members as failed: see
//! [`on_declared_dead`](PushPull::on_declared_dead).
//!
//! After a split into large parts, each side considers the other dead. A node recognises the end of
//! such a split when many dead members return, or when it and a peer each consider many of the
//! other's live members dead. Two rules then apply for `gossip_to_dead`:
//!
//! - Gossip goes to all dead members, not only the recent ones, so that they refute sooner.
//! - A peer's claim that many members are dead raises no suspicions, which saves their traffic.

use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::PushPull;
use crate::context::Cx;
use crate::time::Instant;

/// The fewest members that count as a side of a partition.
const MANY_RETURNS: usize = 64;

/// A side of a partition has at least one in this many members.
const PARTS: usize = 16;

/// The signs that a partition has ended.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Healing {
    /// The end of the healing period.
    until: Instant,
    /// Dead members that have returned since `counted_since`.
    returned: usize,
    counted_since: Instant,
    /// When this node last reacted to being declared dead.
    came_back: Option<Instant>,
}

impl PushPull {
    /// Returns true if a partition has ended recently.
    pub(crate) fn is_healing(&self, cx: &Cx) -> bool {
        cx.now < self.healing.until
    }

    fn begin_healing(&mut self, cx: &Cx) {
        self.healing.until = cx.now + healing_time(cx);
    }

    /// Counts a dead member that has returned to a cluster of `live` members.
    pub(crate) fn count_return(&mut self, live: usize, cx: &Cx) {
        if cx.now.since(self.healing.counted_since) > healing_time(cx) {
            self.healing.counted_since = cx.now;
            self.healing.returned = 0;
        }
        self.healing.returned += 1;
        if self.healing.returned > many(live) {
            self.begin_healing(cx);
        }
    }

    /// Brings the next push/pull forward, because this node was declared dead and its own view is
    /// probably wrong too. Among members that compare no digests, the regular one is minutes away.
    pub(crate) fn on_declared_dead(&mut self, cx: &mut Cx) {
        let last = self.healing.came_back;
        if last.is_none_or(|at| cx.now.since(at) >= healing_time(cx)) {
            self.healing.came_back = Some(cx.now);
            self.exchange_once_soon(cx);
        }
    }

    /// Returns true if a peer's view differs only because of a partition, and should raise no suspicions.
    /// The peer accuses `accused` live members, and lists `returned` dead ones as alive.
    pub(crate) fn indicates_partition(
        &mut self,
        accused: usize,
        returned: usize,
        live: usize,
        cx: &Cx,
    ) -> bool {
        let many = many(live);
        if accused > many && returned > many {
            self.begin_healing(cx);
        }
        accused > many && self.is_healing(cx)
    }
}

/// Healing lasts as long as gossip to a member that has just failed.
fn healing_time(cx: &Cx) -> Duration {
    cx.params.gossip_to_dead
}

fn many(live: usize) -> usize {
    (live / PARTS).max(MANY_RETURNS)
}
