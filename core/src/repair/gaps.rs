//! Asking for the gaps in events and state, and giving them up.

use core::time::Duration;

use super::steps::Delivery;
use super::{RepairHandler, sites};
use crate::context::budget::{Priority, Site};
use crate::context::peer::{Peer, PeerId};
use crate::context::{Cx, GAP_TIMEOUT_PROBES};
use crate::member::{Name, Status};
use crate::membership::Members;
use crate::membership::table::record::{Record, State};
use crate::reconcile::Request;
use crate::wire::message::Topic;

/// Reconnect intervals for which a gap waits for a sender that is probably behind a partition.
const RETURN_INTERVALS: u32 = 3;

impl RepairHandler<'_> {
    /// Gives up the old gaps in events that no member can fill any more.
    ///
    /// Silence is no evidence of that, because a full link looks the same. A gap ends only if its
    /// sender is gone, or has just `answered` a request without the missing events.
    pub(crate) fn give_up_gaps(&mut self, answered: Option<PeerId>) {
        if self.repair.may_give_up_gaps(self.cx) {
            let timeout = self.gap_timeout();
            let may_have = |name: &Name| {
                let is_asked = |sender: &Record| Some(sender.profile.id) == answered;
                let is_live = live_sender(name, self.members).is_some_and(|it| !is_asked(it));
                is_live && *name != self.cx.name || may_return(name, self.members, self.cx)
            };
            self.events.log.expire(timeout, may_have, self.cx.now);
        }
    }

    /// Asks a peer for the gaps that retransmission has not closed, and gives up the old ones in the state.
    pub(crate) fn request_gaps(&mut self) {
        let (age, timeout, now) = (self.cx.gap_delay(), self.gap_timeout(), self.cx.now);
        let events = self.events.log.gaps(age, now);
        let states = self.states.gaps(age, timeout, self.members, now);
        for (topic, gaps) in [(Topic::Events, events), (Topic::State, states)] {
            // After a cut, all nodes of a site have gaps at once. Their requests are paid for and
            // not retransmitted, or they would fill the link that has just returned.
            if !gaps.is_empty()
                && !self.repair.fetches.may_close_gaps(topic, self.cx)
                && let Some(peer) = self.peer_for_gaps(topic)
                && self.pay_for_gaps(&peer, topic, gaps.len())
            {
                self.await_answer(&peer);
                self.send_request(&peer, topic, Request::listing(gaps), 0, Delivery::Once);
            }
        }
        if self.states.has_gaps() {
            self.cx.watch_gaps();
        }
    }

    /// Pays for a request that lists `count` gaps, and returns `false` if the budget cannot afford that.
    ///
    /// A gap that has timed out can wait a minute for its sender to return. Requests for it would meanwhile take all that the
    /// budget gains, and leave no poll for a failing link. So they come last too, unless one is overdue.
    fn pay_for_gaps(&mut self, peer: &Peer, topic: Topic, count: usize) -> bool {
        let (timeout, now) = (self.gap_timeout(), self.cx.now);
        let are_old = topic == Topic::Events && self.events.log.gaps(timeout, now).len() == count;
        let priority = match are_old && !self.is_overdue(self.repair.asked_at) {
            true => Priority::Failing,
            false => Priority::Evidence,
        };
        let is_paid = self.pay(peer, priority);
        if is_paid && are_old {
            self.repair.asked_at = now;
        }
        is_paid
    }

    fn gap_timeout(&self) -> Duration {
        self.cx.time_of_probes(GAP_TIMEOUT_PROBES)
    }

    /// Chooses the peer to ask for the gaps of a topic.
    fn peer_for_gaps(&mut self, topic: Topic) -> Option<Peer> {
        if topic == Topic::Events
            && let Some(sender) = self
                .overdue_sender()
                .or_else(|| self.far_sender())
                .or_else(|| self.sender_in_place_of_site())
        {
            Some(sender)
        } else if self.repair.is_receiving_backlog(topic, self.cx) {
            // The neighbours are passing the same backlog on. A peer beyond the slow link would
            // send it across a second time.
            self.random_neighbour()
        } else if self.cx.params.push_pull_interval.is_zero() {
            // There are no checksums, so nothing else would bring data into a site that lacks it.
            self.random_repair_peer()
        } else {
            // If the whole site lacks the data, comparing checksums brings it in once.
            self.random_peer_in_site()
        }
    }

    /// Returns the sender of a gap that has timed out, if the next request is to go to it.
    ///
    /// The sender must have its own events, so only its answer shows that they are lost.
    fn overdue_sender(&mut self) -> Option<Peer> {
        let senders = self
            .events
            .log
            .overdue_senders(self.gap_timeout(), self.cx.now);
        if senders.is_empty() || !self.repair.may_give_up_gaps(self.cx) {
            return None;
        }
        // Half of the turns choose no sender. That may be sick, while other peers have the events.
        let turn = self.rng.next_u64() % (2 * senders.len() as u64);
        let sender = live_sender(senders.get(turn as usize)?, self.members)?;
        // Behind a full link, the gaps of a whole site time out together. Each answer would be a further copy of its backlog.
        let must_wait = self.cx.has_lost_packets() && self.has_turn_with(sender) == Some(false);
        self.repair_peer((!must_wait).then_some(sender))
    }

    /// Returns the sender of a gap in another site, if it is this node's turn to fetch for its own.
    ///
    /// After a cut, a whole site lacks the same events, and each of them holds back all later ones of its sender. Checksums would
    /// bring them in too, but only when the other site has budget to spare.
    fn far_sender(&self) -> Option<Peer> {
        let age = self.cx.time_of_probes(1);
        let senders = self.events.log.overdue_senders(age, self.cx.now);
        let sender = live_sender(senders.first()?, self.members)?;
        self.repair_peer(self.has_turn_with(sender)?.then_some(sender))
    }

    /// Returns whether this node may now fetch from a sender for its whole site; `None` if the sender is in that site.
    fn has_turn_with(&self, sender: &Record) -> Option<bool> {
        let slot = self.members.table().find((&sender.profile.name).into())?;
        sites::is_far(slot, self.members, self.cx).then(|| {
            let site = Site::at(sender.profile.position);
            !self.cx.drops_packets(site) && sites::has_own_turn(slot, self.members, self.cx)
        })
    }

    /// Returns the sender of any gap, if this node's site has not answered. A later event has just come from that sender.
    fn sender_in_place_of_site(&mut self) -> Option<Peer> {
        if !self.doubts_site() {
            return None;
        }
        let log = &self.events.log;
        let senders = log.overdue_senders(self.cx.gap_delay(), self.cx.now);
        let turn = self.rng.next_u64().checked_rem(senders.len() as u64)?;
        self.repair_peer(live_sender(senders[turn as usize], self.members))
    }
}

/// Returns `true` if a sender has just failed together with others. It is then probably behind a partition, and still
/// has its events. The wait holds back only the later events of that sender.
fn may_return(name: &Name, members: &Members, cx: &Cx) -> bool {
    let table = members.table();
    let is_recent =
        |slot| table.age(slot, cx.now) < cx.params.reconnect_interval * RETURN_INTERVALS;
    let has_failed = |slot| {
        table
            .get(slot)
            .is_some_and(|it| it.status() == Status::Failed)
    };
    table.count(State::Dead) > 1
        && table
            .find(name.into())
            .is_some_and(|it| has_failed(it) && is_recent(it))
}

/// Returns the sender of some events, if it can still be asked for them.
fn live_sender<'a>(name: &Name, members: &'a Members) -> Option<&'a Record> {
    let record = members.named(name.into());
    record.filter(|record| record.state().is_live() && record.profile.tree)
}
