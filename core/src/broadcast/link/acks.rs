//! What an ack ends, and what it says about the path.

use alloc::vec::Vec;

use super::{Link, is_large};
use crate::broadcast::congestion::Flight;
use crate::broadcast::item::Item;
use crate::context::Cx;
use crate::context::delay::{Place, queueing_limit};
use crate::limits::SMALL_PACKET;

impl Link {
    /// Handles an ack, and returns the packet's items that no other ack has covered.
    pub(in crate::broadcast) fn on_ack(
        &mut self,
        seq: u32,
        flight: Flight,
        cx: &mut Cx,
    ) -> Vec<Item> {
        self.settle(seq, flight, cx);
        self.measure(flight, cx);
        // A peer that was only late would have acknowledged an earlier packet first.
        let proves_loss = self.is_silent() && flight.sent >= self.last_timeout;
        self.timeouts = 0;
        self.is_bypassed = false;
        // Only the ack of a packet that was sent after the timeout proves the loss. After that of
        // an earlier one, the others may still be in the same queue.
        self.is_in_doubt &= flight.sent < self.last_timeout;
        self.unanswered_since = None;
        let is_in_use = cx.now.since(self.last_progress) < cx.params.probe_interval;
        let index = self.in_flight.iter().position(|packet| packet.seq == seq);
        // Progress postpones the timeout of the oldest packet. If the acks that overtake it
        // counted, steady traffic would keep postponing its retransmission.
        if index.is_none_or(|index| index == 0) {
            self.last_progress = cx.now;
        }
        for earlier in self.in_flight.range_mut(..index.unwrap_or(0)) {
            earlier.overtaken += 1;
        }
        let packet = index.and_then(|index| self.in_flight.remove(index));
        let items = packet.map_or_else(|| self.take_late(seq), |packet| packet.items);
        if items.is_empty() {
            // This ack has delivered nothing, so it is usually that of a poll. The copies that have
            // waited for it would be sent next.
            self.drop_spare_copies(cx);
            self.put_small_items_first();
        } else {
            // The ack of a poll must not reset this, because it says nothing about large packets.
            self.losses = 0;
        }
        // This can empty the budget. One lost packet is no reason to drop its own copy, so it comes after that.
        if proves_loss {
            cx.on_lost_packet(Place::of_link(&self.peer), self.large_losses > 0);
        }
        if is_large(&items) {
            self.large_losses = 0;
        }
        // Repair opens links to many peers, and uses most of them only once. The others keep their buffers until a reap.
        if !is_in_use {
            self.shrink_if_idle();
        }
        items
    }

    /// Lets small items overtake the large ones, if the path drops those. Each would hold up a response for seconds.
    fn put_small_items_first(&mut self) {
        if self.passes_only_small_packets() {
            let queue = self.queue.make_contiguous();
            queue.sort_by_key(|item| item.size > SMALL_PACKET);
        }
    }

    /// Adjusts the round-trip estimate and the window to a flight.
    pub(super) fn measure(&mut self, flight: Flight, cx: &Cx) {
        let queueing = self
            .round_trip
            .on_ack(flight, cx.usual_round_trip(Place::of_link(&self.peer)));
        let limit = queueing_limit(cx);
        if queueing <= limit || !self.is_loading {
            self.window.on_ack(queueing, limit);
        } else if flight.sent >= self.last_queue {
            // Packets that were in flight together have met the same queue, so they shrink the
            // window only once (the recovery period of RFC 9002, section 7.3.2).
            self.last_queue = cx.now;
            if !self.window.on_queue(self.in_flight.len()) {
                // Even the smallest window has not shortened the delay, so this link is not its
                // cause. With the old base, a longer route would throttle the link for good.
                self.round_trip.rebase();
            }
        }
    }

    /// Removes and returns the items of a packet whose ack has come after its timeout.
    ///
    /// They have arrived after all, so their retransmissions must end. Those are at the front of
    /// the queue, or in flight again.
    fn take_late(&mut self, seq: u32) -> Vec<Item> {
        let is_requeued = |item: &&Item| item.attempts > 0;
        let requeued = self.queue.iter().take_while(is_requeued).count();
        let (mut items, others): (Vec<_>, Vec<_>) = self
            .queue
            .drain(..requeued)
            .partition(|item| item.was_sent_in(seq));
        for item in others.into_iter().rev() {
            self.queue.push_front(item);
        }
        self.queued_bytes -= items.iter().map(|item| item.size).sum::<usize>();
        for packet in &mut self.in_flight {
            items.extend(packet.items.extract_if(.., |item| item.was_sent_in(seq)));
        }
        items
    }
}
