//! Acknowledged delivery to one peer: filling packets, retransmission and congestion control.
//!
//! A link neither orders nor deduplicates, and it gives up after a bounded time. Each kind of
//! payload carries its own version, and repair recovers whatever a link drops.
//!
//! - `acks`: what an ack ends, and what it says about the path
//! - `timeouts`: when a packet times out, and what becomes of its items
//! - `guesses`: what the budget for recovery pays for

mod acks;
mod guesses;
#[cfg(test)]
mod tests;
mod timeouts;

use alloc::collections::VecDeque;
use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::MAX_PIECE;
use super::acks::{FILL_DELAY, MAX_DELAYED_ACKS};
use super::congestion::{MAX_WINDOW, RoundTrip, Window};
use super::item::Item;
use crate::context::Cx;
use crate::context::budget::PACKET_COST;
use crate::context::delay::Place;
use crate::context::peer::Peer;
use crate::limits::{LIFETIME_PROBES, MAX_QUEUED_BYTES, SMALL_PACKET};
use crate::time::Instant;
use crate::wire::message::{Class, Topic};

/// Bytes that may be queued for a peer that has not answered for a probe timeout.
const MAX_STALLED_BYTES: usize = 16 << 10;

/// The losses of a payload from which its size may be the cause.
const REPEATED_LOSSES: u8 = 2;

/// Consecutive timeouts after which a peer backs off exponentially, and is served last.
const BACKOFF_TIMEOUTS: u8 = 3;

/// Consecutive losses of large packets from which a path is reported to drop them.
const MAX_LARGE_LOSSES: u8 = 6;

/// How long an item waits before it goes to a legacy peer. The peer gossips it on, and that copy
/// should not overtake the tree.
const LEGACY_DELAY: Duration = Duration::from_millis(25);

/// Probe intervals between two packets of a window below one packet, at most.
const MAX_SPACING_PROBES: u32 = 2;

/// Items per packet. A memberlist packet holds at most 255 messages.
const MAX_PACKET_ITEMS: usize = 250;

#[derive(Debug, Clone, Serialize, Deserialize)]
struct InFlight {
    seq: u32,
    sent: Instant,
    items: Vec<Item>,
    /// The later packets that have been acknowledged.
    overtaken: usize,
    /// What it has taken from the budget.
    paid: usize,
}

impl InFlight {
    /// Returns `true` if the peer may hold back its ack, to send it with a reply.
    fn is_ack_delayed(&self) -> bool {
        let is_call = |item: &Item| item.class == Some(Class::Call);
        !self.items.is_empty() && self.items.iter().all(is_call)
    }
}

fn is_large(items: &[Item]) -> bool {
    items.iter().map(|item| item.size).sum::<usize>() > SMALL_PACKET
}

/// The sending side of the link to one peer. The receiving side has no state.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Link {
    pub(super) peer: Peer,
    /// True while the outbox holds a request to transmit on this link.
    pub(super) scheduled: bool,
    /// When it next has a packet to send or one that times out, or is to be bypassed.
    pub(super) due: Instant,
    queue: VecDeque<Item>,
    queued_bytes: usize,
    in_flight: VecDeque<InFlight>,
    pub(super) round_trip: RoundTrip,
    window: Window,
    last_sent: Instant,
    /// Whether the last packet has taken a detour.
    pub(super) is_on_detour: bool,
    /// Whether the last packet with items was a large one. Only then does a queue on the path slow
    /// this link down, because small packets add little to it.
    is_loading: bool,
    last_timeout: Instant,
    /// When a queue on the path last shrank the window.
    last_queue: Instant,
    /// When an ack last arrived that had not overtaken a packet in flight.
    last_progress: Instant,
    /// When the first packet since the last ack was sent.
    unanswered_since: Option<Instant>,
    timeouts: u8,
    /// Whether the packets that have timed out may only be late, because no later one has been acknowledged.
    is_in_doubt: bool,
    /// Whether its ranges have been taken back since the last ack.
    pub(super) is_bypassed: bool,
    /// Timeouts of large packets since an item was acknowledged. Unlike `timeouts`, this keeps
    /// growing on a path that passes only small packets.
    losses: u8,
    /// Timeouts of large packets since a large one was acknowledged. This only serves diagnosis.
    large_losses: u8,
}

impl Link {
    pub(super) fn new(peer: Peer, cx: &Cx) -> Self {
        let usual = cx.usual_round_trip(Place::of_link(&peer));
        Self {
            peer,
            scheduled: false,
            due: Instant::FAR_FUTURE,
            queue: VecDeque::new(),
            queued_bytes: 0,
            in_flight: VecDeque::new(),
            round_trip: RoundTrip::guess(usual),
            window: Window::default(),
            last_sent: Instant::ZERO,
            is_on_detour: false,
            is_loading: false,
            last_timeout: Instant::ZERO,
            last_queue: Instant::ZERO,
            last_progress: Instant::ZERO,
            unanswered_since: None,
            timeouts: 0,
            is_in_doubt: false,
            is_bypassed: false,
            losses: 0,
            large_losses: 0,
        }
    }

    /// Returns `true` if the queue would take this many further bytes.
    pub(super) fn has_room_for(&self, bytes: usize, cx: &Cx) -> bool {
        // A silent peer is probably dead. With the full limit, each such link could hold megabytes
        // until its items expire.
        let limit = self
            .backlog(cx)
            .map_or(MAX_STALLED_BYTES, |_| MAX_QUEUED_BYTES);
        self.queued_bytes + bytes <= limit
    }

    /// Queues an item, or counts a drop if the queue is full.
    pub(super) fn push(&mut self, item: Item, cx: &mut Cx) {
        if !self.has_room_for(item.size, cx) {
            cx.counters.link_drops += 1;
            return;
        }
        self.queued_bytes += item.size;
        // A guess can wait long for the budget, and must not hold up the first transmissions behind it.
        let is_overtaken = |it: &&Item| !item.is_guess && it.is_guess && it.attempts == 0;
        let overtaken = self.queue.iter().rev().take_while(is_overtaken).count();
        self.queue.insert(self.queue.len() - overtaken, item);
    }

    /// Removes the items of a direct message, so that they are neither sent nor repeated.
    pub(super) fn withdraw(&mut self, message: u32) {
        let is_other = |item: &Item| item.message != Some(message);
        self.queue.retain(is_other);
        self.queued_bytes = self.queue.iter().map(|item| item.size).sum();
        for packet in &mut self.in_flight {
            packet.items.retain(is_other);
        }
    }

    /// Returns when the next packet may be sent; `None` if there is none or it needs an ack first.
    pub(super) fn ready_at(&self, room: usize, cx: &Cx) -> Option<Instant> {
        let at = self.window_opens_at(room, cx)?;
        let paid_at = |priority| cx.affordable_at(self.site(), priority);
        Some(self.priority(cx).map_or(at, |it| at.max(paid_at(it))))
    }

    /// Returns when congestion control allows the next packet, regardless of the budget.
    fn window_opens_at(&self, room: usize, cx: &Cx) -> Option<Instant> {
        // One packet at a time is enough to test a path that is silent, or that keeps losing large
        // packets. A whole window would probably be lost too.
        let window = if self.must_poll(cx) || self.losses >= BACKOFF_TIMEOUTS {
            1
        } else {
            self.window.packets()
        };
        if self.queue.is_empty() || self.in_flight.len() >= window {
            return None;
        }
        if self.peer.legacy.is_some() {
            return self.queue.front().map(|item| item.created + LEGACY_DELAY);
        }
        // A window below one packet is a pause between packets. The round trip includes the queue,
        // so without a limit that pause could outlast the lifetime of the items.
        if let Some(round_trips) = self.window.spacing().filter(|_| self.is_loading) {
            let longest = cx.params.probe_interval * MAX_SPACING_PROBES;
            return Some(self.last_sent + longest.min(self.round_trip.recent() * round_trips));
        }
        // Only a partial packet waits for more items, and only while an ack is outstanding. This is
        // Nagle's algorithm (RFC 896), so an idle link adds no latency.
        if self.in_flight.is_empty() || self.queued_bytes >= room {
            return Some(Instant::ZERO);
        }
        // Spread partial packets over the round trip, so that they never fill the window.
        let spacing = self.round_trip.measured() * 2 / window as u32;
        // On a fast link a partial packet waits for the next ack, unless the peer holds that back.
        if spacing < FILL_DELAY && self.in_flight.iter().all(InFlight::is_ack_delayed) {
            return Some(Instant::ZERO);
        }
        Some(self.last_sent + spacing.max(FILL_DELAY))
    }

    /// Moves up to `room` bytes, but at least one item, from the queue into a packet.
    pub(super) fn transmit(&mut self, seq: u32, room: usize, cx: &mut Cx) -> &[Item] {
        let mut items = Vec::new();
        let mut size = 0;
        // The path may drop only large packets (a black hole, RFC 8899). Small items would then be
        // lost for good with the packets that they share.
        let repeated = |it: &Item| it.attempts >= REPEATED_LOSSES;
        let is_narrow = self.losses > 0 && self.passes_only_small_packets();
        let room = if is_narrow || self.queue.front().is_some_and(repeated) {
            room.min(SMALL_PACKET)
        } else {
            room
        };
        let (is_guess, is_poll) = (self.priority(cx).is_some(), self.must_poll(cx));
        // With jumbo frames, one lost guess would otherwise cost several times the whole budget.
        let room = if is_guess { room.min(MAX_PIECE) } else { room };
        // A free packet takes no further guess, which would evade the budget. The
        // first item may exceed the room, or a large one would block the queue.
        while !is_poll
            && let Some(next) = self.queue.front()
            && (is_guess || items.is_empty() || !self.is_guess(next))
            && (items.is_empty() || (size + next.size <= room && items.len() < MAX_PACKET_ITEMS))
            && let Some(mut item) = self.queue.pop_front()
        {
            cx.counters.link_retransmits += u64::from(item.attempts > 0);
            item.on_sent(seq);
            // Delayed acks would stall a small window.
            if item.class == Some(Class::Call) && self.window.packets() < MAX_DELAYED_ACKS {
                item.class = Some(Class::Message);
            }
            size += item.size;
            items.push(item);
        }
        self.queued_bytes -= size;
        if size > 0 {
            self.is_loading = size > SMALL_PACKET;
        }
        let paid = if is_guess { size + PACKET_COST } else { 0 };
        if is_guess {
            cx.spend(self.site(), paid);
        }
        self.last_sent = cx.now;
        self.is_on_detour = false;
        self.unanswered_since.get_or_insert(cx.now);
        self.in_flight.push_back(InFlight {
            seq,
            sent: cx.now,
            items,
            overtaken: 0,
            paid,
        });
        self.in_flight.back().map_or(&[], |packet| &packet.items)
    }

    /// Frees the buffers if nothing is queued or in flight.
    pub(super) fn shrink_if_idle(&mut self) {
        if self.idle_since().is_some() {
            self.queue.shrink_to_fit();
            self.in_flight.shrink_to_fit();
        }
    }

    /// Returns the number of consecutive timeouts, if the latest has just happened.
    pub(super) fn fresh_timeouts(&self, now: Instant) -> Option<u8> {
        (self.timeouts > 0 && self.last_timeout == now).then_some(self.timeouts)
    }

    /// Returns the timeouts in a row. Those of large packets count even if polls were acknowledged in between.
    pub(super) fn failures(&self) -> u8 {
        self.timeouts.max(self.losses)
    }

    /// Forgets the timeouts of a peer that has returned.
    pub(super) fn reset_timeouts(&mut self) {
        self.timeouts = 0;
        self.is_in_doubt = false;
        self.is_bypassed = false;
        self.losses = 0;
        self.large_losses = 0;
        self.unanswered_since = None;
    }

    /// Returns `true` if a packet has timed out since the last ack.
    pub(super) const fn is_silent(&self) -> bool {
        self.timeouts > 0
    }

    /// Returns `true` if the peer answers, although its large packets keep timing out.
    ///
    /// Such a peer must not forward, because all other items wait behind the large ones.
    pub(super) const fn loses_large_packets(&self) -> bool {
        self.losses > self.timeouts && self.losses >= REPEATED_LOSSES
    }

    /// Returns `true` if so many large packets in a row were lost that chance is unlikely. A silent peer gets
    /// only polls, so this one has acknowledged small packets in between.
    pub(super) const fn passes_only_small_packets(&self) -> bool {
        self.large_losses >= MAX_LARGE_LOSSES
    }

    /// Returns `true` if the peer has answered nothing for the whole lifetime of an item, or cannot even be polled.
    pub(super) fn is_cut(&self, cx: &Cx) -> bool {
        let has_lasted = || self.response_time(cx.now) > cx.time_of_probes(LIFETIME_PROBES);
        self.is_silent() && (has_lasted() || self.lacks_budget_to_poll(cx))
    }

    /// Returns `true` if several large packets are in flight.
    pub(super) fn is_bursting(&self) -> bool {
        self.is_loading && self.in_flight.len() > 1
    }

    /// Returns when the link was last used, if it has nothing to do.
    pub(super) fn idle_since(&self) -> Option<Instant> {
        (self.queue.is_empty() && self.in_flight.is_empty()).then_some(self.last_sent)
    }

    /// Returns the queued bytes; `None` if the peer has not answered for a probe timeout.
    pub(super) fn backlog(&self, cx: &Cx) -> Option<usize> {
        let overdue = |since| cx.now.since(since) >= cx.params.probe_timeout;
        let stalled = self.is_silent() && self.unanswered_since.is_some_and(overdue);
        (!stalled).then_some(self.queued_bytes)
    }

    /// Returns how long the first item in the queue has waited for its first transmission.
    pub(super) fn queue_age(&self, now: Instant) -> Duration {
        let unsent = self.queue.iter().find(|item| item.attempts == 0);
        unsent.map_or(Duration::ZERO, |item| now.since(item.created))
    }

    /// Returns `true` if a peer that works has fallen behind in a flood of broadcasts.
    ///
    /// More than the largest window is then queued for it. A peer that is silent, or whose items
    /// have waited for over a probe interval, is sick instead, and must not slow the senders.
    #[inline]
    pub(super) fn is_outrun(&self, cx: &Cx) -> bool {
        self.queued_bytes > MAX_WINDOW as usize * cx.packet_capacity
            && self.queue.front().is_some_and(|item| item.class.is_none())
            && !self.is_silent()
            && self.queue_age(cx.now) <= cx.params.probe_interval
    }

    /// Estimates how long the peer takes to acknowledge a packet.
    pub(super) fn response_time(&self, now: Instant) -> Duration {
        let unanswered = now.since(self.unanswered_since.unwrap_or(now));
        self.round_trip.measured().max(unanswered)
    }

    /// Estimates how long a new item would take to be acknowledged.
    pub(super) fn delay(&self, now: Instant) -> Duration {
        let queued = self.queue.front().map_or(now, |item| item.created);
        self.response_time(now) + now.since(queued)
    }

    /// Returns true if a part of a repair delta has yet to be sent for the first time.
    pub(super) fn has_unsent_delta(&self, topic: Topic) -> bool {
        let is_unsent = |item: &Item| item.delta == Some(topic) && item.attempts == 0;
        self.queue.iter().any(is_unsent)
    }

    /// Returns the items that are in flight or queued.
    pub(super) fn items(&self) -> impl Iterator<Item = &Item> {
        let in_flight = self.in_flight.iter().flat_map(|packet| &packet.items);
        in_flight.chain(&self.queue)
    }

    /// Retransmissions are queued regardless of the limit, so the queue can exceed it.
    pub(super) fn is_consistent(&self) -> bool {
        self.queued_bytes == self.queue.iter().map(|item| item.size).sum::<usize>()
            && self.queued_bytes <= 2 * MAX_QUEUED_BYTES
    }
}
