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

/// In a cluster of any size, fewer members than this are not a part of it that was cut off.
const MANY_RETURNS: usize = 64;

/// A part that was cut off is at least one in so many of all members.
const PARTS: usize = 16;

/// What a node has noticed of the end of a cut.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Healing {
    /// Until when it is taken to be recent.
    until: Instant,
    /// How many of the dead have returned, and since when they are counted.
    returned: usize,
    counted_since: Instant,
    /// When it last heard that it had been given up.
    came_back: Option<Instant>,
}

impl PushPull {
    /// True if a cut has ended a short time ago.
    pub(crate) fn is_healing(&self, cx: &Cx) -> bool {
        cx.now < self.healing.until
    }

    fn begin_healing(&mut self, cx: &Cx) {
        self.healing.until = cx.now + healing_time(cx);
    }

    /// Somebody has returned from the dead; `live` members take part.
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

    /// A peer accuses so many whom this node holds for alive, and holds for alive so many whom this node
    /// holds for dead. True if all that shows is a cut, so that nobody is to be suspected for it.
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

/// A node takes part in the gossip that heals for as long as the freshly dead are gossiped to.
fn healing_time(cx: &Cx) -> Duration {
    cx.params.gossip_to_dead
}

fn many(live: usize) -> usize {
    (live / PARTS).max(MANY_RETURNS)
}
