//! Joining a cluster, finding it again after a restart, leaving it and stopping (wire-protocol reference, sections
//! 8.9, 8.10 and 10.1).

use alloc::borrow::Cow;
use core::net::SocketAddr;

use super::Node;
use crate::action::CommandId;
use crate::context::Phase;
use crate::error::CommandError;
use crate::event::{Cause, MemberEventKind};
use crate::gossip::{Sent, Subject};
use crate::intent::Intent;
use crate::journal::Input;
use crate::leave::Leave;
use crate::membership::suspicion::accuser::Accuser;
use crate::push_pull::redial::Seeds;
use crate::snapshot::{EventCursors, State as Snapshot};
use crate::time::Instant;

impl Node {
    /// Joins a cluster by a push/pull with each of `seeds`. Completes with
    /// [`Outcome::Join`](crate::Outcome::Join), and has succeeded if at least one seed was contacted.
    ///
    /// A node that has never been in a cluster skips the user events that were sent before it joined.
    ///
    /// The node remembers the last 16 addresses of successful joins, and redials a failed member at
    /// one of them even after it has been reaped. See also [`set_seeds`](Self::set_seeds).
    ///
    /// # Errors
    /// Fails if the node is leaving, `seeds` is empty or has more than 1,024 addresses, or 256
    /// joins are already in progress.
    ///
    /// # Examples
    ///
    /// ```
    /// # use serf_core::*;
    /// # fn example(node: &mut Node, now: Instant) -> Result<(), Box<dyn std::error::Error>> {
    /// let command = node.join(&["10.0.0.2:7946".parse()?], now)?;
    /// // `poll_action` later returns `Action::Done` with this id.
    /// # Ok(()) }
    /// ```
    pub fn join(&mut self, seeds: &[SocketAddr], now: Instant) -> Result<CommandId, CommandError> {
        self.join_seeds(seeds, false, false, now)
    }

    /// Joins like [`join`](Self::join), and also delivers the cluster's recent user events.
    ///
    /// # Errors
    /// Fails for the same reasons as `join`.
    pub fn join_replaying(
        &mut self,
        seeds: &[SocketAddr],
        now: Instant,
    ) -> Result<CommandId, CommandError> {
        self.join_seeds(seeds, true, false, now)
    }

    /// Joins like [`join`](Self::join), but completes within a gossip interval of the first answer
    /// from another node. With `replay`, it delivers the cluster's recent user events.
    ///
    /// The addresses are not remembered: pass them to [`set_seeds`](Self::set_seeds), too.
    ///
    /// # Errors
    /// Fails for the same reasons as `join`.
    pub fn join_any(
        &mut self,
        seeds: &[SocketAddr],
        replay: bool,
        now: Instant,
    ) -> Result<CommandId, CommandError> {
        self.join_seeds(seeds, replay, true, now)
    }

    fn join_seeds(
        &mut self,
        addrs: &[SocketAddr],
        replay: bool,
        any: bool,
        now: Instant,
    ) -> Result<CommandId, CommandError> {
        let seeds = Cow::Borrowed(addrs);
        self.begin_input(now, || match any {
            true => Input::JoinAny { seeds, replay },
            false => Input::Join { seeds, replay },
        });
        let id = self.dialler().join(addrs, replay, any)?;
        self.advance_joins(false);
        Ok(id)
    }

    /// Replaces the configured seeds. While no live member is known at a seed, the node redials it
    /// and merges with whichever node answers, even if a member at that address has left.
    ///
    /// In a cluster of up to eight nodes, a seed is dialled six times per
    /// [`reconnect_interval`](crate::Config::reconnect_interval). Larger clusters share that work.
    pub fn set_seeds(&mut self, seeds: Seeds) {
        self.tape.input(None, || Input::SetSeeds(seeds.clone()));
        self.push_pull.redial.seeds = seeds;
    }

    /// Answers [`Event::ResolveSeeds`](crate::Event::ResolveSeeds) with the current addresses of a
    /// seed name. The node dials up to 64 of them at which it knows no live member.
    pub fn dial_seeds(&mut self, addrs: &[SocketAddr], now: Instant) {
        self.begin_input(now, || Input::DialSeeds(Cow::Borrowed(addrs)));
        if self.cx.is_running() {
            let streams = &mut self.transport.streams;
            self.push_pull
                .redial
                .dial_seeds(addrs, &self.members, streams, &mut self.cx);
        }
    }

    /// Restores a snapshot of an earlier run. Call this once, before any input, and then call
    /// [`rejoin`](Self::rejoin).
    ///
    /// The Lamport clocks resume from the snapshot, so that only later events and queries are
    /// delivered. Members in the snapshot count as failed, and are redialled, until they are known to
    /// be alive.
    pub fn restore(&mut self, snapshot: &Snapshot) {
        self.tape
            .input(None, || Input::Restore(Cow::Borrowed(snapshot)));
        self.clocks().restore(snapshot);
        self.members.restore(snapshot, &self.cx);
        if self.members.table().len() > 1 || snapshot.event_clock() > 0 {
            self.events.resume(self.cx.now);
        }
    }

    /// Resumes each sender's events exactly where the previous run stopped, also if it left the
    /// cluster.
    ///
    /// Call it directly after [`restore`](Self::restore). Cursors that are older than the snapshot's
    /// event clock are ignored.
    pub fn restore_event_cursors(&mut self, cursors: &EventCursors) {
        self.tape
            .input(None, || Input::RestoreEventCursors(Cow::Borrowed(cursors)));
        self.events.restore(cursors, self.cx.now);
    }

    /// Dials up to 1,024 failed members until a push/pull succeeds, and delivers missed events. Those
    /// that the snapshot lists as alive come first. Completes with
    /// [`Outcome::Join`](crate::Outcome::Join).
    ///
    /// A node of another name or cluster at a member's address counts as a failure, and is not merged.
    ///
    /// # Errors
    /// Fails if there are no failed members, or for the same reasons as [`join`](Self::join).
    pub fn rejoin(&mut self, now: Instant) -> Result<CommandId, CommandError> {
        self.begin_input(now, || Input::Rejoin);
        let id = self.dialler().rejoin()?;
        self.advance_joins(false);
        Ok(id)
    }

    /// Dials further seeds, and completes the joins that have ended.
    pub(super) fn advance_joins(&mut self, on_timer: bool) {
        let Self { cx, members, .. } = self;
        let streams = &mut self.transport.streams;
        for join in self.push_pull.joins.advance(on_timer, members, streams, cx) {
            if self
                .push_pull
                .on_join_ended(&join, &self.members, &mut self.cx)
            {
                self.announce_join();
            }
            join.complete(&mut self.cx);
        }
    }

    /// Broadcasts this node's join intent.
    pub(super) fn announce_join(&mut self) {
        let intent = self.members.renew_own_intent(Intent::join, &mut self.cx);
        self.spreader().spread_join(intent);
    }

    /// Leaves the cluster gracefully: delivers the replies in flight, broadcasts the leave, waits for it to propagate,
    /// and stops. Completes with [`Outcome::Spread`](crate::Outcome::Spread), which is `complete` only if a member has
    /// acknowledged the departure, or all peers are leaving or gone. The node stops even if the broadcast times out.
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
        let leave = Leave::begin(&self.members, &mut self.cx)?;
        let id = leave.id;
        self.leave = Some(leave);
        self.abandon_probe();
        self.announce_leave();
        let subject = Subject::Intent(self.cx.name.clone());
        let deadline = self.cx.now + self.cx.params.broadcast_timeout / 2;
        self.await_sent(id, subject, deadline);
        Ok(id)
    }

    /// Broadcasts this node's leave intent.
    fn announce_leave(&mut self) {
        let intent = self.members.renew_own_intent(Intent::leave, &mut self.cx);
        let own = self.cx.name.clone();
        self.spreader().gossip_intent(own, intent, false);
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
        sent.finish(&mut self.cx);
    }

    /// Stops the node after a leave or a lost name conflict, and completes all commands.
    pub(super) fn stop(&mut self) {
        self.cx.phase = Phase::Stopped;
        self.transport.close_all(&mut self.cx);
        self.broadcast.acks.release(&mut self.cx);
        self.push_pull.joins.end_all(&mut self.cx);
        self.gossip.give_up_awaited(&mut self.cx);
        self.broadcast
            .finish_commands(Instant::FAR_FUTURE, &mut self.cx);
        self.query_handler().end_queries_due(Instant::FAR_FUTURE);
        self.direct.fail_all(&mut self.cx);
        if let Some(leave) = self.leave.take() {
            leave.end(&self.members, &mut self.cx);
        }
    }
}
