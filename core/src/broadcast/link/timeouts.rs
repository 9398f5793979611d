//! When the packets of a link time out, and what becomes of their items.

use alloc::vec::Vec;
use core::time::Duration;

use super::{BACKOFF_TIMEOUTS, Link, REPEATED_LOSSES, is_large};
use crate::broadcast::item::{Item, Reclaimed};
use crate::context::Cx;
use crate::context::delay::{Place, TIMEOUT_MARGIN, retry_margin};
use crate::limits::{LIFETIME_PROBES, SMALL_PACKET};
use crate::time::Instant;

/// Transmissions after which an item is dropped. On a path that passes only polls, it would hold up all behind it.
const MAX_ATTEMPTS: u8 = 8;

/// The same for a direct message in a small packet. Nothing repairs that, and under heavy loss its stream often fails too.
const MAX_ATTEMPTS_OF_MESSAGE: u8 = 2 * MAX_ATTEMPTS;

/// The timeouts for which a silent peer keeps its ranges, at most.
const BYPASS_TIMEOUTS: u32 = 4;

impl Link {
    /// Returns when the oldest packet in flight times out.
    pub(in crate::broadcast) fn timeout_at(&self, cx: &Cx) -> Option<Instant> {
        let oldest = self.in_flight.front()?;
        // The receiver holds all events that overtake a lost one, so a burst cannot wait for the timeout.
        if self.window.is_passed_by(oldest.overtaken) {
            return Some(oldest.sent);
        }
        // A later ack shows that the path works, so the wait only has to allow for reordering (RFC 8985).
        let margin = match oldest.overtaken {
            0 => retry_margin(cx),
            _ => TIMEOUT_MARGIN,
        };
        let timeout = self.timeout(margin, cx);
        // The timeout doubles as in RFC 6298, section 5.5, but the first few do not count: on a
        // lossy path, each doubling would delay an event.
        let doublings = self.failures().saturating_sub(BACKOFF_TIMEOUTS).min(16);
        let backoff = (timeout * (1 << doublings)).min(cx.params.probe_interval);
        // While the packets ahead of it are arriving, this one is probably in the same queue. TCP
        // restarts its timer on each new ack for that reason (RFC 6298, section 5.3).
        let in_turn = self.last_progress + self.round_trip.timeout_between_acks(margin);
        let due = in_turn.max(oldest.sent + timeout.max(backoff));
        // The late acks of an overloaded peer must not delay a retransmission until the items expire.
        let latest = oldest.sent + cx.params.probe_interval * LIFETIME_PROBES / 2;
        if due <= latest {
            return Some(due);
        }
        Some(due.min(latest + cx.lag(Place::of_link(&self.peer)) / 2))
    }

    /// Returns the timeout without a backoff. It exceeds the round trip by at least `margin`.
    fn timeout(&self, margin: Duration, cx: &Cx) -> Duration {
        // The link's own estimate (RFC 6298) follows a sudden queue only after many acks. The delay
        // of the peer or its site, and the backoff of a relay, therefore set a lower bound.
        let delay = cx.delay_of_link(Place::of_link(&self.peer));
        let estimate = self.round_trip.timeout(margin);
        estimate.max(delay).max(cx.relay_backoff())
    }

    /// Returns when a silent peer is bypassed at the latest.
    ///
    /// This is a time, and not a number of polls. Dead members can keep the budget too low for those, and the members behind
    /// this one would then wait until their items expire.
    pub(in crate::broadcast) fn bypass_at(&self, cx: &Cx) -> Option<Instant> {
        let since = self.unanswered_since?;
        let patience = || self.timeout(retry_margin(cx), cx) * BYPASS_TIMEOUTS;
        (self.is_silent() && !self.is_bypassed).then(|| since + patience())
    }

    /// Requeues the packets that have timed out. Adds to `reclaimed` the items that this peer is no
    /// longer trusted to forward.
    pub(in crate::broadcast) fn expire(&mut self, reclaimed: &mut Vec<Reclaimed>, cx: &mut Cx) {
        let mut lost = Vec::new();
        while self.timeout_at(cx).is_some_and(|at| at <= cx.now)
            && let Some(packet) = self.in_flight.pop_front()
        {
            // Packets that were in flight together count as one loss (compare RFC 9002,
            // section 7.3.2). One dropped burst would otherwise close the window, and make the peer
            // count as failing.
            if packet.sent >= self.last_timeout {
                self.last_timeout = cx.now;
                self.window.on_loss(&self.round_trip);
                self.is_in_doubt = packet.overtaken == 0;
                // A peer that has acknowledged anything since this packet left is not silent. One
                // lost packet is no reason to poll or bypass it.
                let unanswered = self.unanswered_since.is_some_and(|at| at <= packet.sent);
                self.timeouts = self.timeouts.saturating_add(unanswered.into());
                if is_large(&packet.items) {
                    self.losses = self.losses.saturating_add(1);
                    self.large_losses = self.large_losses.saturating_add(1);
                }
            }
            lost.extend(packet.items);
        }
        for item in lost.into_iter().rev() {
            if item.is_sent_once {
                // Only its start was paid for. The rest makes the next one wait, if the path keeps losing them.
                cx.write_off(self.site(), item.size);
            } else if item.attempts < max_attempts(&item) {
                self.queued_bytes += item.size;
                self.queue.push_front(item);
            } else {
                cx.counters.link_drops += 1;
            }
        }
        // The peer answers, but its path may drop all large packets. Ordinary loss looks the same at first, so a bypass that
        // would use up the budget waits for as many losses again.
        if self.losses >= 2 * REPEATED_LOSSES
            || self.losses >= REPEATED_LOSSES && self.can_spare_bypass(cx)
        {
            let position = self.peer.position;
            let repeated = self
                .queue
                .iter_mut()
                .filter(|it| it.attempts >= REPEATED_LOSSES);
            reclaimed.extend(repeated.filter_map(|item| item.reclaim(position)));
        }
        let is_due = |at| at <= cx.now || self.may_bypass_early(cx);
        if self.bypass_at(cx).is_some_and(is_due) {
            self.is_bypassed = true;
            reclaimed.extend(self.reclaim_all());
        }
        self.drop_expired(cx);
        self.shrink_if_idle();
    }

    /// Queues the packets in flight again, because they took a path that does not work.
    pub(in crate::broadcast) fn resend(&mut self) {
        let was_narrow = self.loses_large_packets();
        self.reset_timeouts();
        let lost = self.in_flight.drain(..).flat_map(|packet| packet.items);
        for item in lost.rev() {
            self.queued_bytes += item.size;
            self.queue.push_front(item);
        }
        for item in &mut self.queue {
            // The members behind the peer were probably out of reach too, and it is closer to them.
            item.is_reclaimed = false;
            // Attempts limit the traffic to a peer that is gone, but this one has answered.
            if was_narrow {
                item.attempts = item.attempts.min(1);
            }
        }
    }

    /// Takes back the ranges of all items that the peer has not acknowledged.
    pub(in crate::broadcast) fn reclaim_all(&mut self) -> impl Iterator<Item = Reclaimed> {
        let position = self.peer.position;
        let in_flight = self.in_flight.iter_mut().flat_map(|it| &mut it.items);
        let items = in_flight.chain(&mut self.queue);
        items.filter_map(move |item| item.reclaim(position))
    }

    /// Drops the queued batches of membership updates, unless the peer still has to forward them.
    pub(in crate::broadcast) fn drop_batches(&mut self) {
        self.queue
            .retain(|item| item.has_range() || !item.is_batch());
        self.queued_bytes = self.queue.iter().map(|item| item.size).sum();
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
        let mut lifetime = usual + cx.lag(Place::of_link(&self.peer));
        // The search for a path to a failing peer may have to wait for the budget. Nothing repairs a direct message, so that
        // keeps this time once the path is found.
        if self.is_failing() || self.queue.front().is_some_and(|it| it.message.is_some()) {
            lifetime += usual;
        }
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

const fn max_attempts(item: &Item) -> u8 {
    match item.message.is_some() && item.size <= SMALL_PACKET {
        true => MAX_ATTEMPTS_OF_MESSAGE,
        false => MAX_ATTEMPTS,
    }
}
