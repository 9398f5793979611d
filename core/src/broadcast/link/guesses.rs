//! Which packets of a link the [budget](crate::context::budget) pays for.
//!
//! A first transmission is free. So is the retransmission of a packet that is known to be lost, because a later one has been
//! acknowledged: it only takes that packet's place. Everything else is a guess, and with a congested budget so is each further copy of a delta.

use super::{BACKOFF_TIMEOUTS, Link};
use crate::broadcast::congestion::Flight;
use crate::broadcast::item::Item;
use crate::context::Cx;
use crate::context::budget::{POLLS_PER_ANSWER, POLLS_PER_DELIVERY, Priority, Site};
use crate::context::delay::{Place, longest_prompt_wait, retry_margin};
use crate::limits::SMALL_PACKET;
use crate::time::Instant;

/// Probe intervals after a timeout for which a link counts as lossy.
const LOSS_MEMORY_PROBES: u32 = 10;

impl Link {
    pub(super) const fn site(&self) -> Site {
        Site::at(self.peer.position)
    }

    /// Returns `true` if an item may duplicate a copy that is only late.
    pub(super) const fn is_guess(&self, item: &Item) -> bool {
        item.is_guess || item.attempts > 0 && self.is_in_doubt
    }

    /// Returns `true` if so many polls have timed out that further ones come last in the budget.
    pub(in crate::broadcast) const fn is_failing(&self) -> bool {
        self.timeouts > BACKOFF_TIMEOUTS
    }

    /// Returns `true` if the budget has kept a silent link from polling for two probe intervals.
    ///
    /// That is twice the longest backoff, so the backoff cannot explain the wait.
    pub(super) fn is_starved(&self, cx: &Cx) -> bool {
        self.is_silent()
            && self.in_flight.is_empty()
            && cx.now.since(self.last_sent) >= cx.params.probe_interval * 2
    }

    /// Returns `true` if the next packet waits for a budget that this node's own guesses have used up.
    ///
    /// A congested budget does not count. Other nodes are probably behind the same queue, and could do no better.
    pub(super) fn lacks_budget_to_poll(&self, cx: &Cx) -> bool {
        let is_unaffordable = |priority| !cx.can_afford(self.site(), priority);
        self.in_flight.is_empty()
            && self.priority(cx).is_some_and(is_unaffordable)
            && !cx.is_congested(self.site())
    }

    /// Returns `true` if a link has stopped polling for a reason that says nothing about its peer: it has no item left, or
    /// late acks or losses have emptied the budget.
    ///
    /// A brief cut leaves many such links. If their peers still counted as silent, a later broadcast would send a copy to
    /// each of them, and fill the link again. The ack of each overdue poll would also prove a loss, and empty the budget anew.
    #[inline]
    pub(in crate::broadcast) fn is_silence_outdated(&self, cx: &Cx) -> bool {
        self.is_starved(cx) && (self.queue.is_empty() || cx.may_be_full(self.site()))
    }

    /// Returns the priority with which the next packet has to be paid for, or `None` if it is free.
    #[inline]
    pub(super) fn priority(&self, cx: &Cx) -> Option<Priority> {
        let next = self.queue.front()?;
        // If a whole site is silent, a search is more likely to help than a poll.
        let retry = || match cx.is_silent(self.site()) {
            true => Priority::Evidence,
            false => Priority::Retry,
        };
        // A full policer passes polls and drops large packets, so it proves the loss of each copy. The senders of broadcasts are
        // bounded by their load, but each node behind that link can ask for a delta.
        let repeats_delta =
            || next.delta.is_some() && next.attempts > 0 && cx.is_congested(self.site());
        let is_free = !self.is_guess(next) || self.is_trusted_with(next, cx);
        if is_free && !self.is_silent() && !repeats_delta() {
            return None;
        }
        // A peer that is silent too when it is to replace a forwarder is probably behind the same fault, and a late one probably has
        // the payload. Such a guess must not hold up the accepted work behind it, though.
        let is_sick = self.is_silent() || !cx.peer_delay(self.peer.dest.addr).is_zero();
        match self.is_failing() || is_sick && self.queue.iter().all(|item| item.is_guess) {
            true => Some(Priority::Failing),
            false => Some(retry()),
        }
    }

    /// Returns `true` if the next packet is free although it is a guess, because its peer has shown no trouble.
    ///
    /// Sick members can keep the budget empty, and a small side of a partition has to poll nearly all members to find its own.
    /// So a poll is free on a link that has been neither late nor lossy, and so is the small guess that follows its ack. A
    /// timeout or a late ack ends this. It does not apply where the peer may be behind a full link: in another site, or while
    /// the budget is congested. A query goes on even there, because repair does not cover it, and a few sick members can
    /// keep the budget congested until it ends.
    fn is_trusted_with(&self, next: &Item, cx: &Cx) -> bool {
        let is_near = || self.site() == cx.site && !cx.is_congested(cx.site);
        !cx.can_spare(self.site(), next.size)
            && (is_near() || next.is_query())
            && !self.has_timed_out_lately(cx)
            && !cx.answers_late(Place::of_link(&self.peer))
            && (next.size <= SMALL_PACKET || self.must_poll(cx))
    }

    /// Returns `true` if the next packet is to be a *poll*: an empty one, which only asks for an
    /// ack.
    ///
    /// A timeout does not prove a loss, so it leads to a probe, as in QUIC (RFC 9002, section 6.2).
    /// A copy of the payload would save a round trip if the first was lost, but doubles the load if
    /// that is only in a queue. A bypass takes that risk if its peer has just acknowledged a
    /// packet, or while there is budget to spare. A small payload can be its own poll.
    #[inline]
    pub(super) fn must_poll(&self, cx: &Cx) -> bool {
        let is_unproven =
            || self.last_progress + self.round_trip.timeout(retry_margin(cx)) <= cx.now;
        let size = self.queued_bytes.min(cx.packet_capacity);
        // A request for repair can list thousands of members. A whole window of it would be lost if the peer has moved.
        let is_costly = |next: &Item| {
            self.is_guess(next) && !cx.can_spare(self.site(), size)
                || next.is_sent_once && self.queued_bytes > cx.packet_capacity
        };
        let is_risky = || self.queue.front().is_some_and(is_costly) && is_unproven();
        (self.is_silent() || is_risky()) && !self.is_cheaper_than_poll(cx)
    }

    /// Returns `true` if the queued items are to be retransmitted without a poll.
    ///
    /// The poll and the retransmission each need a round trip without a loss. On a link that drops packets because it is
    /// full, that takes more bytes than a few further copies of a small payload. Behind a cut the polls are cheaper, so only a
    /// node that has lost packets does this.
    fn is_cheaper_than_poll(&self, cx: &Cx) -> bool {
        cx.has_lost_packets()
            && self.queued_bytes <= SMALL_PACKET
            && !self.is_failing()
            && !self.queue.front().is_some_and(|item| item.is_guess)
    }

    /// Returns `true` if the ranges of a silent peer may be covered in its place before [that is due](Self::bypass_at).
    ///
    /// With budget to spare, one timeout is enough. Otherwise a poll has to fail too, which under packet loss saves most bypasses.
    /// The bypass of a bypass does not wait for that, because it begins with a poll itself.
    pub(super) fn may_bypass_early(&self, cx: &Cx) -> bool {
        // Under heavy loss the peer is most likely running, and bypasses would take the budget that its polls need.
        if cx.sees_heavy_loss() {
            return false;
        }
        // A bypass into another site crosses the very link that has just lost a packet. Updates of members do not wait for
        // that, because they are rare and have a deadline.
        if self.site() != cx.site && !self.items().any(|item| item.has_range() && item.is_batch()) {
            return false;
        }
        let is_first_choice = self.queue.front().is_none_or(|item| !item.is_guess);
        self.timeouts > 1 || !is_first_choice || self.can_spare_bypass(cx)
    }

    /// Returns `true` if half of the budget would be left after a copy of everything that the peer has to forward.
    pub(super) fn can_spare_bypass(&self, cx: &Cx) -> bool {
        let forwarded = self.items().filter(|item| item.has_range());
        cx.can_spare(self.site(), forwarded.map(|item| item.size).sum())
    }

    /// Drops the copies that have waited for a poll and are only for this member, if they would cross a link that may be full.
    ///
    /// After a cut, there is a copy for each member that a bypass has tried. A payload should cross that link about once, and
    /// those members can repair from their neighbours. Without tags, the signs of that link are a queue, or losses and a low budget.
    pub(super) fn drop_spare_copies(&mut self, cx: &Cx) {
        // Without checksums, nothing would find a copy that one lost packet has made look spare.
        let has_checksums = !cx.params.push_pull_interval.is_zero();
        let may_cross = self.site() != cx.site || has_checksums && cx.is_congested(self.site());
        let leaves_to_repair = has_checksums
            && self.has_timed_out_lately(cx)
            && !cx.can_afford(self.site(), Priority::Speculative);
        let is_spare = |item: &Item| {
            let is_extra = item.is_bypass || item.is_reclaimed;
            // Repair does not cover queries.
            may_cross && item.is_guess && !item.is_query()
                || leaves_to_repair && is_extra && item.can_be_repaired()
        };
        self.queue
            .retain(|item| item.has_range() || !is_spare(item));
        self.queued_bytes = self.queue.iter().map(|item| item.size).sum();
    }

    /// Credits the budget for the ack of a packet, unless that has timed out or waited in a queue.
    ///
    /// Successes pay for retries, as in gRPC's retry throttling (gRFC A6). A full link delivers
    /// packets too, though, so only a prompt ack counts as a success.
    #[inline]
    pub(super) fn settle(&self, seq: u32, flight: Flight, cx: &mut Cx) {
        let is_prompt = self.round_trip.excess(flight) <= longest_prompt_wait(cx)
            && flight.round_trip() <= cx.params.probe_timeout;
        let packet = self.in_flight.iter().find(|packet| packet.seq == seq);
        let Some(packet) = packet.filter(|_| is_prompt) else {
            return;
        };
        // A policer drops what exceeds its rate and delays nothing, so its acks are prompt. The forwarder behind it is
        // running and gets its own copy too. If those bypasses were free, they would keep the link full.
        if self.has_timed_out_lately(cx) && packet.items.iter().any(|item| item.is_guess) {
            return;
        }
        if packet.paid > 0 {
            cx.refund(self.site(), packet.paid);
        }
        // Nor may retransmissions and their polls pay for each other. What a policer lets through takes the place of other
        // packets, so each loss would cause the next. A poll stands for the item that waits behind it.
        let payload = packet.items.last().or(self.queue.front());
        let replaces_poll = packet.paid > 0 && !packet.items.is_empty();
        if payload.is_some_and(|item| item.attempts > 1 + u8::from(replaces_poll)) {
            return;
        }
        if packet.paid > 0 {
            // A refund alone would leave nothing to pay for the guesses that a lossy path drops.
            cx.earn(self.site(), POLLS_PER_ANSWER);
        } else if self.has_timed_out_lately(cx) {
            // A path that loses nothing needs no recovery. Without tags, its traffic would pay for guesses on a full link.
            cx.earn(self.site(), POLLS_PER_DELIVERY);
        }
    }

    fn has_timed_out_lately(&self, cx: &Cx) -> bool {
        let memory = cx.params.probe_interval * LOSS_MEMORY_PROBES;
        self.last_timeout > Instant::ZERO && cx.now.since(self.last_timeout) <= memory
    }
}
