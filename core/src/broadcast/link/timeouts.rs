//! When the packets of a link time out, and what becomes of their items.

use alloc::vec::Vec;
use core::time::Duration;

use super::{BACKOFF_TIMEOUTS, Link, SILENT_TIMEOUTS, is_large};
use crate::broadcast::item::Item;
use crate::broadcast::ring::Sector;
use crate::context::Cx;
use crate::context::delay::{Place, queueing_limit};
use crate::limits::LIFETIME_PROBES;
use crate::time::Instant;

/// Transmissions after which an item is dropped.
const MAX_ATTEMPTS: u8 = 8;

/// Returns `true` just after a partition. A burst follows that, and early timeouts would multiply it.
pub(in crate::broadcast) fn expects_burst(cx: &Cx) -> bool {
    cx.partition
        .has_reunited(cx.params.probe_interval * LIFETIME_PROBES, cx)
}

impl Link {
    /// Returns when the oldest packet in flight times out.
    pub(in crate::broadcast) fn timeout_at(&self, cx: &Cx) -> Option<Instant> {
        let oldest = self.in_flight.front()?;
        // The receiver holds all events that overtake a lost one, so a burst cannot wait for the timeout.
        if self.window.is_passed_by(oldest.overtaken) {
            return Some(oldest.sent);
        }
        // In a partition, a forwarder sends directly to hundreds of silent peers with each batch.
        let is_spare = |it: &Item| it.is_bypass && it.is_batch();
        if self.is_silent() && self.queue.front().is_some_and(is_spare) {
            return Some(oldest.sent + cx.time_of_probes(1));
        }
        let place = Place::of_link(&self.peer, cx);
        let timeout = self.round_trip.timeout().max(self.least_timeout(place, cx));
        let failures = self.timeouts.max(self.losses);
        let doublings = failures.saturating_sub(BACKOFF_TIMEOUTS).min(16);
        let backoff = (timeout * (1 << doublings)).min(cx.params.probe_interval);
        // While the packets ahead of it are arriving, this one is probably in the same queue.
        let in_turn = self.last_progress + self.round_trip.timeout_between_acks();
        let due = in_turn.max(oldest.sent + timeout.max(backoff));
        // The late acks of an overloaded peer must not delay a retransmission until the items expire.
        let latest = oldest.sent + cx.params.probe_interval * LIFETIME_PROBES / 2;
        if due <= latest {
            return Some(due);
        }
        Some(due.min(latest + cx.lag(place) / 2))
    }

    /// Returns the timeout that allows for queues which the round-trip estimate may not have met yet.
    fn least_timeout(&self, place: Place, cx: &Cx) -> Duration {
        let mut least = cx
            .link_delay(place, self.is_bursting())
            .max(cx.relay_backoff());
        // Its range has been taken back, so only the peer itself waits.
        if self.is_silent() {
            least = least.max(cx.queue_delay(self.peer.position));
        }
        // Early copies from a whole crowd would overflow its queue.
        if self.is_in_crowd {
            least = least.max(self.round_trip.measured() + queueing_limit(cx));
        }
        if self.round_trip.measured().is_zero() && expects_burst(cx) {
            least = least.max(cx.params.probe_timeout);
        }
        least
    }

    /// Requeues the packets that have timed out. Adds to `reclaimed` the items that this peer is no
    /// longer trusted to forward.
    pub(in crate::broadcast) fn expire(
        &mut self,
        reclaimed: &mut Vec<(Item, Sector)>,
        cx: &mut Cx,
    ) {
        let mut lost = Vec::new();
        let was_silent = self.is_silent();
        while self.timeout_at(cx).is_some_and(|at| at <= cx.now)
            && let Some(packet) = self.in_flight.pop_front()
        {
            // Packets that were in flight together count as one loss.
            if packet.sent >= self.last_timeout {
                self.last_timeout = cx.now;
                self.window.on_loss();
                let unanswered = self.unanswered_since.is_some_and(|at| at <= packet.sent);
                self.timeouts = self.timeouts.saturating_add(unanswered.into());
                if is_large(&packet.items) {
                    self.losses = self.losses.saturating_add(1);
                    self.large_losses = self.large_losses.saturating_add(1);
                }
            }
            lost.extend(packet.items);
        }
        let position = self.peer.position;
        for mut item in lost.into_iter().rev() {
            // A timeout in a crowd is so long that the members behind the peer do not wait for a second one.
            if item.attempts >= SILENT_TIMEOUTS || self.is_in_crowd {
                reclaimed.extend(item.reclaim(position));
            }
            if item.attempts < MAX_ATTEMPTS {
                self.queued_bytes += item.size;
                self.queue.push_front(item);
            } else {
                cx.counters.link_drops += 1;
            }
        }
        if self.is_silent() && !was_silent {
            reclaimed.extend(self.reclaim_all());
        }
        self.drop_expired(cx);
        self.shrink_if_idle();
    }

    /// Takes back the ranges of all items that the peer has not acknowledged.
    pub(in crate::broadcast) fn reclaim_all(&mut self) -> impl Iterator<Item = (Item, Sector)> {
        let position = self.peer.position;
        let in_flight = self.in_flight.iter_mut().flat_map(|it| &mut it.items);
        let items = in_flight.chain(&mut self.queue);
        items.filter_map(move |item| item.reclaim(position))
    }

    /// Drops the queued items that have outlived their lifetime.
    fn drop_expired(&mut self, cx: &mut Cx) {
        let usual = cx.params.probe_interval * LIFETIME_PROBES;
        if self
            .queue
            .front()
            .is_none_or(|oldest| cx.now < oldest.created + usual)
        {
            return;
        }
        let lifetime = usual + cx.lag(Place::of_link(&self.peer, cx));
        // No other mechanism recovers a repair, and one lost fragment would waste all others.
        let is_progressing = cx.now < self.last_progress + lifetime;
        while let Some(oldest) = self.queue.front()
            && oldest.created + lifetime <= cx.now
            && !(is_progressing && oldest.delta.is_some())
        {
            self.queued_bytes -= oldest.size;
            self.queue.pop_front();
            cx.counters.link_drops += 1;
        }
    }
}
