//! The consequences of a membership change.

use super::Node;
use crate::action::StreamFailure;
use crate::event::{Cause, MemberEventKind};
use crate::member::{Name, Slot};
use crate::membership::table::record::State;
use crate::membership::{Change, Source};

impl Node {
    /// Passes a change on to peers, and reports it to the application.
    pub(super) fn changed(&mut self, change: Change, source: Source) {
        self.spreader().spread_change(&change, source);
        match change {
            Change::None | Change::Confirmed { .. } => {}
            Change::Alive {
                slot,
                before,
                updated,
                cause,
            } => self.on_announced(slot, before, updated, cause),
            Change::Suspected { slot, by } => self.members.report_suspect(slot, by, &mut self.cx),
            Change::Gone {
                slot,
                before,
                cause,
                ..
            } => {
                self.cx.counters.burials += 1;
                if let Some((kind, cause)) = self.members.event_of_gone(slot, before, cause) {
                    self.report(slot, kind, cause);
                }
            }
            Change::Claimed { slot, claimant } => self.on_claimed(slot, claimant),
            Change::Intent {
                slot,
                before,
                cause,
            } => {
                if let Some((kind, cause)) = self.members.event_of_intent(slot, before, cause) {
                    self.report(slot, kind, cause);
                }
            }
            Change::RefutedHere { claimed, accuser } => {
                if claimed == State::Dead {
                    self.push_pull.on_declared_dead(&mut self.cx);
                }
                self.push_pull.on_refutation();
                self.cx.on_refutation();
                self.members.report_refutation(accuser, &mut self.cx);
                self.detector.adjust_health(1, &mut self.cx);
                self.repair_handler().plan_catch_up();
            }
        }
    }

    /// Handles an accepted announcement.
    pub(super) fn on_announced(
        &mut self,
        slot: Slot,
        before: Option<State>,
        updated: bool,
        cause: Cause,
    ) {
        let came = before.is_none_or(|before| !before.is_live());
        self.cx.counters.announcements += 1;
        self.push_pull.on_announcement();
        let id = || self.members.get(slot).map_or(0, |it| it.profile.id);
        if came || updated {
            self.broadcast.on_return(id());
        }
        let is_new_process =
            cause == Cause::Restarted || matches!(before, None | Some(State::Left));
        if is_new_process && let Some(record) = self.members.get(slot) {
            self.cx.forget_delay(record.profile.addr);
        }
        if cause == Cause::Restarted
            && let Some(record) = self.members.get(slot)
        {
            self.direct
                .on_restart(&record.profile, &mut self.broadcast, &mut self.cx);
        }
        if came {
            self.batcher.on_arrival(id(), slot, &self.cx);
            if before == Some(State::Dead) {
                self.cx.on_return(slot, self.members.table().live());
            }
            self.report(slot, MemberEventKind::Join, cause);
        } else if updated {
            self.report(slot, MemberEventKind::Update, cause);
        }
    }

    /// Handles a claim to a member's name from another address.
    pub(super) fn on_claimed(&mut self, slot: Slot, claimant: core::net::SocketAddr) {
        self.push_pull.on_name_conflict();
        self.members.report_claim(slot, claimant, &mut self.cx);
        if slot == self.cx.me {
            let to_gossip = self.query_handler().begin_vote(claimant);
            self.spreader().spread_query(to_gossip);
        } else if self.members.is_holder_untested(slot, &self.cx) {
            self.detector.contest(slot);
        }
    }

    /// Emits a member event. If the member is gone, the parts stop waiting for it.
    pub(super) fn report(&mut self, slot: Slot, kind: MemberEventKind, cause: Cause) {
        self.members.report(slot, kind, cause, &mut self.cx);
        if !matches!(kind, MemberEventKind::Join | MemberEventKind::Update)
            && let Some(record) = self.members.get(slot)
        {
            self.paths.forget(slot, record.profile.addr);
            let peer = Some(&record.profile.name);
            let why = StreamFailure::MemberGone;
            self.direct.fail_if(peer, |_| true, why, &mut self.cx);
            if kind == MemberEventKind::Leave {
                self.on_member_left();
            }
        }
    }

    /// Removes members from all parts.
    pub(super) fn forget(&mut self, slots: &[Slot], cause: &Cause) {
        if slots.is_empty() {
            return;
        }
        for &slot in slots {
            self.gossip.forget(slot);
            if let Some(record) = self.members.get(slot) {
                self.push_pull.redial.forget(record);
            }
            if self.detector.probes(slot) {
                self.abandon_probe();
            }
            self.detector.forget(slot);
            self.batcher.forget(slot);
            self.coordinates.forget(slot);
            self.states.forget_member(slot);
            self.report(slot, MemberEventKind::Reap, cause.clone());
        }
        let accusers = self
            .gossip
            .accusers_mut()
            .chain(self.batcher.accusers_mut());
        self.members.forget(slots, accusers, &mut self.cx);
    }

    /// Removes a departed member. A leaving one is removed after its departure.
    pub(super) fn prune(&mut self, name: &Name) {
        let Some(slot) = self.members.prune(name, &mut self.cx) else {
            return;
        };
        let intent = self.members.get(slot).map(|record| record.intent);
        let by = self.cx.name.clone();
        self.forget(&[slot], &Cause::ForceLeft { by });
        // Otherwise another copy of the intent would be rebroadcast.
        if let Some(intent) = intent {
            let _ = self.members.keep_intent(name.into(), intent, &self.cx);
        }
    }

    /// Cancels the probe in flight and its stream.
    pub(super) fn abandon_probe(&mut self) {
        self.close_probe_stream();
        self.detector.abandon_probe(&mut self.cx);
    }

    /// Closes the stream of the probe in flight.
    pub(super) fn close_probe_stream(&mut self) {
        if let Some(stream) = self.detector.take_stream() {
            self.transport.streams.abandon(stream, &mut self.cx);
        }
    }
}
