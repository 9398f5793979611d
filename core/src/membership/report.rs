//! Tells the application about changes of members.

use core::net::SocketAddr;

use super::Members;
use super::table::record::State;
use crate::context::Cx;
use crate::event::{Cause, Event, MemberEventKind};
use crate::member::{Name, Slot, Status};

impl Members {
    /// Emits a member event.
    pub(crate) fn report(&self, slot: Slot, kind: MemberEventKind, cause: Cause, cx: &mut Cx) {
        if let Some(record) = self.get(slot) {
            cx.outbox.members = self.table.len();
            cx.member_event(record, kind, cause);
        }
    }

    /// Returns the event for [`Change::Gone`](super::Change::Gone); `None` if the member's status is as `before`.
    pub(crate) fn event_of_gone(
        &self,
        slot: Slot,
        before: Status,
        cause: Cause,
    ) -> Option<(MemberEventKind, Cause)> {
        let record = self.get(slot).filter(|it| it.status() != before)?;
        Some(match (record.status(), record.state()) {
            (Status::Failed, _) => (MemberEventKind::Failed, cause),
            // It failed after a leave intent, so this is a departure.
            (_, State::Dead) => (MemberEventKind::Leave, Cause::Departed),
            _ => (MemberEventKind::Leave, cause),
        })
    }

    /// Returns the event for [`Change::Intent`](super::Change::Intent). There is one only if the member is gone,
    /// because its intent then decides whether it has failed or left.
    pub(crate) fn event_of_intent(
        &self,
        slot: Slot,
        before: Status,
        cause: Cause,
    ) -> Option<(MemberEventKind, Cause)> {
        match (before, self.get(slot)?.status()) {
            (Status::Failed, Status::Left) => Some((MemberEventKind::Leave, cause)),
            (Status::Left, Status::Failed) => {
                Some((MemberEventKind::Failed, Cause::LeaveWithdrawn))
            }
            _ => None,
        }
    }

    /// Counts and reports that this node has refuted an update.
    pub(crate) fn report_refutation(&self, accuser: Option<Name>, cx: &mut Cx) {
        cx.counters.refutations += 1;
        let incarnation = self.own(cx).incarnation;
        cx.event(Event::Refuted {
            accuser,
            incarnation,
        });
    }

    /// Counts and reports that another address claims a member's name.
    pub(crate) fn report_claim(&self, slot: Slot, claimant: SocketAddr, cx: &mut Cx) {
        cx.counters.name_conflicts += 1;
        if let Some(record) = self.get(slot) {
            let holder = record.to_member(cx.params.wires);
            cx.event(Event::NameConflict { holder, claimant });
        }
    }
}
