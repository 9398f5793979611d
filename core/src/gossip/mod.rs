//! Telling everybody: what is still to be told, when the next packets go out, and to whom (SWIM,
//! section 4.1; wire-protocol reference, sections 6.10 and 6.11).
//!
//! There are two kinds of news: updates about members, which say what is believed of them when the
//! packet is written, and messages of Serf's layer. Each is sent as often as the size of the cluster
//! asks, then it is forgotten.
//!
//! - `pace`: how soon a round of gossip follows another
//! - `queues`: the messages of Serf's layer
//! - `fill`: filling the free space of packets
//! - `storm`: passing on news of members, which is fetched when there is much of it
//! - `told`: commands that wait until everybody has been told

mod awaited;
mod bloom;
mod broadcasts;
mod burst;
mod fill;
mod pace;
mod queues;
mod recent;
mod row;
mod tiers;
mod updates;
mod waiting;

use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use self::awaited::Awaited;
pub(crate) use self::awaited::{Sent, Subject};
use self::burst::Burst;
pub(crate) use self::burst::batches_suffice;
pub(crate) use self::fill::accusation;
use self::pace::Pace;
use self::queues::Queues;
use self::updates::Updates;
use crate::clock::LamportTime;
use crate::context::Cx;
use crate::context::outbox::Output;
use crate::context::timers::Timer;
use crate::member::Slot;
use crate::membership::order::Order;
use crate::membership::suspicion::accuser::Accuser;
use crate::membership::table::record::State;
use crate::membership::{Members, scaling};
use crate::rng::{Purpose, Rng};
use crate::stats::QueueReport;
use crate::time::Instant;

/// What this node has to tell.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[repr(C, align(64))]
pub(crate) struct Gossip {
    /// False if there is certainly nothing to tell.
    has_updates: bool,
    /// Acks before then are not filled up.
    next_filled_ack: Instant,
    storm: Burst,
    /// About members.
    updates: Updates,
    queues: Queues,
    /// Commands that wait until something has been told.
    awaited: Vec<Awaited>,
    pace: Pace,
    rng: Rng,
}

impl Gossip {
    /// Rounds of gossip that do not go out at once do at `phase`, and each interval from there.
    pub(crate) fn new(phase: Instant, seed: [u8; 32]) -> Self {
        Self {
            has_updates: false,
            next_filled_ack: Instant::ZERO,
            updates: Updates::new(),
            queues: Queues::default(),
            awaited: Vec::new(),
            pace: Pace::new(phase),
            storm: Burst::default(),
            rng: Rng::new(seed, Purpose::Gossip),
        }
    }

    /// Has what is believed of a member from now on told in packets, on the word of `by`.
    pub(crate) fn broadcast(&mut self, subject: Slot, by: Accuser, cx: &mut Cx) {
        self.updates.push(subject, by, cx.now);
        self.arm(cx);
    }

    /// There is something new: sees to it that it is passed on.
    fn arm(&mut self, cx: &mut Cx) {
        self.has_updates = true;
        if self.pace.hurry(cx) {
            cx.timers.set_earlier(Timer::Gossip, cx.now);
        } else if !cx.timers.is_set(Timer::Gossip) {
            cx.timers.set(Timer::Gossip, self.pace.free_round(cx));
        }
    }

    /// One round of gossip: the same number of random members each get what there is to tell.
    /// The freshly dead are included, and all of them if `healing`, so that one that is not dead after
    /// all can refute; to that end it is told first of all, as is one that is suspected (Lifeguard,
    /// section IV.C, extended from probes to gossip). Otherwise half a cluster that comes back would
    /// have to find what is said of itself among what is said of the rest. What these two get does not
    /// count as told: after a mass crash those alive would never hear it. (It does where nobody else is
    /// alive, or there would be no end.)
    ///
    /// False if there was nothing to tell.
    pub(crate) fn gossip(&mut self, members: &Members, healing: bool, cx: &mut Cx) -> bool {
        self.updates.shrink_if_idle();
        if self.updates.is_empty() && self.queues.is_empty() && self.storm.offers == 0 {
            self.has_updates = false;
            self.queues.shrink_if_idle();
            return false;
        }
        let (now, dead_time) = (cx.now, cx.params.gossip_to_dead);
        let mut wanted = cx.params.gossip_nodes;
        let alone = members.table().count(State::Alive) <= 1;
        for slot in Order::new(self.rng.next_u64(), members.table().slots()) {
            let Some(record) = members.get(slot) else {
                continue;
            };
            let eligible = match record.state() {
                State::Alive | State::Suspect => slot != cx.me,
                State::Dead => healing || !record.gone_for(dead_time, now),
                State::Left => false,
            };
            if eligible {
                let counts = alone || record.state() == State::Alive;
                let accused = cx.params.lifeguard.buddy && record.state() != State::Alive;
                let mut to = cx.dest(&record.profile);
                // After a mass failure, much of the gossip goes to members that will never read it.
                to.piggyback &= counts || healing || !self.was_pulling(members, cx);
                let offer = self.storm.offers > 0 && to.tree;
                self.storm.offers = self.storm.offers.saturating_sub(counts.into());
                let gossip = Output::Gossip {
                    to,
                    offer,
                    accused: accused.then_some(slot),
                    counts,
                };
                cx.push(gossip);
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
        // With nobody to tell, the timer stays off until there is more news, as there is with every
        // member that appears.
        true
    }

    /// A gossip interval; but a single piece of news costs no more in all than among hundreds of members. Among
    /// thousands it takes more rounds than a second has, and an event each second would find none saved up.
    fn cost_of_round(&self, members: &Members, cx: &Cx) -> Duration {
        let pieces = self.updates.len() + self.queues.len().iter().sum::<usize>();
        if pieces != 1 || self.storm.offers > 0 {
            return cx.params.gossip_interval;
        }
        let copies = retransmit_limit(members, cx);
        let among_hundreds = scaling::retransmit_limit(cx.params.retransmit_mult, 100);
        cx.params.gossip_interval * among_hundreds.min(copies) / copies
    }

    /// How many updates about members wait to be told.
    pub(crate) const fn updates(&self) -> usize {
        self.updates.len()
    }

    /// On whose word a member is told of.
    pub(crate) fn accuser_of(&self, subject: Slot) -> Option<Accuser> {
        self.updates.by(subject)
    }

    /// Nothing is told of a member any more, who is forgotten.
    pub(crate) fn forget(&mut self, subject: Slot) {
        self.updates.remove(subject);
    }

    /// On whose word each is told; whoever changes one says the same on another's.
    pub(crate) fn accusers_mut(&mut self) -> impl Iterator<Item = &mut Accuser> {
        self.updates.accusers_mut()
    }

    /// How many intents, queries and events wait to be told.
    pub(crate) fn messages(&self) -> [usize; 3] {
        self.queues.len()
    }

    /// The time of the oldest event that waits to be told.
    pub(crate) fn oldest_event(&self) -> Option<LamportTime> {
        self.queues.events.iter().map(|event| event.ltime).min()
    }

    /// How the queues are doing. Looks at everything in them.
    pub(crate) fn report(&self, now: Instant) -> QueueReport {
        self.queues.report(self.updates.stats(now), now)
    }

    /// Makes the indexes anew, which are not saved.
    pub(crate) fn reindex(&mut self) {
        self.queues.reindex();
    }
}

/// How often each update is sent.
fn retransmit_limit(members: &Members, cx: &Cx) -> u32 {
    scaling::retransmit_limit(cx.params.retransmit_mult, members.table().live().max(1))
}
