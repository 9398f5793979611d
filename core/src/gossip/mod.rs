//! Gossip: the queued messages, when the next packets are sent, and to which peers (SWIM, section
//! 4.1; wire-protocol reference, sections 6.10 and 6.11).
//!
//! Each message is sent O(log n) times. Member updates are read from the table when a packet is
//! written. Large clusters spread them in [batches](crate::batch) instead.
//!
//! - `broadcasts`: a queue, and its order
//! - `queues`: the queues of intents, queries and events
//! - `pace`: the time between rounds
//! - `fill`: filling the free space of packets
//! - `awaited`: commands that wait for their message to be sent

mod awaited;
mod broadcasts;
mod fill;
mod pace;
mod queues;

use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use self::awaited::Awaited;
pub(crate) use self::awaited::{Sent, Subject};
use self::broadcasts::{Broadcast, Broadcasts};
pub(crate) use self::fill::accusation;
use self::pace::Pace;
use self::queues::Queues;
use crate::clock::LamportTime;
use crate::context::Cx;
use crate::context::delay::Place;
use crate::context::outbox::Output;
use crate::context::timers::Timer;
use crate::member::Slot;
use crate::membership::order::Order;
use crate::membership::suspicion::accuser::Accuser;
use crate::membership::table::record::State;
use crate::membership::{Members, scaling};
use crate::rng::{Purpose, Rng};
use crate::stats::QueueReport;
use crate::time::{Instant, nanos};

/// The capacity of the queue of updates, which the member table bounds. Checkpoints contain it, so
/// it must fit on a 32-bit target.
const UNLIMITED: usize = u32::MAX as usize;

/// A queued update about a member.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Update {
    subject: Slot,
    by: Accuser,
}

impl Broadcast for Update {
    type Subject = Slot;

    fn subject(&self) -> Option<&Slot> {
        Some(&self.subject)
    }
}

/// The gossip queues and their schedule.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[repr(C, align(64))]
pub(crate) struct Gossip {
    /// `false` only if all queues are empty.
    has_updates: bool,
    /// The earliest time at which an ack may carry gossip.
    next_filled_ack: Instant,
    updates: Broadcasts<Update>,
    queues: Queues,
    /// Commands that wait for their message to be sent.
    awaited: Vec<Awaited>,
    pace: Pace,
    rng: Rng,
}

impl Gossip {
    /// Creates empty queues. Periodic rounds run at `phase` plus multiples of the gossip interval.
    pub(crate) fn new(phase: Instant, seed: [u8; 32]) -> Self {
        Self {
            has_updates: false,
            next_filled_ack: Instant::ZERO,
            updates: Broadcasts::new(UNLIMITED),
            queues: Queues::default(),
            awaited: Vec::new(),
            pace: Pace::new(phase),
            rng: Rng::new(seed, Purpose::Gossip),
        }
    }

    /// Queues an update about a member, with `by` as its accuser.
    pub(crate) fn broadcast(&mut self, subject: Slot, by: Accuser, cx: &mut Cx) {
        self.updates.push(Update { subject, by }, cx.now);
        self.arm(cx);
    }

    pub(crate) fn clear_updates(&mut self) {
        self.updates = Broadcasts::new(UNLIMITED);
    }

    /// Schedules a round for a newly queued message.
    fn arm(&mut self, cx: &mut Cx) {
        self.has_updates = true;
        if self.pace.try_immediate(cx) {
            cx.timers.set_earlier(Timer::Gossip, cx.now);
        } else if !cx.timers.is_set(Timer::Gossip) {
            cx.timers.set(Timer::Gossip, self.pace.free_round(cx));
        }
    }

    /// Sends a round of gossip to random members. Returns `false` if nothing is queued.
    ///
    /// Suspects and recently failed members are included, and first get the update about themselves, so
    /// that they can refute it (Lifeguard, section IV.C). Packets to them do not count as
    /// transmissions unless no other member is alive: after a mass failure they would use them all up.
    pub(crate) fn gossip(&mut self, members: &Members, cx: &mut Cx) -> bool {
        self.updates.shrink_if_idle();
        if self.updates.is_empty() && self.queues.is_empty() {
            self.has_updates = false;
            self.queues.shrink_if_idle();
            return false;
        }
        let now = cx.now;
        let dead_time = cx.params.gossip_to_dead;
        let mut wanted = cx.params.gossip_nodes;
        let alone = members.table().count(State::Alive) <= 1;
        for slot in Order::new(self.rng.next_u64(), members.table().slots()) {
            let Some(record) = members.get(slot) else {
                continue;
            };
            let eligible = match record.state() {
                State::Alive | State::Suspect => slot != cx.me,
                State::Dead => !members.table().gone_for(slot, dead_time, now),
                State::Left => false,
            };
            if eligible {
                let counts = alone || record.state() == State::Alive;
                let accused = cx.params.lifeguard.buddy && record.state() != State::Alive;
                let gossip = Output::Gossip {
                    to: cx.dest(&record.profile),
                    accused: accused.then_some(slot),
                    counts,
                };
                let is_due = counts || self.has_turn_among_suspects(members);
                if is_due && self.may_send_to(Place::of_member(&record.profile), cx) {
                    cx.push(gossip);
                }
                wanted -= 1;
                if wanted == 0 {
                    break;
                }
            }
        }
        if wanted < cx.params.gossip_nodes {
            cx.counters.gossip_rounds += 1;
            let cost = self.cost_of_round(members, cx);
            cx.timers.set(Timer::Gossip, self.pace.next(cost, cx));
        }
        // Without a target the timer stays off. A new member queues an update, which rearms it.
        true
    }

    /// Returns `true` for one packet in as many as there are suspects, so that all of them together get the gossip of one.
    ///
    /// Many suspects are probably behind one link, and each of these packets would bring a refutation back across it.
    fn has_turn_among_suspects(&mut self, members: &Members) -> bool {
        let suspects = members.table().count(State::Suspect) as u64;
        suspects <= 1 || self.rng.below(suspects) == 0
    }

    /// Returns `true` unless a packet is skipped, to spare the full link to a peer's site. The longer its lag, the
    /// more are. Gossip has no acks, so the budget cannot pace it.
    fn may_send_to(&mut self, peer: Place, cx: &Cx) -> bool {
        let lag = cx.site_lag(peer);
        let interval = nanos(cx.params.gossip_interval);
        lag.is_zero() || self.rng.below(interval + nanos(lag / 4)) < interval
    }

    /// Returns what a round takes from the token bucket: one gossip interval, or less for a single
    /// message in a large cluster. Its extra rounds would otherwise drain the bucket at one event
    /// per second.
    fn cost_of_round(&self, members: &Members, cx: &Cx) -> Duration {
        let pieces = self.updates.len() + self.queues.len().iter().sum::<usize>();
        if pieces != 1 {
            return cx.params.gossip_interval;
        }
        let copies = retransmit_limit(members, cx);
        let among_hundreds = scaling::retransmit_limit(cx.params.retransmit_mult, 100);
        cx.params.gossip_interval * among_hundreds.min(copies) / copies
    }

    /// Returns the number of queued member updates.
    pub(crate) const fn updates(&self) -> usize {
        self.updates.len()
    }

    /// Returns the accuser in the queued update about a member.
    pub(crate) fn accuser_of(&self, subject: Slot) -> Option<Accuser> {
        self.updates.get(&subject).map(|it| it.by)
    }

    /// Drops the queued update about a member.
    pub(crate) fn forget(&mut self, subject: Slot) {
        self.updates.remove(&subject);
    }

    /// Returns the accusers of all queued updates, so that they can be renumbered.
    pub(crate) fn accusers_mut(&mut self) -> impl Iterator<Item = &mut Accuser> {
        self.updates.iter_mut().map(|it| &mut it.by)
    }

    /// Returns the numbers of queued intents, queries and events.
    pub(crate) fn messages(&self) -> [usize; 3] {
        self.queues.len()
    }

    /// Returns the Lamport time of the oldest queued event.
    pub(crate) fn oldest_event(&self) -> Option<LamportTime> {
        self.queues.events.iter().map(|event| event.ltime).min()
    }

    /// Returns `true` if a queued event is half a buffer behind the event clock at `time`. An event is lost if it is
    /// still queued when its time leaves the receivers' buffers.
    pub(crate) fn lags_behind(&self, time: LamportTime, cx: &Cx) -> bool {
        let half = cx.params.event_buffer.div_ceil(2);
        self.oldest_event()
            .is_some_and(|oldest| oldest.after(half) <= time)
    }

    /// Returns the statistics of all queues. Takes linear time.
    pub(crate) fn report(&self, now: Instant) -> QueueReport {
        self.queues.report(self.updates.stats(now), now)
    }
}

/// Returns the number of transmissions of each message.
fn retransmit_limit(members: &Members, cx: &Cx) -> u32 {
    scaling::retransmit_limit(cx.params.retransmit_mult, members.table().live().max(1))
}
