//! Who begins a repair when checksums differ, and what that costs.
//!
//! Checksums also differ while a broadcast is only in flight, so a repair is a guess. Peers *offer* one if their data is at rest
//! and their budgets can spare it. Repair is the last resort of all other mechanisms, though, so a node that has had no offer for a
//! while *asks* for one.

use core::time::Duration;

use super::steps::Delivery;
use super::{RepairHandler, sites};
use crate::context::budget::{PACKET_COST, Priority, Site};
use crate::context::delay::{Place, longest_prompt_wait};
use crate::context::peer::Peer;
use crate::member::release::{Release, advertised};
use crate::member::{Profile, Slot};
use crate::membership::Members;
use crate::membership::table::record::Record;
use crate::time::Instant;
use crate::wire::message::{Checksums, RepairStep, Topic};

/// Probe intervals without a repair, or without a request for old gaps, after which the next one is overdue.
const OVERDUE_PROBES: u32 = 2;

/// The first release that asks for a repair.
const ASKS_SINCE: Release = [0, 1, 7];

/// What the message that begins a repair takes from the budget.
const COST_OF_REPAIR: usize = 2 * PACKET_COST;

impl RepairHandler<'_> {
    /// Handles the checksums on the direct ack of a probe.
    #[inline]
    pub(crate) fn on_probe_ack(&mut self, theirs: Checksums, slot: Slot, round_trip: Duration) {
        if round_trip <= self.cx.params.probe_timeout {
            self.repair.probed_at = self.cx.now;
        }
        let Some(topics) = self.compare(theirs, &move |members| members.get(slot)) else {
            return;
        };
        for topic in topics {
            self.on_difference(topic, |members| members.get(slot), Some(round_trip));
        }
    }

    /// Offers a peer the repair of a topic that differs, by sending it a summary, and asks for one if that is overdue.
    ///
    /// `round_trip` is known if the checksums have come on the ack of a probe. If a far member is not to be asked, this node asks
    /// its own site instead. Most of its probes can be with such members.
    pub(crate) fn on_difference(
        &mut self,
        topic: Topic,
        peer: impl Fn(&Members) -> Option<&Record>,
        round_trip: Option<Duration>,
    ) {
        let Some(member) = peer(self.members) else {
            return;
        };
        let has_turn = self.has_turn(member);
        let offers = has_turn && self.is_worth_offer(topic, member);
        let peer = self.repair_peer(Some(member));
        if offers
            && let Some(peer) = &peer
            && self.pay(peer, Priority::Speculative)
        {
            self.send_summary(peer, topic, Delivery::Once);
        }
        if !self.needs_repair(topic) {
            return;
        }
        let doubts_site = self.doubts_site();
        let may_ask = match round_trip {
            // On a full link, checksums differ because broadcasts are queued, and repairs would add to that.
            Some(it) if it > self.cx.params.probe_timeout => false,
            // Neighbours do not pass member updates on, so turns alone would leave most of a site waiting for those.
            Some(_) => has_turn || doubts_site || topic == Topic::Members,
            // Any other packet may have waited in a queue, so its sender is the last resort. Sick peers can hold up
            // this node's own probes for many seconds, though.
            None => {
                let is_held_up = self.is_overdue(self.repair.probed_at);
                topic != Topic::Members && (doubts_site || has_turn && is_held_up)
            }
        };
        let has_met_no_queue = round_trip.is_some_and(|it| it <= longest_prompt_wait(self.cx));
        if may_ask && self.cx.may_be_full(self.cx.site) && !has_met_no_queue {
            // Without tags, any member may be behind the queue. A neighbour probably is not, and passes on what it gets.
            // It is only the second choice, because a broadcast that has missed this node may have missed that one too.
            let peer = self.random_neighbour();
            self.ask(topic, peer);
        } else if may_ask {
            self.ask(topic, peer);
        } else if !has_turn && topic != Topic::Members {
            let peer = self.random_near_peer();
            self.ask(topic, peer);
        }
    }

    /// Returns `false` if a difference is probably a broadcast in flight, and the member will ask if it is not.
    ///
    /// Under a steady load, checksums differ most of the time. An offer for each of those differences would make a lossy link
    /// carry most payloads once more for each member behind it.
    fn is_worth_offer(&self, topic: Topic, member: &Record) -> bool {
        let is_at_rest = self.repair.topics[topic as usize].changes <= 1;
        // Members have no checksum while their batches are in flight.
        topic == Topic::Members || is_at_rest || !asks_for_repairs(&member.profile)
    }

    /// Asks a peer for a summary. Within a site that does not wait for the budget, because it costs less than the floor.
    fn ask(&mut self, topic: Topic, peer: Option<Peer>) {
        let Some(peer) = peer else {
            return;
        };
        let is_near = Site::at(peer.position) == self.cx.site;
        // On the small side of a partition every site seems silent, and polls keep its budget low. The few members that
        // answer are then the only source of accepted work.
        let is_last_resort = !is_near && self.doubts_site();
        if !is_last_resort && self.cx.is_behind_queue(Place::of_link(&peer)) {
            return;
        }
        let priority = match is_last_resort {
            true => Priority::Retry,
            false => Priority::Evidence,
        };
        if is_near {
            self.cx.spend(self.cx.site, COST_OF_REPAIR);
        } else if !self.pay(&peer, priority) {
            return;
        }
        self.repair.on_attempt(topic, self.cx);
        self.await_answer(&peer);
        self.send_repair(&peer, topic, RepairStep::Continue, &[], Delivery::Once);
    }

    /// Returns `true` if the neighbours are to be offered what a repair has just brought. Unless that is a backlog, it is a guess.
    ///
    /// A broadcast misses whole ranges of the ring, so they probably lack it too. Their own probes would find it only
    /// for one member after another. That is evidence, so the polls of a small side of a partition must not crowd it out.
    pub(super) fn may_pass_on(&mut self, topic: Topic) -> bool {
        let cost = 2 * COST_OF_REPAIR;
        self.repair.is_receiving_backlog(topic, self.cx)
            || topic != Topic::Members && self.cx.try_spend(self.cx.site, Priority::Evidence, cost)
    }

    /// Returns `true` if no offer has led to a repair of a topic lately.
    fn needs_repair(&self, topic: Topic) -> bool {
        let idle_since = self.repair.idle_since(topic, self.cx);
        idle_since.is_some_and(|at| self.is_overdue(at))
    }

    /// Returns `true` if the successor of a message that was paid for at `last` has waited long enough for the budget.
    pub(super) fn is_overdue(&self, last: Instant) -> bool {
        self.cx.now.since(last) >= self.cx.params.probe_interval * OVERDUE_PROBES
    }

    /// Pays for a message that begins a repair, and returns `false` if the budget cannot afford that.
    pub(super) fn pay(&mut self, peer: &Peer, priority: Priority) -> bool {
        // The message would wait for the poll of a failing link, which comes last in the budget. Paying for further
        // messages would keep that poll unaffordable for ever.
        if self.broadcast.is_failing(peer.id) && self.broadcast.is_sending(peer.id) {
            return false;
        }
        self.cx
            .try_spend(Site::at(peer.position), priority, COST_OF_REPAIR)
    }

    #[cold]
    fn has_turn(&self, member: &Record) -> bool {
        let slot = self.members.table().find((&member.profile.name).into());
        let far = slot.filter(|&slot| sites::is_far(slot, self.members, self.cx));
        far.is_none_or(|far| sites::has_turn(far, self.members, self.cx))
    }
}

/// Returns `false` for a release that relies on offers.
///
/// Releases before 0.1.4 advertise no number. Of those, 0.1.3 has the capabilities of a node that was built without one.
fn asks_for_repairs(member: &Profile) -> bool {
    advertised(member.meta()).map_or(member.batches, |release| release >= ASKS_SINCE)
}
