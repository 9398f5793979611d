//! Applies suspect and dead messages (wire-protocol reference, sections 6.3 to 6.6).

use core::time::Duration;

use super::apply::{MAX_ACCUSED_LEAP, leaps};
use super::suspicion::Suspicion;
use super::suspicion::accuser::Accuser;
use super::table::record::{Record, State};
use super::{Change, Members, Transition};
use crate::context::outbox::Output;
use crate::context::{Cx, Phase};
use crate::event::Cause;
use crate::member::{Name, Slot};
use crate::wire::message::{Accusation, RawName};

/// A member that did not answer a probe.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Silent {
    pub(crate) slot: Slot,
    /// Whether its host refused connections, which shows that the process is gone.
    pub(crate) refused: bool,
    /// For how long it has stayed silent since the probe.
    pub(crate) overdue_for: Duration,
}

impl Members {
    /// Applies a suspect message.
    pub(crate) fn on_suspect(&mut self, suspect: &Accusation<'_>, cx: &mut Cx) -> Change {
        let Some((slot, state, known)) = self.accused(suspect, cx) else {
            return Change::None;
        };
        if slot == cx.me {
            return self.on_accused(suspect, State::Suspect, cx);
        }
        if !state.is_live() {
            return Change::None;
        }
        let same = state == State::Suspect && suspect.incarnation == known;
        // The most frequent case: a copy of a fully confirmed suspicion.
        if same && self.is_confirmed(slot) {
            return Change::None;
        }
        // The higher incarnation came from another address. The suspect at this address has not
        // refuted, so its timer keeps running.
        let claimed = self.table.get(slot).is_some_and(Record::is_claimed);
        if claimed && state == State::Suspect && !same {
            return Change::None;
        }
        let Some(by) = self.unknown_names.accuser(suspect.from, &self.table) else {
            cx.counters.dropped_unknown_member += 1;
            return Change::None;
        };
        match same {
            true => self.confirm(slot, by, Duration::ZERO, cx),
            false => self.suspect(slot, suspect.incarnation, by, Duration::ZERO, cx),
        }
    }

    /// Applies a suspicion of a peer that has come in a batch. It gets no timer here, because its prober
    /// sends a [verdict](super::suspicion::verdicts).
    pub(crate) fn on_batched_suspect(
        &mut self,
        slot: Slot,
        incarnation: u32,
        by: Accuser,
        cx: &mut Cx,
    ) -> Change {
        let Some(record) = self.table.get(slot) else {
            return Change::None;
        };
        let is_new = match record.state() {
            State::Alive => incarnation >= record.incarnation,
            State::Suspect => incarnation > record.incarnation && !record.is_claimed(),
            State::Dead | State::Left => false,
        };
        if !is_new || leaps(incarnation, record.incarnation, MAX_ACCUSED_LEAP, cx) {
            return Change::None;
        }
        self.transition(slot, Transition::Suspect { incarnation }, cx);
        self.await_verdict(cx);
        self.notify_suspect(slot, by, cx);
        Change::Suspected { slot, by }
    }

    /// Returns the accuser with this name, or this node if there are too many unknown ones.
    pub(crate) fn accuser(&mut self, name: RawName<'_>, cx: &Cx) -> Accuser {
        let accuser = self.unknown_names.accuser(name, &self.table);
        accuser.unwrap_or(Accuser::member(cx.me))
    }

    /// Returns the accused member with its state and incarnation. Returns `None` if it is unknown,
    /// or the accusation is stale or implausible.
    fn accused(&self, accusation: &Accusation<'_>, cx: &mut Cx) -> Option<(Slot, State, u32)> {
        let Some(slot) = self.table.find(accusation.name) else {
            cx.counters.dropped_unknown_member += 1;
            return None;
        };
        let record = self.table.get(slot)?;
        let state = record.state();
        let known = record.incarnation;
        let current = accusation.incarnation >= known
            && !leaps(accusation.incarnation, known, MAX_ACCUSED_LEAP, cx);
        current.then_some((slot, state, known))
    }

    /// Handles a failed local probe.
    pub(crate) fn on_failed_probe(&mut self, silent: Silent, cx: &mut Cx) -> Change {
        let Silent {
            slot,
            refused,
            overdue_for,
        } = silent;
        let Some(record) = self.table.get(slot) else {
            return Change::None;
        };
        let incarnation = record.incarnation;
        let by = Accuser::member(cx.me);
        let change = match record.state() {
            State::Alive => self.suspect(slot, incarnation, by, overdue_for, cx),
            State::Suspect => self.confirm(slot, by, overdue_for, cx),
            State::Dead | State::Left => return Change::None,
        };
        if refused
            && self.report_dead(slot, cx)
            && let Some(suspicion) = self.suspicions.get(slot).cloned()
        {
            return self.fail(slot, &suspicion, cx);
        }
        change
    }

    fn is_confirmed(&self, slot: Slot) -> bool {
        let suspicion = self.suspicions.get(slot);
        suspicion.is_some_and(Suspicion::is_confirmed)
    }

    /// Starts a suspicion of a live member, which has been silent for `age`.
    fn suspect(
        &mut self,
        slot: Slot,
        incarnation: u32,
        by: Accuser,
        age: Duration,
        cx: &mut Cx,
    ) -> Change {
        self.transition(slot, Transition::Suspect { incarnation }, cx);
        self.time_suspicion(slot, by, age, cx);
        self.notify_suspect(slot, by, cx);
        Change::Suspected { slot, by }
    }

    /// Adds a confirmation, which shortens the suspicion.
    fn confirm(&mut self, slot: Slot, by: Accuser, age: Duration, cx: &mut Cx) -> Change {
        let confirm = |it: &mut Suspicion| it.confirm(by, &cx.params, cx.now);
        match self.suspicions.update(slot, confirm) {
            Some(false) => return Change::None,
            Some(true) => {}
            // The suspicion came in a batch, and has no timer here yet.
            None => self.time_suspicion(slot, by, age, cx),
        }
        self.watch_suspicions(cx);
        Change::Confirmed { slot, by }
    }

    /// Handles a peer's report that a member is dead, which makes it a suspect. It has had time to refute there, so it gets
    /// the minimum timeout here. Also returns `true` if this node has already verified the failure.
    fn on_reported_dead(&mut self, dead: &Accusation<'_>, cx: &mut Cx) -> (Change, bool) {
        let change = self.on_suspect(dead, cx);
        let slot = self.table.find(dead.name);
        let known = |slot| self.table.get(slot).map(|it| it.incarnation);
        let Some(slot) = slot.filter(|&it| known(it) == Some(dead.incarnation)) else {
            return (change, false);
        };
        self.hasten_suspicion(slot, cx);
        (change, self.report_dead(slot, cx))
    }

    /// Handles another member that a push/pull lists as dead. It only becomes a suspect, so that it can still refute.
    pub(crate) fn on_listed_dead(&mut self, dead: &Accusation<'_>, cx: &mut Cx) -> Change {
        self.mark_refused_dead(dead);
        self.on_reported_dead(dead, cx).0
    }

    /// Verifies a member's address within the minimum timeout. Unlike probes, that works for many members at
    /// once. The suspicion is not spread, because peers have probably accepted the move.
    pub(super) fn suspect_former_address(&mut self, slot: Slot, cx: &mut Cx) {
        let record = self.table.get(slot).filter(|it| it.state() == State::Alive);
        if let Some(record) = record.filter(|_| cx.params.lifeguard.suspicion) {
            let by = Accuser::member(cx.me);
            let _ = self.suspect(slot, record.incarnation, by, Duration::ZERO, cx);
            self.report_suspect(slot, by, cx);
        }
        self.hasten_suspicion(slot, cx);
    }

    /// Shortens a running suspicion to the minimum timeout.
    pub(crate) fn hasten_suspicion(&mut self, slot: Slot, cx: &mut Cx) {
        let record = self.table.get(slot);
        if record.is_some_and(|record| record.state() == State::Suspect) && !self.is_confirmed(slot)
        {
            // A suspicion from a batch has no timer, and its verdict can be superseded before it is sent.
            if self.suspicions.get(slot).is_none() {
                self.time_suspicion(slot, Accuser::member(cx.me), Duration::ZERO, cx);
            }
            self.suspicions
                .update(slot, |it| it.hasten(&cx.params, cx.now));
            self.watch_suspicions(cx);
        }
    }

    /// Handles a dead message. In the member's own name it is a departure. Otherwise it makes a
    /// live member a suspect, unless this node has verified the failure.
    pub(crate) fn on_dead(&mut self, dead: &Accusation<'_>, cx: &mut Cx) -> Change {
        self.mark_refused_dead(dead);
        let Some((slot, state, known)) = self.accused(dead, cx) else {
            return Change::None;
        };
        if slot == cx.me {
            return self.on_accused(dead, State::Dead, cx);
        }
        let left = dead.from == dead.name;
        let changed = match state {
            State::Alive | State::Suspect => true,
            State::Dead => left || dead.incarnation > known,
            State::Left => dead.incarnation > known,
        };
        if !changed {
            return Change::None;
        }
        if state.is_live() && !left && cx.params.lifeguard.suspicion {
            let (change, is_verified) = self.on_reported_dead(dead, cx);
            if !is_verified {
                return change;
            }
        }
        let by = self.unknown_names.accuser(dead.from, &self.table);
        let name = by.and_then(|by| self.name_of(by));
        let (Some(by), Some(name)) = (by, name) else {
            cx.counters.dropped_unknown_member += 1;
            return Change::None;
        };
        let (state, cause) = match left {
            true => (State::Left, Cause::Departed),
            false => (State::Dead, Cause::Declared { by: name.clone() }),
        };
        self.mark_departed(slot, state, dead.incarnation, by, cause, cx)
    }

    pub(super) fn mark_departed(
        &mut self,
        slot: Slot,
        state: State,
        incarnation: u32,
        by: Accuser,
        cause: Cause,
        cx: &mut Cx,
    ) -> Change {
        let Some(record) = self.table.get(slot) else {
            return Change::None;
        };
        let before = record.status();
        self.transition(slot, Transition::Gone { state, incarnation }, cx);
        Change::Gone {
            slot,
            by,
            before,
            cause,
        }
    }

    /// Handles an accusation of this node.
    fn on_accused(&mut self, accusation: &Accusation<'_>, claimed: State, cx: &mut Cx) -> Change {
        let accuser = Name::try_from(accusation.from).ok();
        match cx.phase {
            Phase::Running => self.refute(claimed, accusation.incarnation, accuser, cx),
            Phase::Leaving => self.outbid_earlier_run(accusation.incarnation, cx),
            Phase::Stopped => Change::None,
        }
    }

    pub(crate) fn report_suspect(&self, slot: Slot, by: Accuser, cx: &mut Cx) {
        cx.counters.suspicions += 1;
        cx.outbox.members = self.table.len();
        if let (Some(by), Some(record)) = (self.name_of(by), self.table.get(slot)) {
            cx.push(Output::Suspected {
                member: record.to_member(cx.params.wires),
                by: by.clone(),
            });
        }
    }
}
