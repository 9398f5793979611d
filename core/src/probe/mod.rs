//! Failure detection by probing (SWIM, section 3.1; Lifeguard, section IV.A; wire-protocol
//! reference, section 6.7).
//!
//! One member is pinged in each `probe_interval`, in turn. Without an ack within `probe_timeout`,
//! the ping may be repeated. Then helpers ping the member too, and a stream is tried. Without any
//! ack, [`membership`](crate::membership) suspects it.
//!
//! - `acks`: matching an ack to its probe
//! - `awareness`: local health
//! - `contested`: members that may have moved, and are probed out of turn
//! - `repeats`: the further pings of a probe, before it asks helpers
//! - `overdue`: the wait before a suspicion, if the network may be at fault
//! - `census`, `outage`: noticing that most of the cluster is out of reach
//! - `round_trips`: what acks show about the delay of their senders
//! - `indirect`: the helpers and the stream that a probe uses last
//! - `witnesses`: which members help
//! - `helper`: indirect probes for peers
//! - `refute`: direct replies to peers that accuse this node
//! - `lossy`: identifying members that lose packets

mod acks;
mod awareness;
mod census;
mod contested;
mod helper;
mod indirect;
pub(crate) mod lossy;
mod outage;
mod overdue;
mod refute;
mod repeats;
pub(crate) mod round_trips;
#[cfg(test)]
mod tests;
mod witnesses;

use alloc::boxed::Box;
use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

pub(crate) use self::acks::Acked;
use self::awareness::Awareness;
use self::census::Census;
use self::contested::Contested;
use self::helper::HelperProbe;
use self::overdue::Overdue;
use self::refute::Replies;
use self::repeats::Repeat;
pub(crate) use self::repeats::Step;
use crate::action::StreamId;
use crate::config::Params;
use crate::context::Cx;
use crate::context::budget::Site;
use crate::context::outbox::Output;
use crate::context::timers::Timer;
use crate::event::Event;
use crate::member::{Profile, Slot};
use crate::membership::Members;
use crate::membership::accusations::Silent;
use crate::membership::order::Order;
use crate::membership::scaling::SMALL_CLUSTER;
use crate::rng::{Purpose, Rng};
use crate::time::Instant;

/// The helpers that must be refused too. A further one may be sick, and is not waited for.
const MIN_REFUSALS: usize = 2;

/// The failure detector.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[repr(C, align(64))]
pub(crate) struct Detector {
    /// The probe in flight.
    probe: Option<Probe>,
    /// The order of the current round.
    order: Order,
    awareness: Awareness,
    contested: Contested,
    census: Option<Box<Census>>,
    /// The earliest start of another census.
    next_census: Instant,
    /// The members that have missed a probe, and are not suspects yet.
    overdue: Vec<Overdue>,
    /// Indirect probes for peers, by local sequence number.
    helping: BTreeMap<u32, HelperProbe>,
    /// The deadlines of nacks, in order. Some may be obsolete.
    nacks: VecDeque<(Instant, u32)>,
    rng: Rng,
    replies: Replies,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Probe {
    seq: u32,
    slot: Slot,
    /// The member's incarnation at the first ping. A later one shows that it has run since.
    incarnation: u32,
    sent: Instant,
    /// The time until helpers are asked, and until the next probe, unless the member lags.
    timeout: Duration,
    interval: Duration,
    /// The deadline for an ack.
    end: Instant,
    /// Whether it has waited for a lag.
    is_lagging: bool,
    /// Whether the first ping has timed out, so that repeats or the helpers have followed.
    has_timed_out: bool,
    /// How often the ping has been [repeated](repeats) before the helpers, and its latest copy.
    repeats: u8,
    repeat: Option<Repeat>,
    /// What it has taken from the budget.
    paid: usize,
    nacks_expected: i32,
    nacks: i32,
    /// Whether it has pinged or asked a member of this node's own site.
    has_tried_own_site: bool,
    /// The stream ping that accompanies the indirect probes.
    stream: Option<StreamId>,
    stream_acked: bool,
    stream_refused: bool,
    /// How many helpers were asked to dial the member.
    witnesses: u8,
    /// The helpers whose connections the member has refused.
    refused: Vec<SocketAddr>,
}

impl Detector {
    pub(crate) fn new(params: &Params, seed: [u8; 32]) -> Self {
        Self {
            probe: None,
            order: Order::finished(),
            awareness: Awareness::new(params.awareness_max),
            contested: Contested::default(),
            census: None,
            next_census: Instant::ZERO,
            overdue: Vec::new(),
            helping: BTreeMap::new(),
            nacks: VecDeque::new(),
            rng: Rng::new(seed, Purpose::Probe),
            replies: Replies::default(),
        }
    }

    /// Pings the next member.
    #[inline(always)]
    pub(crate) fn begin_probe(&mut self, members: &Members, cx: &mut Cx) {
        members.test_members(cx);
        let next = self.next_to_probe(members, cx);
        let next = next.and_then(|slot| Some((slot, members.get(slot)?)));
        let interval = self.scaled(cx.params.probe_interval, cx) * slowdown(members, cx);
        let timeout = self.scaled(cx.params.probe_timeout, cx);
        cx.timers.set(Timer::Probe, cx.now + interval);
        let Some((slot, record)) = next else {
            return;
        };
        let target = record.profile.name.clone();
        let to = cx.dest(&record.profile);

        let seq = cx.take_seq();
        self.probe = Some(Probe {
            seq,
            slot,
            incarnation: record.incarnation,
            sent: cx.now,
            timeout,
            interval,
            end: cx.now + interval,
            is_lagging: false,
            has_timed_out: false,
            repeats: 0,
            repeat: None,
            paid: 0,
            nacks_expected: 0,
            nacks: 0,
            has_tried_own_site: Site::at(record.profile.position) == cx.site,
            stream: None,
            stream_acked: false,
            stream_refused: false,
            witnesses: 0,
            refused: Vec::new(),
        });
        cx.timers.set(Timer::ProbeTimeout, cx.now + timeout);
        cx.counters.probes += 1;
        cx.push(Output::Ping { seq, target, to });
    }

    /// Returns a contested member, or else the next live member of the round. Starts a new round
    /// when the current one is complete, or has no place for new members. A member that lags can miss its turn.
    #[inline(always)]
    fn next_to_probe(&mut self, members: &Members, cx: &Cx) -> Option<Slot> {
        let me = cx.me;
        let eligible = |&slot: &Slot| {
            slot != me
                && members.get(slot).is_some_and(|record| {
                    record.state().is_live() && cx.takes_turn(&record.profile)
                })
        };
        if let Some(contested) = self.contested.take(members, &mut self.rng) {
            return Some(contested);
        }
        // Each member gets one turn per round. With independent random choices, a failure could go
        // unprobed for any length of time (SWIM, section 4.3).
        let mut order = self.order;
        let slots = members.table().slots();
        let mut found = order.covers(slots).then(|| order.find(eligible)).flatten();
        if found.is_none() {
            order = Order::new(self.rng.next_u64(), slots);
            found = order.find(eligible);
        }
        self.order = order;
        found
    }

    /// Probes a member soon, because another address claims its name. If it has moved, the new
    /// address is accepted only after the old one has failed.
    pub(crate) fn contest(&mut self, slot: Slot) {
        self.contested.insert(slot);
    }

    /// Repeats the ping of the probe in flight, if it is for a member to which there is a new path.
    pub(crate) fn ping_again(&self, slot: Slot, member: &Profile, cx: &mut Cx) {
        if let Some(probe) = self.probe.as_ref().filter(|probe| probe.slot == slot) {
            cx.ping(probe.seq, &member.name, cx.dest(member));
        }
    }

    /// Ends the probe at its deadline. Returns the member if it has not answered, unless it becomes
    /// [overdue](overdue) first.
    pub(crate) fn end_probe(
        &mut self,
        is_large: bool,
        members: &Members,
        cx: &mut Cx,
    ) -> Option<Silent> {
        let probe = self.take_probe(cx)?;
        let record = members.get(probe.slot)?;
        // The member is running, and only its datagrams are lost. A suspicion would not fix that,
        // so the application is told instead.
        if probe.stream_acked {
            self.on_reached(probe.slot);
            let member = record.to_member(cx.params.wires);
            cx.counters.probes_saved_by_stream += 1;
            self.adjust_health(-1, cx);
            cx.event(Event::DatagramsLost { member });
            return None;
        }
        cx.counters.failed_probes += 1;
        let site = Site::at(record.profile.position);
        // The helpers were needed, and have added no answer to any queue.
        if probe.paid > 0 {
            cx.refund(site, probe.paid);
        }
        // A moved member is no evidence of poor local health. Otherwise a node that has missed many
        // moves would slow down just when it has most to probe. The same holds in a minority, where
        // a census has shown that the helpers are out of reach.
        if record.is_claimed() {
            self.contested.on_silent_holder();
        } else if !self
            .census
            .as_ref()
            .is_some_and(|census| census.is_trusted(cx))
        {
            self.adjust_health(probe.blame(cx), cx);
        }
        let refused = probe.refused.len() >= MIN_REFUSALS;
        cx.counters.refused_probes += u64::from(refused);
        // The member has restarted or refuted during the repeats, so their silence must not count against it.
        if probe.repeats > 0 && record.incarnation != probe.incarnation {
            return None;
        }
        let is_in_doubt = overdue::may_be_network(&probe, site, cx);
        let is_overdue = probe.may_be_answered_soon(record) && is_in_doubt;
        // No helper has answered either, so this node may be cut off. If only other sites are silent, the census waits as long
        // as the suspicion does, because its pings and their acks would fill the link after a brief fault.
        if probe.nacks == 0 && (probe.has_tried_own_site || !is_overdue) {
            self.begin_census(members, cx);
        }
        if is_overdue {
            self.await_late_ack(&probe, members, cx);
            return None;
        }
        // A refusal shortens the timeout by itself. A small cluster times a suspicion from when each node learns of it.
        let overdue_for = match is_large && !probe.stream_refused {
            true => self.credit_for(probe.time_of_repeats(members, cx), members),
            false => Duration::ZERO,
        };
        Some(Silent {
            slot: probe.slot,
            refused,
            overdue_for,
        })
    }

    /// Takes the probe in flight and stops its timers.
    #[inline]
    fn take_probe(&mut self, cx: &mut Cx) -> Option<Probe> {
        cx.timers.stop(Timer::ProbeTimeout);
        cx.timers.stop(Timer::ProbeEnd);
        self.probe.take()
    }

    pub(crate) fn abandon_probe(&mut self, cx: &mut Cx) {
        self.take_probe(cx);
    }

    pub(crate) fn probes(&self, slot: Slot) -> bool {
        self.target() == Some(slot)
    }

    pub(crate) fn target(&self) -> Option<Slot> {
        self.probe.as_ref().map(|probe| probe.slot)
    }
}

/// Returns how many times rarer probes are because of a queue.
///
/// Without tags they can be half of what a thin link carries. A small cluster finds out which members are behind that link,
/// and probes only those less often. Plain SWIM keeps its pace.
#[inline]
fn slowdown(members: &Members, cx: &Cx) -> u32 {
    let is_large = || members.table().live() > SMALL_CLUSTER;
    match cx.is_congested(cx.site) && cx.params.lifeguard.probe && is_large() {
        true => 2,
        false => 1,
    }
}
