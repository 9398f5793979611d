//! Who stays and who goes: what a silence means (wire-protocol reference, sections 8.2 and 8.9).
//!
//! One that was announced by a leave is a departure, any other a failure. The word on it, an intent,
//! waits here where it comes before its member.

use super::{Change, Members, Transition};
use crate::context::Cx;
use crate::event::Cause;
use crate::intent::Intent;
use crate::member::{Name, Slot};
use crate::message::{LeaveIntent, Message, RawName, SerfMessage};

/// What the word that a member stays or leaves was good for.
#[derive(Debug)]
pub(crate) enum IntentOutcome {
    /// Nothing: it is known, or a later one is.
    Old,
    /// It is believed from now on.
    Changed(Change),
    /// Somebody says that this node leaves, and has not heard its later word.
    Unheard(Intent),
    /// Somebody says that this node leaves, which it does not.
    Wrong,
}

impl Members {
    /// Somebody says that a known member stays, or leaves.
    pub(crate) fn on_intent(
        &mut self,
        slot: Slot,
        intent: Intent,
        cause: Cause,
        cx: &mut Cx,
    ) -> IntentOutcome {
        let Some(record) = self.table.get(slot) else {
            return IntentOutcome::Old;
        };
        let sends_away = slot == cx.me && intent.is_leave();
        if intent <= record.intent {
            return match sends_away && cx.is_running() {
                true => IntentOutcome::Unheard(record.intent),
                false => IntentOutcome::Old,
            };
        }
        if sends_away {
            return match cx.is_running() {
                true => IntentOutcome::Wrong,
                false => IntentOutcome::Old,
            };
        }
        let before = record.status();
        self.transition(slot, Transition::Intent(intent), cx);
        IntentOutcome::Changed(Change::Intent {
            slot,
            before,
            cause,
        })
    }

    /// The same of one that is not known. Answers its name if the word is to be passed on.
    pub(crate) fn keep_intent(
        &mut self,
        name: RawName<'_>,
        intent: Intent,
        cx: &Cx,
    ) -> Option<Name> {
        self.intents.insert(name, intent, cx.now)
    }

    /// This node says so of itself.
    pub(crate) fn set_own_intent(&mut self, intent: Intent, cx: &mut Cx) {
        self.transition(cx.me, Transition::Intent(intent), cx);
    }

    /// What a live member should hear first of all when it is spoken to: that it is said to leave.
    /// If that is not so, it says so. Else whoever missed its word when that went round would have
    /// to wait for a state exchange.
    pub(crate) fn leave_notice<'a>(&self, name: RawName<'a>) -> Option<Message<'a>> {
        if self.table.leaving() == 0 {
            return None;
        }
        let record = self.table.get(self.table.find(name)?)?;
        record.is_leaving().then(|| {
            Message::Serf(SerfMessage::LeaveIntent(LeaveIntent {
                ltime: record.intent.ltime(),
                node: name,
                prune: false,
            }))
        })
    }
}
