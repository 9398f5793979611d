//! Routing: which peers get an item, and which part of the ring each has to cover.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::mem;
use core::ops::Range;
use core::time::Duration;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::item::{Item, Reclaimed};
use super::link::Link;
use super::links::{Links, NEAR};
use super::ring::{NEIGHBOURS, RingView, Sector};
use crate::context::Cx;
use crate::context::budget::Site;
use crate::context::delay::TIMEOUT_MARGIN;
use crate::context::peer::{Peer, PeerId};
use crate::member::HOST_BITS;
use crate::membership::table::record::{Record, State};

/// A child becomes a leaf if its link is this many times slower than its successor's.
const SLOW_FACTOR: u32 = 4;

/// The most links that random loss usually silences at the same time, if it is light and if it is heavy.
const SILENT_IN_LIGHT_LOSS: usize = 2;
const SILENT_IN_HEAVY_LOSS: usize = 7;

/// Payloads in each of the two generations of [`Forwarded`].
const FORWARDED_PAYLOADS: usize = 2048;

/// A peer to which this node has sent an item itself.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Child {
    pub(super) id: PeerId,
    /// The region and subnet for which it forwards; `None` if it forwards for no member.
    pub(super) site: Option<u64>,
}

/// Returns the region and subnet of a position.
pub(super) const fn site(position: u64) -> u64 {
    position >> HOST_BITS
}

/// Queues an item so that it reaches every member in a sector. Returns the children.
pub(super) fn cover(
    sector: Sector,
    item: &Item,
    ring: RingView<'_>,
    links: &mut Links,
    cx: &mut Cx,
) -> Vec<Child> {
    cover_parts(ring.split(sector), item, ring, links, cx)
}

/// Covers a range in place of its forwarder.
///
/// The first bypass is a single copy for the next member, because one forwarder is usually all that has failed. If that member
/// is silent too, many may be, and the range is divided so that the tries overlap. A range in another site stays whole,
/// because each of its parts would take a copy across the link.
pub(super) fn bypass(range: &Reclaimed, ring: RingView<'_>, links: &mut Links, cx: &mut Cx) {
    let Reclaimed { item, sector, .. } = range;
    let members = ring.members(*sector);
    let site = |index| Site::at(ring.position(index));
    let is_far = || site(members.start) != cx.site && site(members.start) == site(members.end - 1);
    let parts = match !members.is_empty() && (range.is_first || is_far()) {
        true => alloc::vec![(members, sector.after.wrapping_add(sector.span))],
        false => ring.split(*sector),
    };
    cover_parts(parts, item, ring, links, cx);
}

/// Gives each of the `parts`, which are members and their last position, to one child.
fn cover_parts(
    parts: Vec<(Range<usize>, u64)>,
    item: &Item,
    ring: RingView<'_>,
    links: &mut Links,
    cx: &mut Cx,
) -> Vec<Child> {
    let mut children = Vec::new();
    for (mut members, last) in parts {
        let first = choose_entry(members.clone(), ring, links, cx)
            .unwrap_or_else(|| choose_forwarder(members.clone(), ring, links, cx));
        for index in members.start..first {
            let leaf = ring.get(index);
            let mut copy = item.clone();
            copy.is_guess |= is_second_crossing(leaf, links, cx);
            links.push(Peer::member(&leaf.profile, cx), copy, cx);
        }
        members.start = first;
        let child = ring.get(first);
        let rest = Sector {
            after: child.profile.position,
            span: last.wrapping_sub(child.profile.position),
        };
        let mut copy = item.clone();
        if forwarding_delay(child, links, cx).is_some() {
            copy.span = rest.span;
            copy.members = members.len() as u32 - 1;
        } else {
            // No member of this part is a better forwarder, and this one is suspected or does not
            // acknowledge. The rest is covered at once, instead of after another timeout.
            copy.is_bypass = true;
            copy.is_guess |= is_second_crossing(child, links, cx);
            children.extend(cover(rest, &copy, ring, links, cx));
        }
        copy.is_near = copy.is_bypass && ring.distance(members.start, cx.me) <= NEAR;
        // Behind a partition, each batch would be queued for hundreds of silent suspects.
        if child.state() == State::Alive || !is_silent(child, links) || !item.is_batch() {
            let own_site = site(child.profile.position);
            let is_entry = copy.members > 0 && site(ring.position(members.start + 1)) == own_site;
            children.push(Child {
                id: child.profile.id,
                site: is_entry.then_some(own_site),
            });
            links.push(Peer::member(&child.profile, cx), copy, cx);
        }
    }
    children
}

/// Returns the index of the member that is to forward to the rest of `members`.
///
/// That is the first one that is not clearly slower than its successors. Those before it become
/// leaves.
fn choose_forwarder(members: Range<usize>, ring: RingView<'_>, links: &Links, cx: &Cx) -> usize {
    let answers = |member: &Record| forwarding_delay(member, links, cx).is_some();
    let mut untried = NEIGHBOURS;
    for index in members.start..members.end - 1 {
        let (child, next) = (ring.get(index), ring.get(index + 1));
        // A successor is compared only if its delay says something about the path to this range.
        // That of an ailing member does not, nor does the silence of one beside a child that
        // answers.
        let shows_path = |member: &&Record| {
            !cx.is_ailing(member.profile.addr) && (answers(member) || !answers(child))
        };
        let successors = (index + 1..members.end).map(|index| ring.get(index));
        let successors = successors.filter(shows_path).take(untried);
        // A sector cannot separate two members at one position, so this node sends to both.
        let shares_position = next.profile.position == child.profile.position;
        if !shares_position && !is_slower(child, successors, links, cx) {
            return index;
        }
        // If the first neighbours are slow too, so is the path to all of them. Passing over further
        // members would only send more copies across it.
        untried = untried.saturating_sub(usize::from(shows_path(&next)));
    }
    members.end - 1
}

/// Returns the index of the member that is to forward to the rest of `members`, if they may be in another site.
///
/// That is the first one that answers and is not ailing. Their delays are not compared, because those mostly show the queue
/// of the link between the sites. Each member that was passed over would put a further copy into that queue.
fn choose_entry(
    members: Range<usize>,
    ring: RingView<'_>,
    links: &Links,
    cx: &Cx,
) -> Option<usize> {
    // Without tags, a congested budget is the only sign of such a link. Single late members explain that without one.
    let has_sick_peers = || cx.has_late_peers() && !cx.has_lagging_part();
    let may_hide_link = || cx.is_congested(cx.site) && !has_sick_peers();
    if Site::at(ring.position(members.start)) == cx.site && !may_hide_link() {
        return None;
    }
    let can_forward = |&index: &usize| {
        let member = ring.get(index);
        forwarding_delay(member, links, cx).is_some()
            && !cx.is_ailing(member.profile.addr)
            && ring.position(index + 1) != member.profile.position
    };
    let last = members.end - 1;
    Some((members.start..last).find(can_forward).unwrap_or(last))
}

/// Returns true if this node should leave a sector to its parent, because a child there has fallen behind.
///
/// A forwarder cannot make senders wait, so the surplus has to return to their own links.
pub(super) fn hands_back(sector: Sector, links: &Links, cx: &Cx) -> bool {
    let is_outrun = |link: &Link| link.is_outrun(cx) && sector.contains(link.peer.position);
    links.active().any(is_outrun)
}

/// Returns true if only this node seems unable to reach one of its children in a sector.
///
/// The link may have been silent for the lifetime of an item, although the child is no suspect. One that is dead or paused would
/// be by now, so other members probably reach it. Or this node has been cut off itself, and has no budget left to poll the child.
pub(super) fn misses_child(sector: Sector, ring: RingView<'_>, links: &Links, cx: &Cx) -> bool {
    let is_cut = |link: &Link| link.is_cut(cx);
    let is_missed = |(members, _): &(Range<usize>, u64)| {
        let child = ring.get(members.start);
        child.state() == State::Alive && links.get(child.profile.id).is_some_and(is_cut)
    };
    links.active().any(is_cut) && ring.split(sector).iter().any(is_missed)
}

/// Returns true if one of its `successors` is a clearly better forwarder than `child`. Comparing neighbours
/// tells a slow member from a distant one.
fn is_slower<'a>(
    child: &Record,
    mut successors: impl Iterator<Item = &'a Record>,
    links: &Links,
    cx: &Cx,
) -> bool {
    let delay = forwarding_delay(child, links, cx).unwrap_or(Duration::MAX);
    let beats = |other| is_clearly_shorter(other, delay);
    let is_outrun = |member: &Record| links.get(member.profile.id).map(|it| it.is_outrun(cx));
    // A burst gives a healthy successor a delay too, but that one keeps up.
    let keeps_up = |other| is_outrun(child) == Some(true) && is_outrun(other) == Some(false);
    beats(Duration::ZERO)
        && successors.any(|other| {
            forwarding_delay(other, links, cx).is_some_and(|it| beats(it) || keeps_up(other))
        })
}

/// Returns true if a delay is so much shorter than `other` that load alone does not explain it.
pub(super) fn is_clearly_shorter(delay: Duration, other: Duration) -> bool {
    delay * SLOW_FACTOR + TIMEOUT_MARGIN < other
}

/// Returns true if the copy for a member that does not forward has to be paid for.
///
/// That applies to a silent or suspected member of another site. The forwarder's copy crosses the same link, which may be
/// silent because it is full. It also applies to a silent member of this site, if that seems to hide such a link.
fn is_second_crossing(member: &Record, links: &Links, cx: &Cx) -> bool {
    match Site::at(member.profile.position) == cx.site {
        true => is_silent(member, links) && hides_lossy_link(links, cx),
        false => is_silent(member, links) || member.state() != State::Alive,
    }
}

/// Returns true if packets are being lost, and more links are silent than chance explains.
///
/// Free copies for all of their peers would cause further losses, and so further silent links.
fn hides_lossy_link(links: &Links, cx: &Cx) -> bool {
    let by_chance = match cx.sees_heavy_loss() {
        true => SILENT_IN_HEAVY_LOSS,
        false => SILENT_IN_LIGHT_LOSS,
    };
    let mut silent = links.active().filter(|link| link.is_silent());
    cx.has_lost_packets() && silent.nth(by_chance).is_some()
}

fn is_silent(member: &Record, links: &Links) -> bool {
    links.get(member.profile.id).is_some_and(Link::is_silent)
}

/// Returns the delay of the link to a member; `None` if the member should not forward.
fn forwarding_delay(member: &Record, links: &Links, cx: &Cx) -> Option<Duration> {
    if member.state() != State::Alive {
        return None;
    }
    // A link may be new or idle, and then knows nothing of a member's trouble. A declaration or a
    // late ack stands in for its estimate. A delay is twice the round trip.
    let late = match cx.is_ailing(member.profile.addr) {
        true => cx.params.probe_timeout,
        false => cx.peer_delay(member.profile.addr) / 2,
    };
    let link = links.get(member.profile.id);
    match link.filter(|link| !link.is_silence_outdated(cx)) {
        Some(link) if link.is_bypassed || link.loses_large_packets() => None,
        // Its small items are acknowledged in between, so the losses in a row do not show this.
        Some(link) if link.passes_only_small_packets() => None,
        Some(link) => Some(late.max(link.delay(cx.now))),
        None => Some(late),
    }
}

/// How far this node has forwarded recent payloads. Without it, each lost ack would duplicate a
/// whole subtree's traffic.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Forwarded {
    current: BTreeMap<u64, u64>,
    previous: BTreeMap<u64, u64>,
}

impl Forwarded {
    /// Records that `sector`, which starts at this node, is covered. Returns the part that was not.
    pub(super) fn extend(&mut self, payload: &[u8], sector: Sector) -> Option<Sector> {
        let hash = xxh3_64(payload);
        let covered = self.current.get(&hash).or_else(|| self.previous.get(&hash));
        let covered = covered.copied().unwrap_or(0);
        if sector.span <= covered {
            return None;
        }
        if self.current.len() >= FORWARDED_PAYLOADS {
            self.rotate();
        }
        self.current.insert(hash, sector.span);
        Some(Sector {
            after: sector.after.wrapping_add(covered),
            span: sector.span - covered,
        })
    }

    /// Forgets the older generation.
    pub(super) fn rotate(&mut self) {
        self.previous = mem::take(&mut self.current);
    }
}
