//! What a change of beliefs sets off: all that follows from it is decided here.

use super::Node;
use super::members::Change;
use crate::event::{Cause, Event, MemberEventKind};
use crate::member::Status;
use crate::swim::accuser::Accuser;
use crate::swim::record::State;
use crate::swim::table::Slot;

impl Node {
    /// Has the others told of a change, the application, and whoever has to even it out.
    pub(super) fn changed(&mut self, change: Change) {
        if matches!(change, Change::None | Change::Refuted) {
            return;
        }
        self.repair.member_changed(&self.cx);
        let me = Accuser::member(self.cx.me);
        match change {
            Change::None | Change::Refuted => {}
            Change::Alive {
                slot,
                before,
                updated,
            } => self.on_announced(slot, before, updated),
            Change::Suspected { slot, by } => {
                self.pass_on(slot, by, by == me);
                self.on_suspected(slot, by);
            }
            Change::Confirmed { slot, by } => self.pass_on(slot, by, by == me),
            Change::Gone {
                slot,
                by,
                before,
                cause,
            } => {
                self.cx.counters.burials += 1;
                // A suspicion runs out everywhere at about the same time, and first at the accusers.
                let accused = matches!(&cause, Cause::SuspicionExpired { accusers } if accusers.contains(&self.cx.name));
                self.pass_on(slot, by, accused);
                self.report_gone(slot, before, cause);
            }
            Change::Claimed { slot, claimant } => self.on_claimed(slot, claimant),
            Change::Intent {
                slot,
                before,
                cause,
            } => {
                let after = self.members.get(slot).map(|record| record.status());
                match (before, after) {
                    (Status::Failed, Some(Status::Left)) => {
                        self.report(slot, MemberEventKind::Leave, cause);
                    }
                    (Status::Left, Some(Status::Failed)) => {
                        self.report(slot, MemberEventKind::Failed, Cause::LeaveWithdrawn);
                    }
                    _ => {}
                }
            }
            Change::RefutedHere { accuser } => {
                self.news.broadcast(self.cx.me, me, &mut self.cx);
                self.cx.counters.refutations += 1;
                let own = self.members.get(self.cx.me);
                let incarnation = own.map_or(0, |own| own.incarnation);
                self.cx.event(Event::Refuted {
                    accuser,
                    incarnation,
                });
                self.detector.adjust_health(1, &mut self.cx);
            }
        }
    }

    fn pass_on(&mut self, slot: Slot, by: Accuser, urgent: bool) {
        let Self { cx, members, .. } = self;
        self.news.pass_on(slot, by, urgent, members, cx);
    }

    /// A member is suspected: all that follows from it, but that others are told.
    pub(super) fn on_suspected(&mut self, slot: Slot, by: Accuser) {
        self.cx.counters.suspicions += 1;
        self.members.report_suspect(slot, by, &mut self.cx);
    }

    /// A member has announced itself.
    fn on_announced(&mut self, slot: Slot, before: Option<State>, updated: bool) {
        let came = before.is_none_or(|before| !before.is_live());
        let live = self.members.table().live();
        self.cx.counters.announcements += 1;
        // A refutation has a deadline, also at those who are too sick to fetch anything.
        self.pass_on(slot, Accuser::member(slot), before == Some(State::Suspect));
        if before == Some(State::Dead) {
            self.repair.count_return(live, &self.cx);
        }
        if came {
            self.report(slot, MemberEventKind::Join, Cause::Announced);
        } else if updated {
            self.report(slot, MemberEventKind::Update, Cause::Announced);
        }
    }

    fn report_gone(&mut self, slot: Slot, before: Status, cause: Cause) {
        let Some(record) = self.members.get(slot) else {
            return;
        };
        let (after, state) = (record.status(), record.state());
        if before == after {
            return;
        }
        match after {
            Status::Failed => self.report(slot, MemberEventKind::Failed, cause),
            // Its silence is what it, or somebody for it, had announced.
            _ if state == State::Dead => {
                self.report(slot, MemberEventKind::Leave, Cause::Departed);
            }
            _ => self.report(slot, MemberEventKind::Leave, cause),
        }
    }

    /// Somebody else claims the name of a member.
    fn on_claimed(&mut self, slot: Slot, claimant: core::net::SocketAddr) {
        self.cx.counters.name_conflicts += 1;
        let Some(record) = self.members.get(slot) else {
            return;
        };
        let live = record.state() == State::Alive;
        let holder = record.to_member(self.cx.params.wires);
        self.cx.event(Event::NameConflict { holder, claimant });
        if slot == self.cx.me {
            self.begin_vote(claimant);
        } else if live {
            self.detector.contest(slot);
        }
    }

    /// Tells the application what became of a member.
    pub(super) fn report(&mut self, slot: Slot, kind: MemberEventKind, cause: Cause) {
        if let Some(record) = self.members.get(slot) {
            self.cx.member_event(record, kind, cause);
        }
    }

    /// This node was given up by others: see
    /// [`come_back`](super::anti_entropy::AntiEntropy::come_back).
    pub(super) fn come_back(&mut self) {
        let live = self.members.table().live();
        if let Some(time) = self.repair.come_back(live, &mut self.cx) {
            self.members.postpone_suspicions(time, &mut self.cx);
        }
    }

    /// Makes sure that one more member can be taken in.
    pub(super) fn make_room(&mut self) -> bool {
        let Some(longest_gone) = self.members.room(&self.cx) else {
            self.cx.counters.dropped_table_full += 1;
            return false;
        };
        self.forget(&longest_gone, &Cause::Evicted);
        true
    }

    /// Erases members.
    pub(super) fn forget(&mut self, slots: &[Slot], cause: &Cause) {
        if slots.is_empty() {
            return;
        }
        for &slot in slots {
            self.news.forget(slot);
            if self.detector.probes(slot) {
                self.abandon_probe();
            }
            self.serf.forget_distance(slot);
            if let Some(states) = &mut self.states {
                states.forget(slot);
            }
            self.report(slot, MemberEventKind::Reap, cause.clone());
        }
        let accusers = self.news.accusers_mut();
        self.members.forget(slots, accusers, &mut self.cx);
    }

    /// Ends the probe under way, with the stream that goes with it.
    pub(super) fn abandon_probe(&mut self) {
        self.hang_up();
        self.detector.abandon_probe(&mut self.cx);
    }

    /// The probed member is not pinged over a stream any more.
    pub(super) fn hang_up(&mut self) {
        if let Some(stream) = self.detector.take_stream() {
            self.transport.streams.abandon(stream, &mut self.cx);
        }
    }
}
