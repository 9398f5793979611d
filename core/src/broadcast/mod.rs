//! Sends payloads to all members, or to one, over acknowledged datagrams.
//!
//! A broadcast follows a tree that is computed from the [ring](crate::broadcast::ring), so there is no
//! tree to maintain. The sender divides the ring among its children, and each child divides its
//! part in turn. If a child does not acknowledge, its parent covers that part itself.
//!
//! - `tree`: the choice of children
//! - `links`, `link`, `item`, `congestion`: filling packets, retransmission and flow control per peer
//! - `unicast`: payloads for one peer
//! - `packet`: what a link asks the node to send
//! - `acks`: the acks of direct messages, which wait for data
//! - `backpressure`: when senders should wait
//! - `commands`: the commands that wait for acks
//! - `fragments`: payloads that are larger than a packet

mod acks;
mod backpressure;
mod commands;
mod congestion;
mod fragments;
mod item;
mod link;
mod links;
mod packet;
mod ring;
mod tree;
mod unicast;

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use self::acks::Acks;
pub(crate) use self::acks::PendingAck;
pub(crate) use self::backpressure::fits_queue;
use self::commands::Awaited;
use self::fragments::Reassembly;
use self::item::{Item, Reclaimed};
use self::links::{Links, SilentPeer};
use self::packet::HOP_OVERHEAD;
pub(crate) use self::packet::{Content, Transmission};
use self::ring::{Ring, Sector};
use self::tree::{Child, Forwarded};
use crate::action::CommandId;
use crate::context::Cx;
use crate::context::budget::Site;
use crate::context::outbox::Output;
use crate::context::peer::{Peer, PeerId};
use crate::limits::LIFETIME_PROBES;
use crate::member::{Name, Slot};
use crate::membership::Members;
use crate::membership::table::record::State;
use crate::wire::Wire;
use crate::wire::message::{Class, Fragment, Hop, HopAck, HopItem, Payload};
use crate::wire::native::Items;

/// Bytes that a hop adds to each payload, at most.
const ITEM_OVERHEAD: usize = 18;

/// The largest unfragmented payload. It fits an MTU of 1,280, whatever the sender's packet size.
const MAX_PIECE: usize = 1100;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Broadcast {
    links: Links,
    pub(crate) acks: Acks,
    #[serde(skip)]
    ring: Ring,
    forwarded: Forwarded,
    reassembly: Reassembly,
    /// The children of this node's last broadcast. Their queues decide on backpressure.
    children: Vec<Child>,
    awaited: Vec<Awaited>,
}

impl Broadcast {
    /// Returns the live peers whose links lose all large packets, sorted by name.
    pub(crate) fn peers_without_large_packets(&self, members: &Members) -> Vec<Name> {
        let peers: Vec<_> = self.links.passing_only_small_packets().collect();
        if peers.is_empty() {
            return Vec::new();
        }
        let records = members.table().iter().map(|(_, record)| record);
        let mut names: Vec<_> = records
            .filter(|record| record.state().is_live() && peers.contains(&record.profile.id))
            .map(|record| record.profile.name.clone())
            .collect();
        names.sort_unstable();
        names
    }

    /// Sends a payload to all other members that support the tree. `command`, if any, ends with
    /// [`Outcome::Spread`](crate::Outcome::Spread).
    pub(crate) fn send_to_all(
        &mut self,
        payload: &Payload<'_>,
        command: Option<CommandId>,
        members: &Members,
        cx: &mut Cx,
    ) {
        if !cx.params.wires.include(Wire::Native) {
            return;
        }
        let ring = self.ring.view(members.table());
        let whole_ring = whole_ring(members, cx);
        for piece in fragments::split(payload, largest_piece(cx).min(MAX_PIECE)) {
            let mut item = item(&piece, cx);
            item.command = command;
            self.children = tree::cover(whole_ring, &item, ring, &mut self.links, cx);
        }
        if let Some(id) = command {
            self.await_acks(id, cx);
        }
    }

    /// Sends a payload to all other members, except for those in `excluded`, which must be sorted.
    pub(crate) fn send_except(
        &mut self,
        payload: &Payload<'_>,
        excluded: &[PeerId],
        members: &Members,
        cx: &mut Cx,
    ) {
        let mut ring = self.ring.without(excluded, members.table());
        for piece in fragments::split(payload, largest_piece(cx).min(MAX_PIECE)) {
            let item = item(&piece, cx);
            let ring = ring.view(members.table());
            tree::cover(whole_ring(members, cx), &item, ring, &mut self.links, cx);
        }
    }

    /// Forwards and acknowledges a hop. Returns its items for local delivery.
    pub(crate) fn on_hop<'a>(
        &mut self,
        hop: &Hop<'a>,
        members: &Members,
        cx: &mut Cx,
    ) -> Vec<HopItem<'a>> {
        // The address may have passed to another member. Its ack would make the sender believe that
        // the intended one has the payload, and covers its range.
        if hop.target != cx.id() as u32 {
            cx.counters.dropped_misdirected += 1;
            return Vec::new();
        }
        let mut items = Vec::new();
        let mut partial = false;
        for received in Items::<HopItem<'_>>::new(hop.items) {
            let Ok(received) = received else {
                cx.counters.dropped_malformed += 1;
                continue;
            };
            items.push(received);
            // Views can differ. If this node knows fewer members in the range than its parent does,
            // the others would get no copy, so the ack asks the parent to cover them.
            partial |= self.forward(&received, members, cx) < received.members as usize;
        }
        let ack = HopAck {
            seq: hop.seq,
            partial,
        };
        if items.iter().any(HopItem::takes_receipt_with_ack) {
            let may_wait = items.iter().all(|item| item.class == Some(Class::Call));
            self.acks.push(hop.source, ack, may_wait, cx);
        } else {
            cx.push(Output::HopAck {
                to: hop.source,
                ack,
            });
        }
        items
    }

    /// Forwards an item to its sector, and returns how many members the parent need not cover.
    fn forward(&mut self, received: &HopItem<'_>, members: &Members, cx: &mut Cx) -> usize {
        let HopItem { span, payload, .. } = *received;
        // Each batch changes the ring, and a leaf should not sort it again just to find no children.
        let is_leaf =
            received.members == 0 && Payload::decode(payload).is_some_and(|it| it.is_batch());
        // A parent takes back a range that the ack does not cover.
        if span == 0 || is_leaf || payload.len() > largest_piece(cx) {
            return 0;
        }
        let ring = self.ring.view(members.table());
        let after = members.own(cx).profile.position;
        let sector = Sector { after, span };
        // A parent can have missed that this node is ailing, because the declaration took the same poor paths.
        if cx.is_still_ailing() || tree::hands_back(sector, &self.links, cx) {
            return 0;
        }
        let known = ring.members(sector).len();
        // A lost ack brings the same item again. Only the part of the range that is new is covered,
        // or each such loss would duplicate the traffic of a whole subtree.
        if known > 0
            && let Some(sector) = self.forwarded.extend(payload, sector)
        {
            let mut item = item(payload, cx);
            item.is_forwarded = true;
            tree::cover(sector, &item, ring, &mut self.links, cx);
            // This node may be the only one that cannot reach a child, so the parent is asked to
            // cover the sector too. That excludes batches, which a partition would double.
            if !item.is_batch() && tree::misses_child(sector, ring, &self.links, cx) {
                return 0;
            }
        }
        known
    }

    /// Handles an ack, which `is_direct` unless it has come on a detour. Returns false if no link expects it.
    pub(crate) fn on_ack(
        &mut self,
        ack: HopAck,
        is_direct: bool,
        members: &Members,
        cx: &mut Cx,
    ) -> bool {
        let Some(acked) = self.links.on_ack(ack.seq, cx) else {
            return false;
        };
        if !is_direct {
            cx.on_detoured_ack(acked.round_trip, acked.is_of_child);
        }
        // A prompt answer to this ping shows that the peer had only paused. It may have failed meanwhile, and left the ring.
        let find_failed = || {
            let mut records = members.table().iter();
            records.find_map(|(slot, it)| (it.profile.id == acked.peer).then_some(slot))
        };
        if acked.begins_to_lag
            && let Some(slot) = self
                .slot_of(acked.peer, acked.position, members)
                .or_else(find_failed)
            && let Some(record) = members.get(slot)
        {
            cx.test_delay(&record.profile);
        }
        for mut item in acked.items {
            self.count_ack(&item);
            if ack.partial
                && let Some(mut range) = item.reclaim(acked.position)
            {
                // The peer has said that it does not cover the range, so this is no guess.
                range.item.is_guess = item.is_guess;
                range.is_first = false;
                self.bypass(&range, members, cx);
            }
        }
        self.finish_commands(cx.now, cx);
        true
    }

    /// Handles [`Timer::Link`](crate::context::timers::Timer::Link). Returns the peers that have missed an ack.
    pub(crate) fn on_timer(&mut self, members: &Members, cx: &mut Cx) -> Vec<SilentPeer> {
        let mut silent = Vec::new();
        for range in self.links.on_timer(&mut silent, cx) {
            self.bypass(&range, members, cx);
        }
        // The bypasses are only queued so far, and are paid for when they are sent. Their price has
        // to be known by then.
        for peer in &silent {
            members.weigh_budget(Site::at(peer.position), cx);
        }
        for peer in silent.iter().filter(|peer| peer.timeouts > 1) {
            // Behind a partition, batches would keep hundreds of links polling. A suspect that returns repairs its members.
            let slot = self.slot_of(peer.id, peer.position, members);
            let record = slot.and_then(|slot| members.get(slot));
            if record.is_none_or(|record| record.state() != State::Alive) {
                self.links.drop_batches(peer.id);
            }
        }
        self.finish_commands(cx.now, cx);
        silent
    }

    /// Handles [`Timer::Replan`](crate::context::timers::Timer::Replan).
    pub(crate) fn replan(&mut self, cx: &mut Cx) {
        self.links.replan(cx);
    }

    /// Returns the members that have items waiting for them, and keep timing out.
    pub(crate) fn failing_members(&mut self, members: &Members) -> Vec<Slot> {
        let peers = Vec::from_iter(self.links.failing().map(|peer| (peer.id, peer.position)));
        let slot = |(id, position)| self.slot_of(id, position, members);
        peers.into_iter().filter_map(slot).collect()
    }

    /// Returns the slot of a peer, if it is on the ring.
    pub(crate) fn slot_of(
        &mut self,
        peer: PeerId,
        position: u64,
        members: &Members,
    ) -> Option<Slot> {
        let ring = self.ring.view(members.table());
        let sector = Sector {
            after: position.wrapping_sub(1),
            span: 1,
        };
        let mut profiles = ring.members(sector).map(|index| &ring.get(index).profile);
        let profile = profiles.find(|profile| profile.id == peer)?;
        members.table().find((&profile.name).into())
    }

    /// Retransmits at once what is in flight to a peer, because there is a new path to it.
    pub(crate) fn resend(&mut self, peer: PeerId, cx: &mut Cx) {
        self.links.resend(peer, cx);
    }

    /// Notes that the last packet for a peer has taken a detour.
    pub(crate) fn on_detour(&mut self, peer: PeerId) {
        self.links.on_detour(peer);
    }

    /// Bypasses a child that has just declared itself ailing.
    ///
    /// Its declaration lengthens the timeout of its link, and its range would have to wait for
    /// that.
    pub(crate) fn on_ailing(&mut self, peer: PeerId, members: &Members, cx: &mut Cx) {
        for range in self.links.reclaim_all(peer) {
            self.bypass(&range, members, cx);
        }
    }

    fn bypass(&mut self, range: &Reclaimed, members: &Members, cx: &mut Cx) {
        cx.counters.relays_bypassed += 1;
        let ring = self.ring.view(members.table());
        tree::bypass(range, ring, &mut self.links, cx);
    }

    /// Returns the next packet for a peer, in answer to [`Output::Transmit`].
    pub(crate) fn transmit(&mut self, peer: PeerId, cx: &mut Cx) -> Option<Transmission> {
        let mut transmission = self.links.transmit(peer, cx)?;
        if let Content::Hop { items, acks, .. } = &mut transmission.content {
            let room = cx
                .packet_capacity
                .saturating_sub(HOP_OVERHEAD + items.len());
            *acks = self.acks.take_all(transmission.to.addr, room, cx);
        }
        Some(transmission)
    }

    /// Stores a fragment. Returns the encoded payload if this completes it.
    pub(crate) fn reassemble(&mut self, fragment: &Fragment<'_>, cx: &Cx) -> Option<Vec<u8>> {
        self.reassembly.insert(fragment, cx.now)
    }

    /// Handles a member that is live again or has a new profile. Its link may have fallen silent, and
    /// would then drop most of the next burst.
    pub(crate) fn on_return(&mut self, peer: PeerId) {
        self.links.on_return(peer);
    }

    /// Returns the eligible members next to this node on the ring, which are probably close on the network too.
    pub(crate) fn neighbours(
        &mut self,
        is_eligible: impl Fn(Slot) -> bool + Copy,
        members: &Members,
        cx: &Cx,
    ) -> Vec<Peer> {
        let ring = self.ring.view(members.table());
        let neighbours = ring.neighbours(members.own(cx).profile.position, is_eligible);
        neighbours.map(|it| Peer::member(&it.profile, cx)).collect()
    }

    /// Frees the memory of past traffic.
    pub(crate) fn reap(&mut self, cx: &Cx) {
        let lifetime = cx.params.probe_interval * LIFETIME_PROBES;
        self.reassembly.retain(|at| cx.now.since(at) < lifetime);
        self.forwarded.rotate();
        self.acks.reap();
        self.links.reap(cx);
    }

    /// Returns `true` if each link's byte count matches its queue.
    pub(crate) fn is_consistent(&self) -> bool {
        self.links.is_consistent()
    }
}

fn whole_ring(members: &Members, cx: &Cx) -> Sector {
    Sector {
        after: members.own(cx).profile.position,
        span: u64::MAX,
    }
}

fn item(payload: &[u8], cx: &Cx) -> Item {
    Item::new(payload.into(), payload.len() + ITEM_OVERHEAD, cx.now)
}

const fn largest_piece(cx: &Cx) -> usize {
    cx.packet_capacity - HOP_OVERHEAD - ITEM_OVERHEAD
}
