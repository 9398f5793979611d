//! The bounded table of a node's links, and their timer.

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::congestion::Flight;
use super::item::{Item, Reclaimed};
use super::link::Link;
use super::packet::{Content, Transmission, encode};
use crate::context::Cx;
use crate::context::delay::{Place, Seen, TIMEOUT_MARGIN, queueing_limit};
use crate::context::outbox::Output;
use crate::context::peer::{Peer, PeerId};
use crate::context::timers::Timer;
use crate::limits::LIFETIME_PROBES;
use crate::time::Instant;

/// Links at once. A node needs a few dozen, and more while it bypasses failed members.
const MAX_LINKS: usize = 512;

/// Probe intervals for which an idle link is kept, with its round-trip estimate and its window.
const IDLE_PROBES: u32 = 30;

/// Members within this many places on the ring get links beyond that limit. A minority would otherwise use
/// up its links on the other side.
pub(super) const NEAR: usize = 128;

/// A peer whose link has just timed out.
#[derive(Debug)]
pub(crate) struct SilentPeer {
    pub(crate) id: PeerId,
    pub(crate) position: u64,
    pub(crate) addr: SocketAddr,
    /// The timeouts since its last ack.
    pub(crate) timeouts: u8,
    /// The same, or the losses of large packets if those are more.
    pub(crate) failures: u8,
    /// Whether its path has passed small packets between the losses of large ones.
    pub(crate) loses_large_packets: bool,
}

/// What an ack has acknowledged.
#[derive(Debug)]
pub(super) struct Acked {
    pub(super) peer: PeerId,
    pub(super) position: u64,
    pub(super) round_trip: Duration,
    pub(super) items: Vec<Item>,
    pub(super) begins_to_lag: bool,
    /// Whether this node is forwarding to the peer. The ack may be that of a poll, on a path that passes nothing larger.
    pub(super) is_of_child: bool,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Links {
    by_peer: BTreeMap<PeerId, Box<Link>>,
    /// The links that have something queued or in flight.
    active: BTreeSet<PeerId>,
    /// Packets without an ack. They stay after their timeout, so that a late ack still corrects
    /// the round-trip estimate.
    unacked: BTreeMap<u32, (PeerId, Instant)>,
}

impl Links {
    pub(super) fn get(&self, peer: PeerId) -> Option<&Link> {
        self.by_peer.get(&peer).map(|link| &**link)
    }

    /// Returns the peers whose paths drop large packets.
    pub(super) fn passing_only_small_packets(&self) -> impl Iterator<Item = PeerId> {
        let links = self.by_peer.values();
        let links = links.filter(|link| link.passes_only_small_packets());
        links.map(|link| link.peer.id)
    }

    /// Returns the links that have something queued or in flight.
    pub(super) fn active(&self) -> impl Iterator<Item = &Link> {
        self.active.iter().filter_map(|peer| self.get(*peer))
    }

    pub(super) fn on_return(&mut self, peer: PeerId) {
        if let Some(link) = self.by_peer.get_mut(&peer) {
            link.reset_timeouts();
        }
    }

    pub(super) fn resend(&mut self, peer: PeerId, cx: &mut Cx) {
        if let Some(link) = self.by_peer.get_mut(&peer) {
            link.resend();
            schedule(link, cx);
        }
    }

    pub(super) fn withdraw(&mut self, peer: PeerId, message: u32) {
        if let Some(link) = self.by_peer.get_mut(&peer) {
            link.withdraw(message);
        }
    }

    pub(super) fn drop_batches(&mut self, peer: PeerId) {
        if let Some(link) = self.by_peer.get_mut(&peer) {
            link.drop_batches();
        }
    }

    pub(super) fn reclaim_all(&mut self, peer: PeerId) -> Vec<Reclaimed> {
        let link = self.by_peer.get_mut(&peer);
        link.map_or_else(Vec::new, |link| link.reclaim_all().collect())
    }

    pub(super) fn on_detour(&mut self, peer: PeerId) {
        if let Some(link) = self.by_peer.get_mut(&peer) {
            link.is_on_detour = true;
        }
    }

    /// Queues an item for a peer, or counts a drop.
    pub(super) fn push(&mut self, peer: Peer, item: Item, cx: &mut Cx) {
        let limit = MAX_LINKS + if item.is_near { 2 * NEAR } else { 0 };
        let full = self.by_peer.len() >= limit && !self.by_peer.contains_key(&peer.id);
        if full && !self.evict(&item, cx) {
            cx.counters.link_drops += 1;
            return;
        }
        let new = |cx: &Cx| Box::new(Link::new(peer.clone(), cx));
        let link = self.by_peer.entry(peer.id).or_insert_with(|| new(cx));
        if link.peer.legacy.is_some() != peer.legacy.is_some() {
            // The member was upgraded or downgraded, and cannot read what is queued for it.
            cx.counters.link_drops += link.items().count() as u64;
            *link = new(cx);
        }
        if link.is_silence_outdated(cx) {
            link.reset_timeouts();
        }
        self.active.insert(peer.id);
        link.peer = peer;
        link.push(item, cx);
        schedule(link, cx);
    }

    /// Returns the next packet for a peer, if one may be sent now.
    pub(super) fn transmit(&mut self, peer: PeerId, cx: &mut Cx) -> Option<Transmission> {
        let link = self.by_peer.get_mut(&peer)?;
        link.scheduled = false;
        let to = link.peer.dest;
        let room = link.peer.room(cx);
        let ready = link.ready_at(room, cx).is_some_and(|at| at <= cx.now);
        let transmission = ready.then(|| {
            // A retransmission gets a new number, as in QUIC (RFC 9002, section 4.2). Every ack
            // thus gives an unambiguous round trip, and Karn's rule is not needed.
            let seq = cx.take_seq();
            self.unacked.insert(seq, (peer, cx.now));
            let legacy = link.peer.legacy.clone();
            let items = link.transmit(seq, room, cx);
            let content = match legacy {
                // The ping would not fit, and without an ack the link would stall.
                Some(target) if items.iter().any(|item| item.size > room) => {
                    cx.push(Output::Ping { seq, target, to });
                    Content::Legacy {
                        target: None,
                        items: items.to_vec(),
                    }
                }
                Some(target) => Content::Legacy {
                    target: Some(target),
                    items: items.to_vec(),
                },
                None => Content::Hop {
                    target: peer as u32,
                    items: encode(items),
                    acks: Vec::new(),
                },
            };
            Transmission { to, seq, content }
        });
        schedule(link, cx);
        transmission
    }

    /// Handles an ack. Returns `None` if no link has sent such a packet.
    pub(super) fn on_ack(&mut self, seq: u32, cx: &mut Cx) -> Option<Acked> {
        let (peer, sent) = self.unacked.remove(&seq)?;
        let link = self.by_peer.get_mut(&peer)?;
        let flight = Flight {
            sent,
            acked: cx.now,
        };
        // The queue that a burst fills grows faster than acks can report it, so the first sign of it counts.
        let tolerated = match link.is_bursting() {
            true => TIMEOUT_MARGIN / 2,
            false => queueing_limit(cx) / 2,
        };
        let excess = link.round_trip.excess(flight);
        let seen = if excess >= tolerated {
            Seen::Queue
        } else if link.is_silent() {
            Seen::Timeout
        } else {
            Seen::Nothing
        };
        let round_trip = cx.now.since(sent);
        let from = Place::of_link(&link.peer);
        // The wait on a detour is probably the relay's. It must not empty the budget of the peer's
        // site, or make this node look ailing.
        let begins_to_lag = !link.is_on_detour && cx.on_round_trip(from, round_trip, seen);
        let is_of_child = link.items().next().is_some_and(|item| item.is_forwarded);
        let items = link.on_ack(seq, flight, cx);
        if link.idle_since().is_some() {
            self.active.remove(&peer);
        }
        if self.active.is_empty() {
            cx.timers.stop(Timer::Link);
        }

        schedule(link, cx);
        Some(Acked {
            peer,
            position: link.peer.position,
            round_trip,
            items,
            begins_to_lag,
            is_of_child,
        })
    }

    /// Handles [`Timer::Link`]. Returns the items that need another forwarder, and adds to `silent`.
    pub(super) fn on_timer(&mut self, silent: &mut Vec<SilentPeer>, cx: &mut Cx) -> Vec<Reclaimed> {
        let mut reclaimed = Vec::new();
        self.active.retain(|peer| {
            self.by_peer.get_mut(peer).is_some_and(|link| {
                if link.due > cx.now {
                    cx.timers.set_earlier(Timer::Link, link.due);
                    return link.idle_since().is_none();
                }
                link.expire(&mut reclaimed, cx);
                if let Some(timeouts) = link.fresh_timeouts(cx.now) {
                    silent.push(SilentPeer {
                        id: link.peer.id,
                        position: link.peer.position,
                        addr: link.peer.dest.addr,
                        timeouts,
                        failures: link.failures(),
                        loses_large_packets: link.loses_large_packets(),
                    });
                }
                schedule(link, cx);
                link.idle_since().is_none()
            })
        });
        // Bypasses are queued oldest first. A link expires only the front of its queue, and a
        // receiver holds back the events that overtake an earlier one.
        reclaimed.sort_by_key(|it| it.item.created);
        reclaimed
    }

    /// Schedules all busy links again.
    pub(super) fn replan(&mut self, cx: &mut Cx) {
        for peer in &self.active {
            if let Some(link) = self.by_peer.get_mut(peer) {
                schedule(link, cx);
            }
        }
    }

    /// Returns the peers that have items waiting for them, and keep timing out.
    pub(super) fn failing(&self) -> impl Iterator<Item = &Peer> {
        let links = self.active.iter().filter_map(|peer| self.by_peer.get(peer));
        links
            .filter(|link| link.is_failing())
            .map(|link| &link.peer)
    }

    /// Frees idle links, and stops waiting for old acks.
    pub(super) fn reap(&mut self, cx: &Cx) {
        let recent = |at: Instant, probes| cx.now.since(at) < cx.params.probe_interval * probes;
        self.by_peer.retain(|_, link| {
            link.shrink_if_idle();
            link.idle_since().is_none_or(|at| recent(at, IDLE_PROBES))
        });
        self.unacked
            .retain(|_, (_, sent)| recent(*sent, 2 * LIFETIME_PROBES));
    }

    /// Makes room for an item: drops the oldest idle link, or else one to a silent peer.
    fn evict(&mut self, item: &Item, cx: &mut Cx) -> bool {
        if item.is_expendable() && self.active.len() >= self.by_peer.len() {
            return false;
        }
        let links = || self.by_peer.values();
        let idle = links().filter_map(|it| Some((it.idle_since()?, it.peer.id)));
        let silent = || links().find(|it| it.is_silent()).map(|it| it.peer.id);
        let peer = idle.min().map(|(_, peer)| peer).or_else(silent);
        let Some(link) = peer.and_then(|peer| self.by_peer.remove(&peer)) else {
            return false;
        };
        self.active.remove(&link.peer.id);
        cx.counters.link_drops += link.items().count() as u64;
        true
    }

    pub(super) fn is_consistent(&self) -> bool {
        self.by_peer.values().all(|link| link.is_consistent())
    }
}

/// Arranges the link's next transmission and timeout. The packet is assembled only when the node is
/// polled, so everything that the inputs of one wake-up queue shares it.
fn schedule(link: &mut Link, cx: &mut Cx) {
    if link.scheduled {
        return;
    }
    let ready_at = link.ready_at(link.peer.room(cx), cx);
    if ready_at.is_some_and(|at| at <= cx.now) {
        // Its transmission schedules it again. Until then, a timer must still expire its older packets.
        link.due = cx.now;
        link.scheduled = true;
        return cx.push(Output::Transmit(link.peer.id));
    }
    // An ack can shorten the timeout of an older packet to one that has passed.
    let expiries = [link.timeout_at(cx), link.bypass_at(cx)]
        .into_iter()
        .flatten();
    let first = expiries.map(|at| at.max(cx.now)).chain(ready_at).min();
    link.due = first.unwrap_or(Instant::FAR_FUTURE);
    cx.timers.set_earlier(Timer::Link, link.due);
}
