//! Finds out whether this node is cut off or in a small minority, and lets a minority notice the rest quickly.
//!
//! Probes alone would take minutes: a few nodes share all the work, and Lifeguard takes their failures for
//! their own slowness. So when neither a member nor any helper answers, the node pings random members until a
//! dozen *witnesses* have answered. A side with one member in k needs 12 k pings per node, which is 12 for
//! each member of the cluster, whatever the size of the side. The steps grow fourfold, so it can send four times that.
//!
//! If the witnesses keep answering, this node neither stalls nor loses packets. It then pings the silent
//! members once more, and suspects them. A node without a witness suspects none: the fault is probably its own.

use alloc::vec::Vec;
use core::mem;

use serde::{Deserialize, Serialize};

use crate::context::Cx;
use crate::context::timers::Timer;
use crate::member::Slot;
use crate::membership::Members;
use crate::membership::fanout::Fanout;
use crate::membership::order::Order;
use crate::membership::table::record::State;
use crate::reachability::Side;
use crate::time::Instant;

/// The answers that end the count. A side then overlooks one unreachable member in e¹², or 160,000.
const WITNESSES: usize = 12;

/// With fewer silent members per witness than this, ordinary probes are fast enough.
const SILENT_PER_WITNESS: usize = 3;

/// The consecutive steps in which a witness must have answered.
const TRUSTED_STEPS: u32 = 8;

/// Probe intervals for which an outage counts as brief. It is not reported, and gets at most one census.
pub(super) const BRIEF_OUTAGE_PROBES: u32 = 5;

/// The silent members are suspected after one probe interval for this many members, within these bounds. When the
/// outage ends each of them has to refute, which costs every node more the larger the cluster is.
const MEMBERS_PER_PROBE_OF_PATIENCE: usize = 80;
const PATIENCE_BOUNDS: (u32, u32) = (12, 60);

/// Further probe intervals after which a count that has witnesses is abandoned, because they may have gone too.
const LIFETIME_PROBES: u32 = 60;

/// A census in progress. It takes a step once per probe timeout.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Census {
    began: Instant,
    /// The probe intervals before the first suspicion.
    patience: u32,
    /// The members that have yet to be pinged; `None` once the count has ended.
    order: Option<Order>,
    witnesses: Vec<Slot>,
    silent: Vec<Slot>,
    /// How many members have answered too late to be witnesses.
    late: usize,
    /// The unanswered pings of this step.
    in_flight: Vec<Ping>,
    steps: usize,
    fanout: Fanout,
    /// The consecutive steps in which a witness has answered.
    streak: u32,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Ping {
    seq: u32,
    slot: Slot,
    purpose: Purpose,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Purpose {
    /// The first ping of a member.
    Count,
    /// Does a witness still answer?
    Witness,
    /// Has the partition ended?
    Recovery,
    /// The ping before a suspicion.
    Last,
}

impl Census {
    pub(super) fn begin(key: u64, members: &Members, cx: &Cx) -> Self {
        let patience = (members.table().live() / MEMBERS_PER_PROBE_OF_PATIENCE) as u32;
        Self {
            began: cx.now,
            patience: patience.clamp(PATIENCE_BOUNDS.0, PATIENCE_BOUNDS.1),
            order: Some(Order::new(key, members.table().slots())),
            witnesses: Vec::new(),
            silent: Vec::new(),
            late: 0,
            in_flight: Vec::new(),
            steps: 0,
            fanout: Fanout::new(),
            streak: 0,
        }
    }

    /// Returns `true` if the outage has lasted, and the witnesses show that it is not this node's fault.
    pub(super) fn is_trusted(&self, cx: &Cx) -> bool {
        self.streak >= TRUSTED_STEPS && self.has_lasted(self.patience, cx)
    }

    /// Returns `true` if an answer from this member shows that the count is outdated.
    pub(super) fn is_refuted_by(&self, slot: Slot) -> bool {
        self.silent.contains(&slot) || self.witnesses.is_empty()
    }

    /// Returns the result, once there is one.
    pub(super) fn side(&self, cx: &Cx) -> Option<Side> {
        if !self.has_lasted(BRIEF_OUTAGE_PROBES, cx) {
            None
        } else if self.witnesses.is_empty() {
            Some(Side::CutOff)
        } else {
            Some(Side::Minority)
        }
    }

    fn has_lasted(&self, probes: u32, cx: &Cx) -> bool {
        cx.now.since(self.began) >= cx.params.probe_interval * probes
    }

    /// Handles an ack. Returns the member that has answered, and whether the census goes on.
    pub(super) fn on_ack(&mut self, seq: u32) -> Option<(Slot, bool)> {
        let index = self.in_flight.iter().position(|ping| ping.seq == seq)?;
        let ping = self.in_flight.swap_remove(index);
        match ping.purpose {
            Purpose::Count => self.witnesses.push(ping.slot),
            Purpose::Witness => self.streak += 1,
            Purpose::Recovery | Purpose::Last => return Some((ping.slot, false)),
        }
        Some((ping.slot, true))
    }

    /// Handles an ack that has missed its step. Returns whether the census goes on.
    ///
    /// A few slow members on this side change nothing. Many show that the others are behind a full
    /// link and not cut off, so suspecting them would be wrong.
    pub(super) fn on_late_ack(&mut self, slot: Slot) -> bool {
        if let Some(index) = self.silent.iter().position(|silent| *silent == slot) {
            self.silent.swap_remove(index);
            self.late += 1;
        }
        self.late <= self.witnesses.len()
    }

    /// Ends a step. Returns the members to suspect.
    pub(super) fn end_step(&mut self, cx: &Cx) -> Vec<Slot> {
        let mut suspects = Vec::new();
        for ping in mem::take(&mut self.in_flight) {
            match ping.purpose {
                Purpose::Count => self.silent.push(ping.slot),
                Purpose::Witness => self.streak = 0,
                Purpose::Recovery => {}
                Purpose::Last => suspects.push(ping.slot),
            }
        }
        // A witness has missed a ping too, so this node may be losing packets. The silence of the
        // others then proves nothing.
        if !self.is_trusted(cx) {
            self.silent.append(&mut suspects);
        }
        suspects
    }

    /// Begins a step. Returns `false` if the census is over.
    pub(super) fn begin_step(&mut self, members: &Members, cx: &mut Cx) -> bool {
        // A witness that is gone gets no ping, so its earlier answers would vouch for this node for ever.
        let is_live = |slot: &Slot| members.get(*slot).is_some_and(|it| it.state().is_live());
        let had_witnesses = !self.witnesses.is_empty();
        self.witnesses.retain(is_live);
        if had_witnesses && self.witnesses.is_empty() {
            return false;
        }
        let is_large_side = self.silent.len() < self.witnesses.len() * SILENT_PER_WITNESS;
        let is_outdated =
            !self.witnesses.is_empty() && self.has_lasted(self.patience + LIFETIME_PROBES, cx);
        if self.order.is_some() && is_large_side || is_outdated || members.table().live() == 1 {
            return false;
        }
        if self.witnesses.len() >= WITNESSES {
            self.order = None;
        }
        // The steps begin small, so a node whose peers mostly answer stops after a few pings.
        let limit = self.fanout.peers();
        self.fanout.widen();
        if self.order.is_some() {
            self.count(limit, members, cx);
        } else if self.silent.is_empty() {
            return false;
        } else if self.is_trusted(cx) {
            for slot in self
                .silent
                .split_off(self.silent.len().saturating_sub(limit))
            {
                self.ping(slot, Purpose::Last, members, cx);
            }
        }

        self.steps += 1;
        let in_turn = |slots: &[Slot]| Some(slots[self.steps.checked_rem(slots.len())?]);
        // Every step tests both premises again: that this node still reaches its witnesses, and
        // that the silent members are still out of reach.
        let controls = [
            (in_turn(&self.witnesses), Purpose::Witness),
            (in_turn(&self.silent), Purpose::Recovery),
        ];
        for (slot, purpose) in controls {
            if let Some(slot) = slot {
                self.ping(slot, purpose, members, cx);
            }
        }
        cx.timers
            .set(Timer::Census, cx.now + cx.params.probe_timeout);
        true
    }

    fn count(&mut self, pings: usize, members: &Members, cx: &mut Cx) {
        while self.in_flight.len() < pings {
            let Some(slot) = self.order.as_mut().and_then(Order::next) else {
                // Every member has been pinged. The count ends only after a step has judged the last answers.
                if self.in_flight.is_empty() {
                    self.order = None;
                }
                return;
            };
            self.ping(slot, Purpose::Count, members, cx);
        }
    }

    /// Pings a peer, if it is live.
    fn ping(&mut self, slot: Slot, purpose: Purpose, members: &Members, cx: &mut Cx) {
        let Some(record) = members.get(slot) else {
            return;
        };
        if slot == cx.me || matches!(record.state(), State::Dead | State::Left) {
            return;
        }
        let seq = cx.take_seq();
        let mut to = cx.dest(&record.profile);
        // Most of these pings are lost, and would use up the transmissions of gossip.
        to.piggyback = purpose == Purpose::Witness;
        cx.ping(seq, &record.profile.name, to);
        cx.counters.census_pings += 1;
        self.in_flight.push(Ping { seq, slot, purpose });
    }
}
