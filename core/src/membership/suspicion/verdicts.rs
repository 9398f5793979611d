//! Verdicts: how a suspicion ends in a large cluster.
//!
//! There, only the nodes that have probed a suspect time it. One of them broadcasts a *verdict* one round before its
//! timeout. No node trusts that: each starts a [`Suspicion`] of its own, which is about to end, and so pings the
//! suspect itself. It therefore does not matter who sent the verdict, with which settings, or how long ago.
//!
//! After a mass failure that would be thousands of timers and pings at every node. A node then verifies only one
//! suspect of each batch, as a sample, and the others fail with it.

use alloc::vec::Vec;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::accuser::Accuser;
use super::tolerance::Lead;
use super::{FEW_SUSPECTS, Suspicion};
use crate::context::Cx;
use crate::event::Cause;
use crate::member::Slot;
use crate::membership::table::record::State;
use crate::membership::{Change, Members};

/// Probe intervals by which a verdict may be later than this node's longest timeout.
const LATE_VERDICT_PROBES: u32 = 4;

/// A peer's statement that the time of a suspect is up.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Verdict {
    pub(crate) slot: Slot,
    pub(crate) incarnation: u32,
    pub(crate) lead: Lead,
}

/// The verdicts that a sample has confirmed, and their sender.
#[derive(Debug)]
pub(crate) struct Sampled {
    pub(crate) verdicts: Vec<Verdict>,
    pub(crate) by: Accuser,
}

impl Members {
    /// Makes sure that a suspicion from a batch ends, even if this node misses its verdict.
    pub(in crate::membership) fn await_verdict(&mut self, cx: &mut Cx) {
        if self.suspicions.verdict_due.is_none() {
            self.suspicions.verdict_due = Some(cx.now + self.wait_for_verdict(cx));
            self.watch_suspicions(cx);
        }
    }

    fn wait_for_verdict(&self, cx: &Cx) -> Duration {
        self.longest_suspicion(cx) + cx.params.probe_interval * LATE_VERDICT_PROBES
    }

    /// Times the suspicions whose verdicts are overdue. A cluster that is no longer large sends none.
    pub(crate) fn stop_awaiting_verdicts(&mut self, is_large: bool, cx: &mut Cx) {
        let due = &mut self.suspicions.verdict_due;
        if due.take_if(|at| *at <= cx.now || !is_large).is_none()
            || self.table.count(State::Suspect) == self.suspicions.len()
        {
            return;
        }
        let wait = match is_large {
            true => self.wait_for_verdict(cx),
            false => Duration::ZERO,
        };
        let time_left = |slot| self.table.time_to_age(slot, wait, cx.now);
        let suspects = self
            .table
            .iter()
            .filter(|(_, it)| it.state() == State::Suspect);
        let untimed = suspects.filter(|(slot, _)| self.suspicions.get(*slot).is_none());
        let mut untimed = Vec::from_iter(untimed.map(|(slot, _)| (time_left(slot), slot)));
        // Each gets a ping, and after a mass failure every node may have missed thousands of verdicts.
        let overdue = untimed.extract_if(.., |(left, _)| left.is_zero());
        for (_, slot) in overdue.take(FEW_SUSPECTS) {
            self.hasten_suspicion(slot, cx);
        }
        self.suspicions.verdict_due = match untimed.iter().map(|(left, _)| *left).min() {
            Some(Duration::ZERO) => Some(cx.now + cx.params.probe_interval),
            left => left.map(|left| cx.now + left),
        };
    }

    /// Returns `true` if a verdict is about this node's current suspicion of its member.
    pub(crate) fn is_current(&self, verdict: Verdict) -> bool {
        let record = self.table.get(verdict.slot);
        record
            .is_some_and(|it| it.state() == State::Suspect && it.incarnation == verdict.incarnation)
    }

    /// Returns `true` if this node has already received a verdict on a suspect, and is verifying it.
    pub(crate) fn is_verifying(&self, slot: Slot) -> bool {
        let suspicion = self.suspicions.get(slot);
        suspicion.is_some_and(|it| it.declared_by().is_some())
    }

    /// Begins to verify the verdicts that `by` has sent in one batch.
    pub(crate) fn verify(&mut self, mut verdicts: Vec<Verdict>, by: Accuser, cx: &mut Cx) {
        // A later update in the same batch may have overtaken a verdict.
        verdicts.retain(|verdict| self.is_current(*verdict));
        let mut sampled = Vec::new();
        for mut verdict in verdicts {
            let is_among_few = self.is_among_few(verdict.slot, cx);
            if !is_among_few {
                // A mass failure delays the suspicions themselves, so their age understates the silence.
                verdict.lead = Lead::UNSTATED;
            }
            if is_among_few || self.suspicions.get(verdict.slot).is_some() {
                self.time_verdict(verdict, by, cx);
            } else {
                sampled.push(verdict);
            }
        }
        if !sampled.is_empty() {
            // Each node chooses another sample, so a member that is running still gets pings, and refutes for all.
            let sample = sampled.remove((cx.id() % sampled.len() as u64) as usize);
            self.time_verdict(sample, by, cx);
            self.suspicions
                .update(sample.slot, |it| it.sample_for = sampled);
        }
    }

    /// Times a suspect whose verdict has come, so that it fails as soon as this node's own settings allow.
    fn time_verdict(&mut self, verdict: Verdict, by: Accuser, cx: &mut Cx) {
        let slot = verdict.slot;
        // Several probers can send a verdict. Each would otherwise start another round at every
        // node.
        if self.is_verifying(slot) {
            return;
        }
        if self.suspicions.get(slot).is_none() {
            self.time_suspicion(slot, by, Duration::ZERO, cx);
        }
        let tolerance = self.tolerance(cx);
        let lead = tolerance.credible_part(verdict.lead, self.table.age(slot, cx.now), &cx.params);
        let age = tolerance.regular_age(lead);
        let earliest = cx.now + self.table.time_to_age(slot, age, cx.now);
        self.suspicions
            .update(slot, |it| it.on_verdict(by, earliest, &cx.params, cx.now));
        self.watch_suspicions(cx);
    }

    /// Returns the verdicts for which a suspect that is about to fail was the sample. Pass each to [`accept`](Self::accept).
    ///
    /// Those that are left out are not lost: if their members have failed after all, another verdict or repair follows.
    pub(super) fn confirmed_by(&self, sample: Suspicion, cx: &Cx) -> Option<Sampled> {
        let by = sample.declared_by()?;
        // One answer shows that the silence may be the network's fault, and then no sample speaks for other members.
        if sample.sample_for.is_empty() || self.pings.sample_answered(cx) {
            return None;
        }
        let mut verdicts = sample.sample_for;
        self.table.warm_cache(verdicts.len());
        let shortest_age = self.tolerance(cx).regular_age(Lead::UNSTATED);
        // The sample stands in for the pings of the others, but not for their time to refute. A
        // member that has answered, or whose refutation may be in a queue, must not fail with it.
        verdicts.retain(|&Verdict { slot, .. }| {
            let has_answered = self.suspicions.get(slot).is_some_and(|it| it.has_answered);
            let needed_age = shortest_age.max(self.time_to_refute(slot, cx));
            !has_answered && self.table.age(slot, cx.now) >= needed_age
        });
        Some(Sampled { verdicts, by })
    }

    /// Marks the member of a confirmed verdict as failed, unless it has refuted.
    pub(crate) fn accept(&mut self, verdict: Verdict, by: Accuser, cx: &mut Cx) -> Change {
        if !self.is_current(verdict) {
            return Change::None;
        }
        let cause = Cause::Declared {
            by: self.name_of(by).unwrap_or(&cx.name).clone(),
        };
        self.mark_departed(
            verdict.slot,
            State::Dead,
            verdict.incarnation,
            by,
            cause,
            cx,
        )
    }
}
