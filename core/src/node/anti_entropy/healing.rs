//! The end of a cut.
//!
//! A node that was alone has given up some of the others by then, on no evidence but that it heard
//! nothing: see [`come_back`](AntiEntropy::come_back).
//!
//! Of large parts of a cluster each has given up the other. SWIM would find together again: whoever is
//! called dead refutes. But with thousands on either side there is more to tell at once than gossip is
//! good for (see [`batch`](crate::node::batch)); and if each word of a death raised a
//! suspicion, as it should, all would suspect all the others before they hear the refutations. So two
//! things are different for a while, once a node notices (both of them are signs of a cut that has ended:
//! that many of the dead return, and that a peer holds for alive whom this node holds for dead and the
//! other way round):
//!
//! - All that are held for dead are gossiped to, and told so, not just the freshly dead. Without that, halves of
//!   a thousand take 9 s until they agree instead of 3.5.
//! - The word of a peer that many are dead suspects nobody. Once the refutations are known to most, what
//!   remains of such words raises suspicions as always. Without that, a partition costs half as many bytes more.

use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::AntiEntropy;
use crate::node::cx::Cx;
use crate::swim::scaling::{Scale, suspicion_timeouts};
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

impl AntiEntropy {
    /// True if a cut has ended a short time ago.
    pub(in crate::node) fn is_healing(&self, cx: &Cx) -> bool {
        cx.now < self.healing.until
    }

    fn begin_healing(&mut self, cx: &Cx) {
        self.healing.until = cx.now + healing_time(cx);
    }

    /// Somebody has returned from the dead; `live` members take part.
    pub(in crate::node) fn count_return(&mut self, live: usize, cx: &Cx) {
        if cx.now.since(self.healing.counted_since) > healing_time(cx) {
            self.healing.counted_since = cx.now;
            self.healing.returned = 0;
        }
        self.healing.returned += 1;
        if self.healing.returned > many(live) {
            self.begin_healing(cx);
        }
    }

    /// Others have given this node up: it was cut off, and what it did not hear meanwhile was no evidence
    /// against anybody. Those whom it has accused would not learn of that before its next exchange of
    /// state, which is minutes later in a large cluster whose members compare no digests, so that comes soon;
    /// and whom it suspects gets the time to refute then, which is answered. (Else it would declare them dead,
    /// and everybody would believe it.)
    pub(in crate::node) fn come_back(&mut self, live: usize, cx: &mut Cx) -> Option<Duration> {
        // Whoever keeps saying it does not have this node exchange state all the time.
        let before = self.healing.came_back;
        let lately = before.is_some_and(|at| cx.now.since(at) < healing_time(cx));
        if lately || !cx.is_running() || !cx.params.lifeguard.suspicion {
            return None;
        }
        self.healing.came_back = Some(cx.now);
        let wait = self.exchange_once_soon(cx).unwrap_or_default();
        let (shortest, _) = suspicion_timeouts(&cx.params, Scale::of(live));
        Some(wait + shortest)
    }

    /// A peer accuses so many whom this node holds for alive, and holds for alive so many whom this node
    /// holds for dead. True if all that shows is a cut, so that nobody is to be suspected for it.
    pub(in crate::node) fn shows_a_cut(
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
