//! Stopping, and the intents that announce joins and leaves (wire-protocol reference, sections 8.2
//! and 8.9).
//!
//! A member that falls silent after a leave intent has left; otherwise it has failed. Intents are
//! ordered by the member clock.

use super::Node;
use crate::action::{CommandId, Outcome, StreamFailure};
use crate::context::Phase;
use crate::error::CommandError;
use crate::event::{Cause, MemberEventKind};
use crate::gossip::{Sent, Subject};
use crate::intent::{Intent, QueuedIntent};
use crate::journal::Input;
use crate::leave::Leave;
use crate::member::{Name, Slot, Status};
use crate::membership::suspicion::accuser::Accuser;
use crate::membership::table::record::Record;
use crate::membership::{IntentOutcome, Source};
use crate::time::Instant;
use crate::wire::message::RawName;

impl Node {
    /// Leaves the cluster gracefully: delivers the replies in flight, broadcasts the leave, waits for it to propagate,
    /// and stops. Completes with [`Outcome::Spread`], which is `complete` only if a member has acknowledged the
    /// departure, or all peers are leaving or gone. The node stops even if the broadcast times out.
    ///
    /// The replies have twice [`stream_timeout`](crate::Config::stream_timeout). If one is still in flight then, the
    /// node departs, and the leave is not `complete`.
    ///
    /// # Errors
    /// Fails if the node is already leaving or has left.
    ///
    /// # Examples
    ///
    /// ```
    /// # use serf_core::*;
    /// # fn example(node: &mut Node, now: Instant) -> Result<(), Box<dyn std::error::Error>> {
    /// node.leave(now)?;
    /// // Keep driving the node until `poll_action` returns `Action::Wait(None)`.
    /// # Ok(()) }
    /// ```
    pub fn leave(&mut self, now: Instant) -> Result<CommandId, CommandError> {
        self.begin_input(now, || Input::Leave);
        match self.cx.phase {
            Phase::Running => {}
            Phase::Leaving => return Err(CommandError::AlreadyLeaving),
            Phase::Stopped => return Err(CommandError::NotRunning),
        }
        self.cx.phase = Phase::Leaving;
        self.abandon_probe();
        let id = self.cx.take_command();
        let timeout = self.cx.params.broadcast_timeout;
        self.leave = Some(Leave::new(id, &self.members, &self.cx));
        self.announce_leave();
        let subject = Subject::Intent(self.cx.name.clone());
        self.await_sent(id, subject, self.cx.now + timeout / 2);
        Ok(id)
    }

    /// Handles [`Timer::Depart`](crate::context::timers::Timer::Depart), and gossips the departure once it is due.
    pub(super) fn advance_departure(&mut self) {
        self.direct.is_departing = true;
        let Some(leave) = &mut self.leave else {
            return;
        };
        if !leave.advance(&self.direct, &self.members, &mut self.cx) {
            return;
        }
        let deadline = leave.depart(&mut self.members, &mut self.cx);
        let (id, me) = (leave.id, self.cx.me);
        self.report(me, MemberEventKind::Leave, Cause::Departed);
        self.gossip.broadcast(me, Accuser::member(me), &mut self.cx);
        if let Some(leave) = &mut self.leave {
            leave.send_farewells(&self.members, &mut self.cx);
        }
        self.await_sent(id, Subject::Update(me), deadline);
    }

    /// Handles an ack. Returns `true` if it answers a ping with the departure.
    pub(super) fn on_farewell_ack(&mut self, seq: u32) -> bool {
        let leave = self.leave.as_mut();
        leave.is_some_and(|leave| leave.on_ack(seq, &self.members, &mut self.cx))
    }

    /// Ends the wait for gossip if the last peer has left too. Nothing more would be sent until the deadline.
    pub(super) fn on_member_left(&mut self) {
        if let Some(leave) = &self.leave
            && !self.members.has_live_peer(&self.cx)
        {
            self.gossip.time_out(leave.id, &mut self.cx);
        }
    }

    /// Marks a member as left throughout the cluster, which stops reconnection attempts. With
    /// `prune`, the member is also removed. Completes with [`Outcome::Spread`].
    ///
    /// A live member refutes this and stays. An unknown name is not an error.
    ///
    /// # Errors
    /// Fails if the node is leaving, the name is invalid, or 256 commands are already waiting for
    /// their broadcast.
    pub fn force_leave(
        &mut self,
        name: &str,
        prune: bool,
        now: Instant,
    ) -> Result<CommandId, CommandError> {
        self.begin_input(now, || Input::ForceLeave { name, prune });
        self.cx.check_running()?;
        self.gossip.check_awaited()?;
        let name = self.announce_removal(name, prune)?;
        let id = self.cx.take_command();
        self.await_sent(id, Subject::Intent(name), self.broadcast_deadline());
        Ok(id)
    }

    /// Completes the command once its message has been gossiped, or at once without peers.
    pub(super) fn await_sent(&mut self, id: CommandId, subject: Subject, deadline: Instant) {
        let Self { cx, members, .. } = self;
        if let Some(sent) = self.gossip.await_sent(id, subject, deadline, members, cx) {
            self.on_sent(sent);
        }
    }

    /// Completes the commands whose message has reached its retransmit limit.
    pub(super) fn finish_sent(&mut self) {
        while let Some(sent) = self.gossip.next_sent(&self.members, &mut self.cx) {
            self.on_sent(sent);
        }
    }

    pub(super) fn on_sent(&mut self, sent: Sent) {
        if let Some(leave) = self.leave.as_mut().filter(|leave| leave.id == sent.id) {
            if leave.on_sent(&sent, &self.members, &mut self.cx) {
                self.advance_departure();
            }
            return;
        }
        let Sent {
            complete, packets, ..
        } = sent;
        self.cx.done(sent.id, Outcome::Spread { complete, packets });
    }

    /// Stops the node after a leave or a lost name conflict, and completes all commands.
    pub(super) fn stop(&mut self) {
        self.cx.phase = Phase::Stopped;
        self.transport.streams.abandon_all(&mut self.cx);
        self.transport.close_tunnels(&mut self.cx);
        self.transport.kept.close_all(&mut self.cx);
        self.broadcast.acks.release(&mut self.cx);
        for join in self.push_pull.joins.take() {
            self.cx.done(join.id, join.outcome());
        }
        while let Some(sent) = self.gossip.next_given_up(&mut self.cx) {
            let complete = false;
            let packets = sent.packets;
            self.cx.done(sent.id, Outcome::Spread { complete, packets });
        }
        self.broadcast
            .finish_commands(Instant::FAR_FUTURE, &mut self.cx);
        self.query_handler().end_queries_due(Instant::FAR_FUTURE);
        self.direct
            .fail_if(None, |_| true, StreamFailure::Reset, &mut self.cx);
        if let Some(leave) = self.leave.take() {
            leave.end(&self.members, &mut self.cx);
        }
    }

    /// Handles an intent from gossip.
    pub(super) fn on_intent(&mut self, name: RawName<'_>, intent: Intent, prune: bool) {
        let slot = self.members.table().find(name);
        self.on_intent_in(slot, name, intent, prune, Source::Local);
    }

    /// Handles an intent whose member has been looked up: it is in `slot`, or unknown.
    pub(super) fn on_intent_in(
        &mut self,
        slot: Option<Slot>,
        name: RawName<'_>,
        intent: Intent,
        prune: bool,
        source: Source,
    ) {
        if !self.member_clock.witness(intent.ltime()) {
            self.cx.counters.dropped_implausible += 1;
            return;
        }
        let changed = match slot {
            None => self.members.keep_intent(name, intent, &self.cx),
            Some(slot) => {
                let changed = self.take_intent(slot, intent, Cause::Departed);
                // The sender of a prune may have missed the leave, so its time can be the earlier one.
                let prunes = prune && slot != self.cx.me;
                let is_new = |it: &&Record| changed || prunes && it.status() == Status::Left;
                let record = self.members.get(slot).filter(is_new);
                record.map(|record| record.profile.name.clone())
            }
        };
        let Some(name) = changed else { return };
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
        if self.member_clock.witness(intent.ltime()) {
            self.take_intent(slot, intent, Cause::Departed);
        } else {
            self.cx.counters.dropped_implausible += 1;
        }
    }

    /// Applies an intent about a known member. Returns true if it is new and should be rebroadcast.
    fn take_intent(&mut self, slot: Slot, intent: Intent, cause: Cause) -> bool {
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
                self.cx.counters.refutations += 1;
                self.push_pull.on_refutation();
                self.announce_join();
                false
            }
        }
    }

    /// Broadcasts this node's join intent.
    pub(super) fn announce_join(&mut self) {
        let intent = Intent::join(self.member_clock.tick());
        self.members.set_own_intent(intent, &mut self.cx);
        self.spreader().spread_join(intent);
    }

    /// Broadcasts this node's leave intent.
    pub(super) fn announce_leave(&mut self) {
        let intent = Intent::leave(self.member_clock.tick());
        self.members.set_own_intent(intent, &mut self.cx);
        let own = self.cx.name.clone();
        self.spreader().gossip_intent(own, intent, false);
    }

    /// Broadcasts a leave intent for a member. If that is this node, it refutes the intent.
    fn announce_removal(&mut self, name: &str, prune: bool) -> Result<Name, CommandError> {
        let name = Name::new(name).map_err(CommandError::InvalidName)?;
        let slot = self.members.table().find((&name).into());
        let known = slot.and_then(|slot| self.members.get(slot));
        if let Some(left) = known.filter(|it| prune && it.intent.is_leave()) {
            // HashiCorp's agent adds one to the time of a leave that it finds in our push/pull, and
            // would ignore a prune with that time.
            let _ = self.member_clock.witness(left.intent.ltime().after(1));
        }
        let intent = Intent::leave(self.member_clock.tick());
        match slot {
            Some(slot) => {
                let by = self.cx.name.clone();
                self.take_intent(slot, intent, Cause::ForceLeft { by });
            }
            None => drop(self.members.keep_intent((&name).into(), intent, &self.cx)),
        }
        if name != self.cx.name {
            self.spreader().gossip_intent(name.clone(), intent, prune);
            if prune {
                self.prune(&name);
            }
        }
        Ok(name)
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
