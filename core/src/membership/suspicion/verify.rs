//! Verification: a suspect is pinged before it is marked as failed.
//!
//! Reports from other nodes can be stale, or come from behind a firewall, so they decide only when
//! a suspicion ends. A round of pings decides how it ends. If the suspicion came in a batch, a few
//! observers ping for the whole cluster. `docs/internals/failure-detection.md` has the resulting guarantee.

use alloc::collections::VecDeque;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::accuser::Accuser;
use super::{Stage, Suspicion, early_round_delay, round_time};
use crate::context::Cx;
use crate::context::outbox::Output;
use crate::event::Cause;
use crate::member::Slot;
use crate::membership::scaling::Scale;
use crate::membership::table::record::{Record, State};
use crate::membership::{Change, Members};
use crate::time::Instant;

/// Pings sent within the time of one round. When more suspicions end at once, the pinged members
/// are a sample for the rest, so that a node's traffic does not grow with the size of an outage.
const MAX_PINGS: usize = 32;

/// With more suspects than this, each is pinged only once, at the end of its suspicion.
const FEW_SUSPECTS: usize = 32;

/// A failure is still isolated with one other suspect per this many members: a large cluster
/// always has some.
const MEMBERS_PER_UNRELATED_SUSPECT: usize = 200;

/// The mean number of members that observe a suspect. If most of the cluster can reach it, none of
/// them can in fewer than one case in 3,000.
const OBSERVERS: u128 = 16;
/// With a lower `suspicion_mult`, a verdict can overtake a refutation that has to find another root.
const MIN_OBSERVED_MULT: u32 = 3;

/// Why a node times a suspicion.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Role {
    /// It has evidence about a member that has been a suspect for this long.
    Judge(Duration),
    /// It pings the suspect until the root's verdict arrives.
    Observer,
}

/// The verification pings in flight.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Pings {
    /// Oldest first.
    sent: VecDeque<SentPing>,
    last_ack: Option<Instant>,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct SentPing {
    at: Instant,
    seq: u32,
    suspect: Slot,
}

impl Pings {
    fn in_flight(&mut self, cx: &Cx) -> usize {
        let round = round_time(&cx.params);
        let expired = self.sent.partition_point(|ping| ping.at + round < cx.now);
        self.sent.drain(..expired);
        self.sent.len()
    }

    /// Whether a suspect has answered during the round that ends now, or during the one before,
    /// whose pings used up the limit.
    fn sample_answered(&self, cx: &Cx) -> bool {
        self.last_ack
            .is_some_and(|at| cx.now.since(at) <= 2 * round_time(&cx.params))
    }
}

impl Members {
    /// Starts the timer of a suspect.
    pub(crate) fn time_suspicion(&mut self, slot: Slot, by: Accuser, role: Role, cx: &mut Cx) {
        let members = self.table.live();
        // Confirmations do not shorten a fixed timeout. Two show that the suspicion has spread.
        let limit = match cx.params.suspicion_max_mult {
            0 => 2,
            _ => u32::MAX,
        };
        let wanted = cx.params.suspicion_mult.saturating_sub(2).min(limit);
        // In a small cluster, confirmations cannot be expected.
        let others = members.saturating_sub(2);
        let enough = cx.params.lifeguard.suspicion && others >= wanted as usize;
        let wanted = if enough { wanted } else { 0 };
        let mut suspicion = Suspicion::new(by, wanted, Scale::of(members), &cx.params, cx.now);
        match role {
            Role::Observer => suspicion.is_observed = true,
            Role::Judge(age) => suspicion.shorten(age, &cx.params, cx.now),
        }
        if role != Role::Observer && !self.has_few_suspects() {
            suspicion.enter(Stage::Waiting, suspicion.last_round(&cx.params).max(cx.now));
        }
        self.suspicions.insert(slot, suspicion);
        self.watch_suspicions(cx);
    }

    /// Returns `true` if this node is an observer of a member. They are chosen by hash, because
    /// neighbours on the ring often fail together.
    pub(crate) fn is_observer_of(&self, slot: Slot, cx: &Cx) -> bool {
        let id = |slot| self.get(slot).map_or(0, |it| it.profile.id);
        let draw = (id(cx.me) ^ id(slot).rotate_left(32)).wrapping_mul(0x9e37_79b9_7f4a_7c15);
        (u128::from(draw) * self.table.live() as u128) >> 64 < OBSERVERS
    }

    /// Returns `true` if a member has been a suspect for long enough that its observers have pinged
    /// it. A verdict from the far side of a partition arrives without that warning.
    pub(crate) fn was_observed(&self, slot: Slot, cx: &Cx) -> bool {
        let shortest = cx.params.probe_interval * cx.params.suspicion_mult;
        let warning = early_round_delay(&cx.params).min(shortest / 2);
        cx.params.suspicion_mult >= MIN_OBSERVED_MULT
            && self.get(slot).map(Record::state) == Some(State::Suspect)
            && self.table.age(slot, cx.now) >= warning
    }

    /// Advances the suspicions that are due, until one ends in a failure. Returns `None` when no
    /// more are due.
    pub(crate) fn expire_suspicion(&mut self, cx: &mut Cx) -> Option<Change> {
        while let Some((slot, mut suspicion)) = self.suspicions.first_due(cx.now) {
            let Some((stage, wake)) = self.next_stage(slot, &suspicion, cx) else {
                return Some(self.fail(slot, &suspicion, cx));
            };
            suspicion.enter(stage, wake);
            self.suspicions.update(slot, |it| *it = suspicion);
        }
        self.watch_suspicions(cx);
        None
    }

    /// Returns the next stage and its end, or `None` if the member has failed.
    fn next_stage(
        &mut self,
        slot: Slot,
        suspicion: &Suspicion,
        cx: &mut Cx,
    ) -> Option<(Stage, Instant)> {
        let expired = suspicion.deadline() <= cx.now;
        match suspicion.stage() {
            Stage::Pinged { isolated } => {
                // Covers a lost packet, and a process that restarted at the last moment.
                if self.can_spare_ping(cx) {
                    self.ping(slot, suspicion, cx);
                }
                let rest = round_time(&cx.params).saturating_sub(cx.params.probe_timeout);
                Some((Stage::PingedAgain { isolated }, cx.now + rest))
            }
            Stage::PingedAgain { isolated } => {
                let isolated = isolated && self.is_isolated(slot, cx);
                if expired || (isolated && suspicion.is_reported_dead()) {
                    return None;
                }
                let last_round = suspicion.last_round(&cx.params);
                let until = if cx.now < last_round {
                    last_round.min(cx.now + cx.params.probe_interval)
                } else {
                    suspicion.deadline()
                };
                Some((Stage::Silent { isolated }, until))
            }
            Stage::Silent { .. } if expired => None,
            Stage::Unsampled if !self.pings.sample_answered(cx) => None,
            Stage::New | Stage::Waiting | Stage::Silent { .. } | Stage::Unsampled => {
                Some(self.begin_round(slot, suspicion, cx))
            }
        }
    }

    /// Pings the suspect, unless that can wait until the end of the suspicion.
    fn begin_round(&mut self, slot: Slot, suspicion: &Suspicion, cx: &mut Cx) -> (Stage, Instant) {
        let (last_round, end) = (
            suspicion.last_round(&cx.params),
            cx.now + round_time(&cx.params),
        );
        let (few, isolated) = (self.has_few_suspects(), self.is_isolated(slot, cx));
        // If no other node confirms a suspicion, it may never have left this one.
        let me = Accuser::member(cx.me);
        let unshared = !suspicion.is_confirmed() && suspicion.accusers().any(|by| by == me);
        if cx.now < last_round {
            let reported = suspicion.is_reported_dead();
            let repeats = unshared || suspicion.is_observed;
            let useful = repeats || isolated && (reported || suspicion.stage() == Stage::New);
            if !useful || !self.can_spare_ping(cx) {
                // The failure becomes isolated if the other suspects refute.
                let retries = few && reported || suspicion.is_observed;
                let wake = if retries { end } else { last_round };
                return (Stage::Waiting, wake.min(last_round));
            }
        } else if self.pings.in_flight(cx) >= MAX_PINGS {
            return (Stage::Unsampled, end);
        }
        self.ping(slot, suspicion, cx);
        if !few {
            // There will be no second ping to wake up for.
            return (Stage::PingedAgain { isolated: false }, end);
        }
        let isolated = isolated && !cx.params.refusal_timeout.is_zero();
        (Stage::Pinged { isolated }, cx.now + cx.params.probe_timeout)
    }

    pub(crate) fn has_few_suspects(&self) -> bool {
        self.table.count(State::Suspect) <= FEW_SUSPECTS
    }

    /// Half of the limit is reserved for suspicions that are about to end.
    fn can_spare_ping(&mut self, cx: &Cx) -> bool {
        self.suspicions.len() <= FEW_SUSPECTS && self.pings.in_flight(cx) < MAX_PINGS / 2
    }

    /// Whether the suspect is the only member in trouble. Several at once point to the network,
    /// and all get the full timeout (compare Rapid, USENIX ATC 2018).
    fn is_isolated(&self, slot: Slot, cx: &Cx) -> bool {
        let others = self.suspicions.members().filter(|&other| other != slot);
        // A younger suspicion may have its refutation in flight.
        let lasting =
            others.filter(|&other| self.table.age(other, cx.now) >= cx.params.probe_timeout);
        let untimed = self.table.count(State::Suspect) - self.suspicions.len();
        self.has_few_suspects()
            && lasting.count() + untimed <= self.table.live() / MEMBERS_PER_UNRELATED_SUSPECT
    }

    fn ping(&mut self, suspect: Slot, suspicion: &Suspicion, cx: &mut Cx) {
        // Plain SWIM lets the timeout decide.
        if cx.params.lifeguard.suspicion || suspicion.is_reported_dead() {
            let (at, seq) = (cx.now, cx.take_seq());
            self.pings.sent.push_back(SentPing { at, seq, suspect });
            cx.counters.verification_pings += 1;
            cx.push(Output::Verify { seq, suspect });
        }
    }

    /// Handles an ack. Returns false if it does not answer a verification ping.
    ///
    /// The suspicion starts over. Only a refutation ends it, which keeps member updates ordered.
    pub(crate) fn on_verification_ack(&mut self, seq: u32, cx: &mut Cx) -> bool {
        let Some(ping) = self.pings.sent.iter().find(|ping| ping.seq == seq) else {
            return false;
        };
        self.suspicions
            .update(ping.suspect, |it| it.restart(&cx.params, cx.now));
        self.pings.last_ack = Some(cx.now);
        cx.counters.verification_acks += 1;
        self.watch_suspicions(cx);
        true
    }

    /// Records that a suspect refuses connections, or that another node declared it dead. Returns
    /// true if this node has already verified the failure.
    pub(crate) fn report_dead(&mut self, slot: Slot, cx: &mut Cx) -> bool {
        let verified = self.suspicions.update(slot, |it| it.report_dead(cx.now));
        self.watch_suspicions(cx);
        verified == Some(true)
    }

    /// Returns the state to send in a push/pull. A suspect that is reported dead is sent as dead:
    /// a peer that has already forgotten it would otherwise add it again.
    pub(crate) fn state_for_peers(&self, slot: Slot, record: &Record) -> State {
        let reported = || {
            self.suspicions
                .get(slot)
                .is_some_and(Suspicion::is_reported_dead)
        };
        match record.state() {
            State::Suspect if reported() => State::Dead,
            state => state,
        }
    }

    /// Marks a suspect as failed, in this node's name.
    pub(crate) fn fail(&mut self, slot: Slot, suspicion: &Suspicion, cx: &mut Cx) -> Change {
        cx.counters.suspicions_expired += 1;
        let name = |accuser| self.name_of(accuser).cloned();
        let accusers = suspicion.accusers().filter_map(name).collect();
        let cause = Cause::SuspicionExpired { accusers };
        let incarnation = self.table.get(slot).map_or(0, |it| it.incarnation);
        self.suspicions.remove(slot);
        let by = Accuser::member(cx.me);
        self.mark_departed(slot, State::Dead, incarnation, by, cause, cx)
    }
}
