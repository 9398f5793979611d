//! Join and leave intents (wire-protocol reference, sections 8.2 and 8.9).
//!
//! A member that goes silent after a leave intent has left; otherwise it has failed.

use super::{Change, Members, Transition};
use crate::context::Cx;
use crate::event::Cause;
use crate::intent::Intent;
use crate::member::{Name, Slot};
use crate::wire::message::{LeaveIntent, MemberTime, Message, RawName, SerfMessage};

/// The result of applying an intent.
#[derive(Debug)]
pub(crate) enum IntentOutcome {
    /// The intent is stale.
    Old,
    /// The intent was applied.
    Changed(Change),
    /// A stale leave intent about this node. The sender has missed this later intent.
    Superseded(Intent),
    /// A leave intent about this node, which must be refuted.
    Wrong,
}

impl Members {
    /// Applies an intent about a known member.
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
        if slot == cx.me && intent.is_leave() {
            // A tie needs a new time: a memberlist push/pull does not show which intent has won.
            return match intent.ltime() < record.intent.ltime() {
                _ if !cx.is_running() => IntentOutcome::Old,
                true => IntentOutcome::Superseded(record.intent),
                false => IntentOutcome::Wrong,
            };
        }
        if intent <= record.intent {
            return IntentOutcome::Old;
        }
        let before = record.status();
        self.transition(slot, Transition::Intent(intent), cx);
        IntentOutcome::Changed(Change::Intent {
            slot,
            before,
            cause,
        })
    }

    /// Returns the intent in a memberlist push/pull, if it is later than the known one. That format does not
    /// distinguish a leaving member from one that stays, so a known time is ignored.
    pub(crate) fn later_intent(&self, member: &MemberTime<'_>) -> Option<(Slot, Intent)> {
        let slot = self.table.find(member.name)?;
        let intent = match member.left {
            true => Intent::leave(member.ltime),
            false => Intent::join(member.ltime),
        };
        (member.ltime > self.get(slot)?.intent.ltime()).then_some((slot, intent))
    }

    /// Buffers an intent about an unknown member. Returns the name if it must be rebroadcast.
    pub(crate) fn keep_intent(
        &mut self,
        name: RawName<'_>,
        intent: Intent,
        cx: &Cx,
    ) -> Option<Name> {
        self.intents.insert(name, intent, cx.now)
    }

    pub(crate) fn has_pending_leave(&self, name: &Name) -> bool {
        self.intents.get(name).is_some_and(|it| it.is_leave())
    }

    pub(crate) fn set_own_intent(&mut self, intent: Intent, cx: &mut Cx) {
        self.transition(cx.me, Transition::Intent(intent), cx);
    }

    /// Returns the name of a pinging member that is dead or leaving here, so that the ack can
    /// notify it. This extends Lifeguard's buddy system.
    #[inline]
    pub(crate) fn name_if_departed(&self, name: RawName<'_>, cx: &Cx) -> Option<Name> {
        let table = &self.table;
        let gone = cx.params.lifeguard.buddy && table.len() > table.live();
        if !gone && table.leaving() == 0 {
            return None;
        }
        let record = table.get(table.find(name)?)?;
        let notify = record.is_leaving() || (gone && !record.state().is_live());
        notify.then(|| record.profile.name.clone())
    }

    /// Returns the leave intent of a live member, to be piggybacked on packets to it. If the intent
    /// is stale, the member corrects it without waiting for a push/pull.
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
