//! The updates that wait for a report or a batch.
//!
//! A queue notes only what has changed, and has one entry per member. The content is read from the
//! member table when the update is sent.

use alloc::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::codec::Update;
use crate::member::Slot;
use crate::membership::suspicion::accuser::Accuser;
use crate::membership::suspicion::tolerance::Lead;
use crate::membership::suspicion::verdicts::Verdict;
use crate::membership::table::record::{Record, State};
use crate::membership::{Change, Members};

pub(super) type Queue = BTreeMap<Slot, Changes>;

/// What other nodes may lack about a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Changes {
    /// Its state or incarnation has changed, according to this accuser.
    pub(super) state: Option<Accuser>,
    /// It is new, or its profile has changed.
    pub(super) profile: bool,
    /// It has a new intent.
    pub(super) intent: bool,
    /// A peer lists it as dead.
    pub(super) notice: bool,
    /// It is a suspect whose time is up.
    pub(super) verdict: Option<Lead>,
    /// It has become live, so most nodes cannot route a batch through it yet.
    pub(super) arrival: bool,
    /// The update concerns a suspicion or its outcome. Joins and leaves may wait for longer.
    pub(super) is_urgent: bool,
}

impl Changes {
    const NONE: Self = Self {
        state: None,
        profile: false,
        intent: false,
        notice: false,
        verdict: None,
        arrival: false,
        is_urgent: false,
    };

    pub(crate) const PROFILE: Self = Self {
        profile: true,
        ..Self::NONE
    };

    /// A join intent, with the announcement that the root may not have yet.
    pub(crate) const JOIN: Self = Self {
        intent: true,
        ..Self::PROFILE
    };

    pub(crate) const INTENT: Self = Self {
        intent: true,
        ..Self::NONE
    };

    pub(crate) const NOTICE: Self = Self {
        notice: true,
        is_urgent: true,
        ..Self::NONE
    };

    pub(super) const fn verdict(lead: Lead) -> Self {
        Self {
            verdict: Some(lead),
            is_urgent: true,
            ..Self::NONE
        }
    }

    /// Describes a change of the member in `slot`, which `by` has caused.
    pub(crate) fn of(change: &Change, slot: Slot, by: Accuser) -> Self {
        let mut changes = Self {
            state: Some(by),
            is_urgent: true,
            ..Self::NONE
        };
        match *change {
            Change::Alive {
                before, updated, ..
            } => {
                // A member that returns after a leave needs its profile sent, because some nodes have reaped it or
                // never knew it.
                let joins = before.is_none_or(|it| it == State::Left);
                changes.profile = updated || joins;
                changes.arrival = before.is_none_or(|it| !it.is_live());
                changes.is_urgent = !joins;
            }
            Change::Gone { .. } => changes.is_urgent = by != Accuser::member(slot),
            _ => {}
        }
        changes
    }

    /// Adds later changes of the same member.
    pub(super) fn merge(&mut self, later: Self) {
        // A verdict is about one suspicion, which a change of state ends.
        let earlier = self.verdict.filter(|_| later.state.is_none());
        self.verdict = later.verdict.or(earlier);
        self.state = later.state.or(self.state);
        self.profile |= later.profile;
        self.intent |= later.intent;
        self.notice |= later.notice;
        self.arrival |= later.arrival;
        self.is_urgent |= later.is_urgent;
    }

    /// Removes what a batch has brought to all nodes. `record` is the member after that update.
    pub(super) fn remove_batched(&mut self, update: &Update<'_>, record: &Record) {
        let (incarnation, state) = match *update {
            Update::Alive(alive) => (alive.incarnation, State::Alive),
            Update::Refutation(incarnation, _) => (incarnation, State::Alive),
            Update::Suspect(incarnation, _) | Update::SuspectOfRoot(incarnation) => {
                (incarnation, State::Suspect)
            }
            Update::Dead(incarnation, _) => (incarnation, State::Dead),
            Update::Left(incarnation) => (incarnation, State::Left),
            Update::Notice(incarnation) => {
                self.notice &= incarnation < record.incarnation;
                return;
            }
            Update::Intent(intent) => {
                if intent >= record.intent {
                    self.intent = false;
                    // A joining node sends its profile only in case the root lacks it.
                    self.profile &= self.state.is_some();
                }
                return;
            }
        };
        if (incarnation, state) >= (record.incarnation, record.state()) {
            *self = Self {
                intent: self.intent,
                verdict: self.verdict.filter(|_| state == State::Suspect),
                is_urgent: self.is_urgent,
                ..Self::NONE
            };
        }
    }

    pub(super) const fn is_empty(&self) -> bool {
        self.state.is_none()
            && !self.profile
            && !self.intent
            && !self.notice
            && self.verdict.is_none()
    }
}

/// Adds the changes of a member to a queue.
pub(super) fn push(queue: &mut Queue, slot: Slot, changes: Changes) {
    queue.entry(slot).or_insert(Changes::NONE).merge(changes);
}

/// Returns the verdicts among the changes in a queue.
pub(super) fn verdicts(queue: &Queue, members: &Members) -> impl Iterator<Item = Verdict> {
    queue.iter().filter_map(|(&slot, changes)| {
        Some(Verdict {
            slot,
            incarnation: members.get(slot)?.incarnation,
            lead: changes.verdict?,
        })
    })
}

pub(super) fn accusers_mut(queue: &mut Queue) -> impl Iterator<Item = &mut Accuser> {
    queue.values_mut().filter_map(|it| it.state.as_mut())
}
