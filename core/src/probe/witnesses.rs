//! Chooses the helpers of a probe.
//!
//! Helpers reach the member on other paths, so one lossy path causes no suspicion (SWIM, section 3.1). They are also
//! witnesses: a host that has failed does not silence the helpers beside it, and [a link to all of them](super::overdue) does.

use alloc::sync::Arc;
use alloc::vec::Vec;

use crate::context::Cx;
use crate::context::budget::Site;
use crate::context::delay::Place;
use crate::member::{Profile, Slot};
use crate::membership::Members;
use crate::membership::order::Order;
use crate::membership::scaling::SMALL_CLUSTER;
use crate::membership::table::record::State;

/// The helpers that are chosen by their addresses. One alone may be silent because it is sick.
const NEIGHBOURS: usize = 2;

/// Returns the helpers for a probe of the member in `probed`.
pub(super) fn choose(key: u64, probed: Slot, members: &Members, cx: &Cx) -> Vec<Arc<Profile>> {
    let Some(member) = members.get(probed).map(|record| &record.profile) else {
        return Vec::new();
    };
    if is_behind_congested_link(member, cx) {
        // One nack shows that this node's own network works, and one ack that another path does.
        let is_near = |helper: &Profile| Site::at(helper.position) == cx.site;
        let near = at_random(key, probed, members, cx, is_near);
        return near.into_iter().take(1).collect();
    }
    let mut chosen = at_random(key, probed, members, cx, |_| true);
    let site = Site::at(member.position);
    let is_in_site = |helper: &Profile| Site::at(helper.position) == site;
    if site != cx.site {
        if !chosen.iter().any(|helper| is_in_site(helper))
            && let Some(witness) = at_random(key, probed, members, cx, is_in_site).first()
        {
            chosen[0] = Arc::clone(witness);
        }
    } else if cx.tree && cx.params.lifeguard.probe && may_hide_link(members, cx) {
        // Without tags, similar addresses are the only sign of a shared link. One helper stays random, because it may
        // have a path to the member where this node has none to that subnet.
        let count = chosen.len();
        let mut witnesses = nearest(probed, member.position, members, cx);
        witnesses.truncate(count.saturating_sub(1));
        chosen.retain(|helper| witnesses.iter().all(|it| it.id != helper.id));
        chosen.splice(..0, witnesses);
        chosen.truncate(count);
    }
    chosen
}

/// Returns `true` if a member is in another site, whose link may be full or down. It then becomes [overdue](super::overdue)
/// whatever helpers say, and their packets would add to those of all other nodes.
///
/// A legacy member is an exception, because no search would find out that only streams reach it.
pub(super) fn is_behind_congested_link(member: &Profile, cx: &Cx) -> bool {
    let site = Site::at(member.position);
    site != cx.site && cx.is_congested(site) && cx.tree && member.tree && cx.params.lifeguard.probe
}

/// Returns `true` if a part of this node's site may be behind a link. In a large cluster on one network, silent neighbours are
/// more likely a rack that has lost power, whose detection must not wait.
fn may_hide_link(members: &Members, cx: &Cx) -> bool {
    members.table().live() <= SMALL_CLUSTER || cx.is_spread_out()
}

/// Picks random members as helpers, and prefers those that answer promptly.
pub(super) fn at_random(
    key: u64,
    probed: Slot,
    members: &Members,
    cx: &Cx,
    eligible: impl Fn(&Profile) -> bool,
) -> Vec<Arc<Profile>> {
    let order = Order::new(key, members.table().slots());
    let others = candidates(order, probed, members, cx).filter(|helper| eligible(helper));
    let prompt = others.clone().filter(|helper| is_prompt(helper, cx));
    prompt
        .chain(others.filter(|helper| !is_prompt(helper, cx)))
        .take(usize::from(cx.params.indirect_checks))
        .cloned()
        .collect()
}

/// Returns the possible helpers that answer promptly and are nearest to a `position` on the ring, the nearest first.
fn nearest(probed: Slot, position: u64, members: &Members, cx: &Cx) -> Vec<Arc<Profile>> {
    let mut nearest = Vec::new();
    let others = candidates(0..members.table().slots(), probed, members, cx);
    for helper in others.filter(|helper| is_prompt(helper, cx)) {
        nearest.push(helper);
        nearest.sort_by_key(|helper| helper.position.abs_diff(position));
        nearest.truncate(NEIGHBOURS);
    }
    nearest.into_iter().cloned().collect()
}

/// Returns the unsuspected members in these slots, other than this node and the probed one.
fn candidates<'a>(
    slots: impl Iterator<Item = Slot> + Clone,
    probed: Slot,
    members: &'a Members,
    cx: &Cx,
) -> impl Iterator<Item = &'a Arc<Profile>> + Clone {
    slots
        .filter(move |&slot| slot != cx.me && slot != probed)
        .filter_map(|slot| members.get(slot))
        .filter(|record| record.state() == State::Alive)
        .map(|record| &record.profile)
}

/// The answer of a late helper would miss the probe, and its missing nack would count against this node's health.
fn is_prompt(helper: &Profile, cx: &Cx) -> bool {
    cx.delay(Place::of_member(helper)).is_zero()
}
