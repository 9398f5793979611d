//! The transitions of [a suspicion](super), as its timer fires and its member answers.
//!
//! `docs/internals/failure-detection.md` has an example, and the guarantee that results.

use core::time::Duration;

use super::accuser::Accuser;
use super::verdicts::{Sampled, Verdict};
use super::{Stage, Suspicion, VerdictState, round_time};
use crate::context::Cx;
use crate::event::Cause;
use crate::member::Slot;
use crate::membership::scaling::Scale;
use crate::membership::table::record::{Record, State};
use crate::membership::{Change, Members, Source};
use crate::time::Instant;

/// The pings in flight from which only those of last rounds are sent.
const MAX_OPTIONAL_PINGS: usize = 16;

/// What the timer of a suspicion has led to.
#[derive(Debug)]
pub(crate) enum Expiry {
    /// The last round begins, in which all nodes of a large cluster take part.
    Verdict(Verdict),
    /// The member has failed. The source says whether a verdict has preceded that. If the member was a sample,
    /// others fail with it.
    Failed(Change, Source, Option<Sampled>),
}

impl Members {
    /// Starts the timer of a suspect, which has been `overdue` at this node for a time.
    pub(crate) fn time_suspicion(
        &mut self,
        slot: Slot,
        by: Accuser,
        overdue: Duration,
        cx: &mut Cx,
    ) {
        let (wanted, scale) = (self.wanted_confirmations(cx), Scale::of(self.table.live()));
        let mut suspicion = Suspicion::new(by, wanted, scale, &cx.params, cx.now);
        suspicion.backdate(overdue, self.table.age(slot, cx.now), &cx.params, cx.now);
        if !self.is_among_few(slot, cx) {
            // No failure among many is isolated, so an early round could not end this one.
            suspicion.enter(Stage::Waiting, suspicion.last_round(&cx.params).max(cx.now));
        }
        self.suspicions.insert(slot, suspicion);
        self.watch_suspicions(cx);
    }

    /// Advances the suspicions that are due, until one leads to a verdict or a failure. Returns `None` when
    /// no more are due.
    pub(crate) fn expire_suspicion(&mut self, cx: &mut Cx) -> Option<Expiry> {
        self.check_for_outage(cx);
        while let Some((slot, mut suspicion)) = self.suspicions.first_due(cx.now) {
            // A verdict makes every node ping the suspect. While its answer may be in a full queue,
            // those pings would only lengthen that, so the verdict waits.
            let wanted = self.time_to_refute(slot, cx) * 5 / 4;
            if !wanted.is_zero() && self.table.age(slot, cx.now) < wanted {
                suspicion.move_verdict(|at| at.max(cx.now + cx.params.probe_timeout));
            }
            let mut is_verdict = suspicion.take_verdict(cx.now);
            if !is_verdict && suspicion.wake() <= cx.now {
                let next = self.next_stage(slot, &suspicion, cx);
                let Some((stage, wake)) = next.or_else(|| self.defer(slot, &suspicion, cx)) else {
                    return Some(self.expire(slot, suspicion, cx));
                };
                suspicion.enter(stage, wake);
                // This round can end the suspicion early, so the other nodes have to begin theirs
                // now.
                is_verdict =
                    stage == Stage::Pinged { isolated: true } && suspicion.is_reported_dead();
            }
            let lead = suspicion.lead;
            self.suspicions.update(slot, |it| *it = suspicion);
            if is_verdict {
                self.watch_suspicions(cx);
                let incarnation = self.table.get(slot).map_or(0, |it| it.incarnation);
                return Some(Expiry::Verdict(Verdict {
                    slot,
                    incarnation,
                    lead,
                }));
            }
        }
        self.watch_suspicions(cx);
        None
    }

    /// Ends a suspicion whose last round has had no answer.
    fn expire(&mut self, slot: Slot, suspicion: Suspicion, cx: &mut Cx) -> Expiry {
        // After a verdict, all nodes come to the same result by themselves, and need no report of this one.
        let source = match suspicion.verdict {
            VerdictState::Due(_) => Source::Local,
            VerdictState::Sent | VerdictState::Received(_) => Source::Cluster,
        };
        let change = self.fail(slot, &suspicion, cx);
        Expiry::Failed(change, source, self.confirmed_by(suspicion, cx))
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
                if self.can_spare_ping(slot, cx) {
                    self.ping(slot, suspicion, cx);
                }
                let rest = round_time(&cx.params).saturating_sub(cx.params.probe_timeout);
                Some((Stage::PingedAgain { isolated }, cx.now + rest))
            }
            Stage::PingedAgain { isolated } => {
                // The failure must have been isolated at both ends of the round. A fault of the
                // network takes time to produce its other suspects.
                let isolated = isolated && self.is_isolated(slot, cx);
                // A report alone never ends a suspicion early, because its sender may have a
                // shorter timeout. The member must also have refused a connection from this node.
                if expired
                    || (isolated
                        && suspicion.is_reported_dead()
                        && self.is_evidently_gone(slot, cx))
                {
                    return None;
                }
                let last_round = suspicion.last_round(&cx.params);
                // The unanswered round stays valid for a probe interval at most. A refusal that is
                // reported in that time needs no further round.
                let until = if cx.now < last_round {
                    last_round.min(cx.now + cx.params.probe_interval)
                } else {
                    suspicion.deadline()
                };
                Some((Stage::Silent { isolated }, until))
            }
            Stage::Silent { .. } if expired => None,
            // The wait ends with a round of its own, because the member may have restarted since the last.
            Stage::Deferred => self
                .defer(slot, suspicion, cx)
                .or_else(|| Some(self.begin_round(slot, suspicion, cx))),
            Stage::New | Stage::Waiting | Stage::Silent { .. } => {
                Some(self.begin_round(slot, suspicion, cx))
            }
        }
    }

    /// Pings the suspect, unless that can wait until the end of the suspicion.
    fn begin_round(&mut self, slot: Slot, suspicion: &Suspicion, cx: &mut Cx) -> (Stage, Instant) {
        let last_round = suspicion.last_round(&cx.params);
        let end = cx.now + round_time(&cx.params);
        let few = self.is_among_few(slot, cx);
        let isolated = self.is_isolated(slot, cx);
        // If no other node confirms a suspicion, it may never have left this one. Each ping carries
        // it, so the member still learns that it has to refute.
        let me = Accuser::member(cx.me);
        let unshared = !suspicion.is_confirmed() && suspicion.accusers().any(|by| by == me);
        // Every node may be timing this suspect, so an early round needs a reason: it can end the
        // suspicion, or it may be the only way to get a refutation.
        if cx.now < last_round {
            let reported = suspicion.is_reported_dead();
            let useful = unshared || isolated && (reported || suspicion.stage() == Stage::New);
            if !useful || !self.can_spare_ping(slot, cx) {
                // The failure becomes isolated if the other suspects refute.
                let wake = if few && reported { end } else { last_round };
                return (Stage::Waiting, wake.min(last_round));
            }
        }
        self.ping(slot, suspicion, cx);
        if !few {
            // There will be no second ping to wake up for.
            return (Stage::PingedAgain { isolated: false }, end);
        }
        let isolated = isolated && !cx.params.refusal_timeout.is_zero();
        (Stage::Pinged { isolated }, cx.now + cx.params.probe_timeout)
    }

    /// Returns a further wait for a suspect that would fail now, if it lags. The wait is short, because one prompt ack
    /// can end that lag.
    fn defer(&self, slot: Slot, suspicion: &Suspicion, cx: &Cx) -> Option<(Stage, Instant)> {
        let time = self.time_to_refute(slot, cx);
        let may_answer = !time.is_zero() && cx.now < suspicion.deadline() + time;
        may_answer.then(|| (Stage::Deferred, cx.now + cx.params.probe_timeout))
    }

    /// Returns `true` if an optional ping may be sent. The first ping of a last round is never optional.
    fn can_spare_ping(&mut self, slot: Slot, cx: &Cx) -> bool {
        self.is_among_few(slot, cx) && self.pings.in_flight(cx) < MAX_OPTIONAL_PINGS
    }

    fn ping(&mut self, suspect: Slot, suspicion: &Suspicion, cx: &mut Cx) {
        // Plain SWIM lets the timeout decide.
        if cx.params.lifeguard.suspicion || suspicion.is_reported_dead() {
            self.pings.send(suspect, cx);
        }
    }

    /// Handles an ack. Returns false if it answers no verification ping.
    ///
    /// The suspicion starts over. Only a refutation ends it, which keeps member updates ordered.
    pub(crate) fn on_verification_ack(&mut self, seq: u32, cx: &mut Cx) -> bool {
        let Some(suspect) = self.pings.on_ack(seq, cx) else {
            return false;
        };
        self.on_answer(suspect, cx);
        true
    }

    /// Handles any answer from a member. A suspect was not silent until now, so its time starts over.
    #[inline]
    pub(crate) fn on_answer(&mut self, slot: Slot, cx: &mut Cx) {
        if self.table.count(State::Suspect) > 0
            && self
                .table
                .get(slot)
                .is_some_and(|it| it.state() == State::Suspect)
        {
            self.restart_suspicion(slot, cx);
        }
    }

    fn restart_suspicion(&mut self, suspect: Slot, cx: &mut Cx) {
        // A suspicion from a batch has no timer. It needs one now, or its verdict would ignore this answer.
        if self.suspicions.get(suspect).is_none() {
            // With this node as its accuser, the rounds repeat until the member refutes. A node
            // that loses most of its own packets could miss a single round, and fail a running
            // member.
            self.time_suspicion(suspect, Accuser::member(cx.me), Duration::ZERO, cx);
        }
        self.suspicions
            .update(suspect, |it| it.restart(&cx.params, cx.now));
        self.watch_suspicions(cx);
    }

    /// Records that a suspect refuses connections, or that another node declared it dead. Returns
    /// true if this node has already verified the failure.
    pub(crate) fn report_dead(&mut self, slot: Slot, cx: &mut Cx) -> bool {
        let verified = self.suspicions.update(slot, |it| it.report_dead(cx.now));
        self.watch_suspicions(cx);
        verified == Some(true) && self.is_evidently_gone(slot, cx)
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

    /// Marks a suspect as failed, in the name of the sender of its verdict, or else in this node's.
    pub(crate) fn fail(&mut self, slot: Slot, suspicion: &Suspicion, cx: &mut Cx) -> Change {
        let name = |accuser| self.name_of(accuser).cloned();
        let cause = match suspicion.declared_by().and_then(name) {
            Some(by) => Cause::Declared { by },
            None => {
                cx.counters.suspicions_expired += 1;
                let accusers = suspicion.accusers().filter_map(name).collect();
                Cause::SuspicionExpired { accusers }
            }
        };
        let incarnation = self.table.get(slot).map_or(0, |it| it.incarnation);
        let by = suspicion.declared_by().unwrap_or(Accuser::member(cx.me));
        self.mark_departed(slot, State::Dead, incarnation, by, cause, cx)
    }
}
