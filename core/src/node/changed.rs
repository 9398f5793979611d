//! What a change of beliefs sets off: all that follows from it is decided here.

use super::Node;
use super::members::{Change, Heard};
use super::state::StateNews;
use super::timers::Timer;
use super::transport::outbox::Output;
use super::transport::streams::{Purpose, Role};
use super::transport::talk::Closed;
use super::transport::wires::Dest;
use crate::action::StreamFailure;
use crate::event::{Cause, Event, MemberEventKind};
use crate::member::{Name, Status};
use crate::message::{self, Accusation, Alive};
use crate::serf::event::UserEvent;
use crate::serf::event_buffer;
use crate::serf::limits::user_event_fits;
use crate::serf::query_news::QueryNews;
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
            let Self { cx, members, .. } = self;
            let envelope = &mut self.transport.envelope;
            let news = self.serf.begin_vote(claimant, members, envelope, cx);
            self.spread_query(news);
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
    fn come_back(&mut self) {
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
            self.states.forget_member(slot);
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

    #[inline(always)]
    pub(super) fn on_alive(&mut self, alive: &Alive<'_>) {
        match self.members.hear(alive, &self.cx) {
            Heard::OldNews => {}
            Heard::Member(slot) => {
                let change = self.members.on_alive(slot, alive, &mut self.cx);
                self.changed(change);
            }
            Heard::Newcomer => self.on_newcomer(alive),
        }
    }

    #[inline(never)]
    fn on_newcomer(&mut self, alive: &Alive<'_>) {
        if let Some(name) = self.members.admissible(alive, &mut self.cx)
            && self.may_enter(&name, alive)
            && self.make_room()
        {
            let change = self.members.add(&name, alive, &mut self.cx);
            self.changed(change);
        }
    }

    /// Somebody unknown has announced himself, properly. False if that waits for an answer.
    fn may_enter(&mut self, name: &Name, alive: &Alive<'_>) -> bool {
        match &mut self.admission {
            None => true,
            Some(admission) => {
                admission.ask(name, alive, &mut self.cx);
                false
            }
        }
    }

    pub(super) fn on_suspect(&mut self, suspect: &Accusation<'_>) {
        let change = self.members.on_suspect(suspect, &mut self.cx);
        self.changed(change);
    }

    /// `from` is who told it in a packet of gossip.
    pub(super) fn on_dead(&mut self, dead: &Accusation<'_>, from: Option<Dest>) {
        if let Some(admission) = &mut self.admission {
            admission.on_dead(dead, self.cx.now);
        }
        let change = self.members.on_dead(dead, &mut self.cx);
        match change {
            Change::Refuted => {
                let Self { cx, members, .. } = self;
                self.repair.correct(dead, from, members, cx);
            }
            Change::RefutedHere { .. } => {
                self.changed(change);
                self.come_back();
            }
            _ => self.changed(change),
        }
    }

    /// An event came by gossip.
    pub(super) fn on_user_event(&mut self, event: &message::UserEvent<'_>) {
        let expected = self.serf.clocks.event.time();
        if let Some(event) = self.serf.take_user_event(event, &mut self.cx) {
            self.repair.event_came(expected, &self.cx);
            self.spread_user_event(event);
        }
    }

    /// Has gossip tell an event, or, if no packet can take it, that it is to be had here.
    pub(super) fn spread_user_event(&mut self, event: UserEvent) {
        match user_event_fits(&event.message(), self.packet_room()) {
            true => self.news.tell_event(event, &mut self.cx),
            false => self.spread_large_event(&event),
        }
    }

    /// Tells others that they can have an event from this node.
    fn spread_large_event(&mut self, event: &UserEvent) {
        self.cx.counters.skipped_too_large += 1;
        self.repair.event_is_fetched(&self.cx);
        let Self { cx, members, .. } = self;
        self.news.offer_event(event_buffer::id(event), members, cx);
        // Several in a row need one exchange.
        let at = cx.now + cx.params.gossip_interval;
        cx.timers.set_earlier(Timer::LargeEvent, at);
    }

    /// Broadcasts the query that `serf` returned.
    pub(super) fn spread_query(&mut self, news: Option<QueryNews>) {
        if let Some(news) = news {
            self.news.tell_query(news, &mut self.cx);
        }
    }

    /// Broadcasts the changes that `states` returned.
    pub(super) fn spread_state(&mut self, news: impl IntoIterator<Item = StateNews>) {
        for news in news {
            self.news.tell_state(news, &mut self.cx);
        }
    }

    /// Reports the end of a stream to the part that opened it.
    pub(super) fn on_stream_closed(&mut self, closed: Option<Closed>) {
        let Some(Closed { role, peer, result }) = closed else {
            return;
        };
        match role {
            Role::Sync {
                purpose: Purpose::Join(command),
                wire,
            } => self.on_seed_done(command, peer, result.map(|()| wire)),
            Role::Direct(message) => {
                self.direct
                    .end_message(message, result, &mut self.transport.streams, &mut self.cx)
            }
            Role::Ping { seq, .. } => {
                self.detector.on_stream_ping_done(seq, result.is_ok());
                if result == Err(StreamFailure::Refused) {
                    let Self { cx, members, .. } = self;
                    self.detector.ask_who_is_refused(seq, members, cx);
                }
            }
            Role::Knock { seq, requester } => {
                if result == Err(StreamFailure::Refused) {
                    let to = requester;
                    self.cx.push(Output::Refused { seq, to });
                }
            }
            Role::Fetch { event } => {
                self.serf
                    .on_fetch_ended(event, &mut self.transport.streams, &mut self.cx)
            }
            Role::Sync {
                purpose: Purpose::LargeEvent,
                ..
            } => {}
            Role::Sync { .. } if result.is_ok() => self.repair.exchanged(&self.cx),
            Role::State if result.is_err() => self.states.on_states_not_fetched(),
            Role::Inbound | Role::Sync { .. } | Role::State | Role::Batch => {}
        }
    }
}
