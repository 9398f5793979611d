//! Which members may be behind a slow link.
//!
//! `region` tags say so if there are any. Otherwise [a partition](crate::context::partition) has shown it.

use alloc::vec::Vec;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::broadcast::Broadcast;
use crate::context::Cx;
use crate::context::peer::Peer;
use crate::member::Slot;
use crate::membership::Members;
use crate::time::nanos;

/// How many far members get summaries from this site in each round of probes, on average.
const FETCHERS: u64 = 2;

/// Returns `true` if a member is in another site.
pub(crate) fn is_far(slot: Slot, members: &Members, cx: &Cx) -> bool {
    cx.partition.has_separated(slot) && cx.is_healing() || members.is_in_other_region(slot, cx)
}

/// Returns the neighbours on the ring that were on this side of the latest partition.
pub(crate) fn neighbours(tree: &mut Broadcast, members: &Members, cx: &Cx) -> Vec<Peer> {
    tree.neighbours(|slot| !cx.partition.has_separated(slot), members, cx)
}

/// Returns `true` if a far member may be offered a repair now.
///
/// The draw lets a few members fetch for their whole site. If each took the offers that its probes
/// bring, a backlog would cross the slow link once for every member.
pub(super) fn has_turn(slot: Slot, members: &Members, cx: &Cx) -> bool {
    let Some(peer) = members.get(slot) else {
        return false;
    };
    let rivals = if members.is_in_other_region(slot, cx) {
        // Probes cross between two sites as often as the smaller one has members.
        let own = &members.own(cx).profile;
        members
            .size_of_region(&peer.profile)
            .min(members.size_of_region(own))
    } else {
        cx.partition.smaller_side()
    };
    let turn = xxh3_64_with_seed(&cx.now.as_nanos().to_le_bytes(), peer.profile.id);
    turn % (rivals.max(1) as u64) < FETCHERS
}

/// Returns `true` if this node is one of the few of its site that may ask a far member during the current probe interval.
pub(super) fn has_own_turn(far: Slot, members: &Members, cx: &Cx) -> bool {
    let rivals = if members.is_in_other_region(far, cx) {
        members.size_of_region(&members.own(cx).profile)
    } else {
        cx.partition.smaller_side()
    };
    let interval = cx.now.as_nanos() / nanos(cx.params.probe_interval).max(1);
    // The draw is fixed for the interval. Gaps are checked many times in each, and a new draw for
    // every check would multiply the turns.
    xxh3_64_with_seed(&interval.to_le_bytes(), cx.id()) % (rivals.max(1) as u64) < FETCHERS
}
