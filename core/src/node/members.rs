//! Connects [membership](crate::membership) to the other parts: passes each update to it, and the resulting
//! [`Change`] to everything that it concerns.

use alloc::vec::Vec;
use core::net::SocketAddr;

use super::Node;
use crate::batch::read::{Reading, Step};
use crate::event::{Cause, MemberEventKind};
use crate::intent::{Intent, QueuedIntent};
use crate::member::{Name, Slot};
use crate::membership::table::record::State;
use crate::membership::{Change, IntentOutcome, Novelty, Source};
use crate::wire::message::{Accusation, Alive, Batch, Message, RawName};

impl Node {
    #[inline(always)]
    pub(super) fn on_alive(&mut self, alive: &Alive<'_>, source: Source) {
        self.on_alive_in(self.members.table().find(alive.name), alive, source);
    }

    /// Applies an announcement whose member has been looked up: it is in `slot`, or unknown.
    #[inline(always)]
    pub(super) fn on_alive_in(&mut self, slot: Option<Slot>, alive: &Alive<'_>, source: Source) {
        match self.members.classify(slot, alive, &self.cx) {
            Novelty::Stale => {}
            Novelty::Member(slot) => {
                let change = self.members.on_alive(slot, alive, &mut self.cx);
                self.changed(change, source);
            }
            Novelty::Newcomer => self.on_newcomer(alive, source),
        }
    }

    #[inline(never)]
    fn on_newcomer(&mut self, alive: &Alive<'_>, source: Source) {
        if let Some(name) = self.members.screen(alive, source, &mut self.cx) {
            self.add_member(&name, alive, source);
        }
    }

    /// Adds a newcomer. If the table is full, departed members make room for it, or else it is dropped.
    pub(super) fn add_member(&mut self, name: &Name, alive: &Alive<'_>, source: Source) {
        if let Some(longest_gone) = self.members.room(&mut self.cx) {
            self.forget(&longest_gone, &Cause::Evicted);
            let change = self.members.add(name, alive, &mut self.cx);
            self.changed(change, source);
        }
    }

    /// Applies a tag update from the tree. It is passed on only if it also changes the member's state.
    pub(super) fn on_tags(&mut self, alive: &Alive<'_>) {
        let known = self.members.table().find(alive.name);
        let slot = match self.members.classify(known, alive, &self.cx) {
            Novelty::Member(slot) => slot,
            Novelty::Newcomer => return self.on_newcomer(alive, Source::Cluster),
            Novelty::Stale => return,
        };
        match self.members.on_alive(slot, alive, &mut self.cx) {
            Change::Alive {
                before: Some(State::Alive),
                updated,
                cause,
                ..
            } => self.on_announced(slot, Some(State::Alive), updated, cause),
            change => self.changed(change, Source::Cluster),
        }
        self.spreader().forward_to_legacy(&Message::Alive(*alive));
    }

    pub(super) fn on_suspect(&mut self, suspect: &Accusation<'_>, source: Source) {
        let change = self.members.on_suspect(suspect, &mut self.cx);
        self.changed(change, source);
    }

    pub(super) fn on_dead(&mut self, dead: &Accusation<'_>, source: Source) {
        let change = self.members.on_dead(dead, &mut self.cx);
        self.changed(change, source);
    }

    /// Handles an intent from gossip.
    pub(super) fn on_intent(&mut self, name: RawName<'_>, intent: Intent, prune: bool) {
        let slot = self.members.table().find(name);
        self.on_intent_in(slot, name, intent, prune, Source::Local);
    }

    /// Handles an intent whose member has been looked up: it is in `slot`, or unknown.
    fn on_intent_in(
        &mut self,
        slot: Option<Slot>,
        name: RawName<'_>,
        intent: Intent,
        prune: bool,
        source: Source,
    ) {
        if !self.members.witness(intent, &mut self.cx) {
            return;
        }
        let to_rebroadcast = match slot {
            None => self.members.keep_intent(name, intent, &self.cx),
            Some(slot) => {
                let is_new = self.take_intent(slot, intent, Cause::Departed);
                self.members
                    .name_to_rebroadcast(slot, is_new, prune, &self.cx)
            }
        };
        let Some(name) = to_rebroadcast else { return };
        let queued = QueuedIntent {
            name: name.clone(),
            intent,
            prune,
        };
        self.spreader().spread_intent(slot, queued, source);
        if prune && intent.is_leave() {
            self.prune(&name);
        }
    }

    /// Applies an intent from a push/pull. It is not rebroadcast, because other nodes get it the same way.
    pub(super) fn on_exchanged_intent(&mut self, slot: Slot, intent: Intent) {
        if self.members.witness(intent, &mut self.cx) {
            self.take_intent(slot, intent, Cause::Departed);
        }
    }

    /// Applies an intent about a known member. Returns true if it is new and should be rebroadcast.
    pub(super) fn take_intent(&mut self, slot: Slot, intent: Intent, cause: Cause) -> bool {
        match self.members.on_intent(slot, intent, cause, &mut self.cx) {
            IntentOutcome::Old => false,
            IntentOutcome::Changed(change) => {
                self.changed(change, Source::Local);
                true
            }
            IntentOutcome::Superseded(later) => {
                let own = self.cx.name.clone();
                self.spreader().gossip_intent(own, later, false);
                false
            }
            IntentOutcome::Wrong => {
                self.push_pull.on_refutation();
                self.announce_join();
                false
            }
        }
    }

    /// Applies a report or a batch, which the peer at `from` has sent or forwarded.
    pub(super) fn on_batch(&mut self, batch: &Batch<'_>, from: SocketAddr) {
        let Some(mut reading) = Reading::begin(batch, &mut self.members, &mut self.cx) else {
            return;
        };
        let mut name = Vec::new();
        while let Some((update, slot)) =
            reading.next_update(&mut name, &self.batcher, &self.members, &self.cx)
        {
            let (name, source) = (RawName::new(&name), reading.source);
            let Self {
                batcher,
                members,
                cx,
                ..
            } = self;
            match reading.apply(update, (name, slot), batcher, members, cx) {
                Step::Announcement(alive) => self.on_alive_in(slot, &alive, source),
                Step::Intent(intent) => self.on_intent_in(slot, name, intent, false, source),
                Step::Changed(Change::None) => {}
                Step::Changed(change) => self.changed(change, source),
            }
            if let (Some(slot), Source::Cluster) = (slot, source) {
                self.batcher.on_batched(slot, &update, &self.members);
            }
        }
        reading.finish(from, &mut self.batcher, &mut self.members, &mut self.cx);
    }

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
                self.detector.refute_to_all(&self.members, &mut self.cx);
                self.detector.adjust_health(1, &mut self.cx);
                self.repair_handler().plan_catch_up();
            }
            Change::DepartedAgain => {
                if let Some(leave) = &mut self.leave {
                    leave.repeat_farewell(&self.members, &mut self.cx);
                }
            }
        }
    }

    /// Handles an accepted announcement.
    fn on_announced(&mut self, slot: Slot, before: Option<State>, updated: bool, cause: Cause) {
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
                self.members.on_return(slot, is_new_process, &mut self.cx);
            }
            self.report(slot, MemberEventKind::Join, cause);
        } else if updated {
            self.report(slot, MemberEventKind::Update, cause);
        }
    }

    /// Handles a claim to a member's name from another address.
    pub(super) fn on_claimed(&mut self, slot: Slot, claimant: SocketAddr) {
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
            self.direct
                .on_member_gone(&record.profile.name, &mut self.cx);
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
}
