//! This node's graceful leave.
//!
//! 1. It gossips its intent, so that no member reports a failure.
//! 2. It completes its replies, because requesters stop waiting when they learn of the departure. A large reply to a
//!    silent member takes many minutes to fail, so this wait has a deadline.
//! 3. It gossips its departure. Gossip is not acknowledged, and all of it may go to members that have just failed. So
//!    it also sends the departure with pings, until a member answers.
//! 4. It stops.

use core::time::Duration;

use serf_derive::Saved;

use super::Node;
use crate::action::{CommandId, Outcome};
use crate::batch::longest_pause;
use crate::context::Phase;
use crate::context::outbox::Output;
use crate::context::timers::Timer;
use crate::error::CommandError;
use crate::event::{Cause, MemberEventKind};
use crate::gossip::{Sent, Subject};
use crate::journal::Input;
use crate::member::Status;
use crate::membership::order::Order;
use crate::membership::suspicion::accuser::Accuser;
use crate::time::Instant;

/// The members that the first round of pings goes to. Their number doubles with each round, up to the maximum.
const FIRST_PINGS: usize = 8;
const MAX_PINGS: usize = 128;

/// The leave in progress.
#[derive(Debug, Clone, Saved)]
pub(super) struct Leave {
    pub(super) id: CommandId,
    /// The earliest time for the departure.
    departs_at: Instant,
    /// The deadline for broadcasting the departure, and for its ack.
    deadline: Instant,
    /// The end of the wait for replies, once that has begun.
    replies_due: Option<Instant>,
    complete: bool,
    packets: u32,
    /// Set at the departure.
    farewell: Option<Farewell>,
    /// The earliest time to stop, once the departure has been gossiped.
    stops_at: Option<Instant>,
}

/// The pings that carry the departure.
#[derive(Debug, Clone, Saved)]
struct Farewell {
    seq: u32,
    /// The members that have not had a ping in this pass.
    order: Order,
    /// The size of the next round.
    pings: usize,
    is_acknowledged: bool,
}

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
        self.leave = Some(Leave {
            id,
            departs_at: self.cx.now + self.head_start().min(timeout / 2),
            deadline: self.cx.now + timeout,
            replies_due: None,
            complete: true,
            packets: 0,
            farewell: None,
            stops_at: None,
        });
        self.announce_leave();
        let subject = Subject::Intent(self.cx.name.clone());
        self.await_sent(id, subject, self.cx.now + timeout / 2);
        Ok(id)
    }

    /// Returns how long a leave intent travels alone. HashiCorp's agent reports a failure unless it has
    /// handled the intent before the departure, and it handles waiting messages newest first. The intent
    /// may wait for a report and for a batch, and then has to pass a gateway.
    fn head_start(&self) -> Duration {
        match self.members.table().legacy() {
            0 => Duration::ZERO,
            _ => 2 * longest_pause(&self.members, &self.cx) + self.cx.params.probe_timeout,
        }
    }

    /// Continues the leave after its intent or its departure has been gossiped.
    pub(super) fn on_leave_sent(&mut self, sent: &Sent) {
        let Some(leave) = &mut self.leave else {
            return;
        };
        leave.complete &= sent.complete || !self.members.has_live_peer(&self.cx);
        leave.packets = sent.packets;
        match sent.subject {
            Subject::Intent(_) if self.cx.now < leave.departs_at => {
                self.cx.timers.set(Timer::Depart, leave.departs_at);
            }
            Subject::Intent(_) => self.advance_departure(),
            Subject::Update(_) => {
                leave.stops_at = Some(self.cx.now + self.cx.params.leave_propagate_delay);
                self.plan_stop();
            }
        }
    }

    /// Ends the wait for gossip if the last peer has left too. Nothing more would be sent until the deadline.
    pub(super) fn on_member_left(&mut self) {
        if let Some(leave) = &self.leave
            && !self.members.has_live_peer(&self.cx)
        {
            self.gossip.time_out(leave.id, &mut self.cx);
        }
    }

    /// Handles [`Timer::Depart`]: waits for the replies, departs, or pings more members.
    pub(super) fn advance_departure(&mut self) {
        self.direct.is_departing = true;
        let Some(leave) = &mut self.leave else {
            return;
        };
        if leave.farewell.is_some() {
            return self.send_farewells();
        }
        let cx = &mut self.cx;
        // A stream has the timeout once to connect, and once more for its transfer.
        let patience = 2 * cx.params.stream_timeout;
        let replies_due = *leave.replies_due.get_or_insert(cx.now + patience);
        let is_replying = self.direct.is_replying();
        if is_replying && cx.now < replies_due {
            let again = cx.now + cx.params.probe_timeout / 10;
            cx.timers.set(Timer::Depart, again);
        } else {
            leave.complete &= !is_replying;
            self.depart();
        }
    }

    fn depart(&mut self) {
        let Some(leave) = &mut self.leave else {
            return;
        };
        let cx = &mut self.cx;
        // The wait for replies does not count against the broadcast.
        leave.deadline = leave.deadline.max(cx.now + cx.params.broadcast_timeout / 2);
        leave.farewell = Some(Farewell {
            seq: cx.take_seq(),
            order: Order::new(cx.id(), self.members.table().slots()),
            pings: FIRST_PINGS,
            is_acknowledged: false,
        });
        let (id, deadline, me) = (leave.id, leave.deadline, cx.me);
        self.members.depart(cx);
        self.report(me, MemberEventKind::Leave, Cause::Departed);
        self.gossip.broadcast(me, Accuser::member(me), &mut self.cx);
        self.send_farewells();
        self.await_sent(id, Subject::Update(me), deadline);
    }

    /// Sends a round of pings with the departure. A leaving member does not count, because it will stop too.
    fn send_farewells(&mut self) {
        let has_staying_peer = self.has_staying_peer();
        let Some(farewell) = self.leave.as_mut().and_then(|it| it.farewell.as_mut()) else {
            return;
        };
        let Self { cx, members, .. } = self;
        // A member that is listed as failed may be reachable again.
        let tries_failed = farewell.pings > FIRST_PINGS || !has_staying_peer;
        let is_target =
            |status| status == Status::Alive || tries_failed && status == Status::Failed;
        let targets = farewell.order.by_ref().filter_map(|slot| members.get(slot));
        let mut sent = 0;
        for record in targets
            .filter(|it| is_target(it.status()))
            .take(farewell.pings)
        {
            sent += 1;
            cx.push(Output::Farewell {
                seq: farewell.seq,
                to: record.profile.clone(),
            });
        }
        if sent < farewell.pings {
            farewell.order = Order::new(cx.id(), members.table().slots());
        }
        farewell.pings = MAX_PINGS.min(2 * farewell.pings);
        let again = cx.now + cx.params.probe_timeout / 2;
        cx.timers.set(Timer::Depart, again);
        self.plan_stop();
    }

    /// Handles an ack. Returns `true` if it answers a ping with the departure.
    pub(super) fn on_farewell_ack(&mut self, seq: u32) -> bool {
        let farewell = self.leave.as_mut().and_then(|it| it.farewell.as_mut());
        let Some(farewell) = farewell.filter(|it| it.seq == seq) else {
            return false;
        };
        farewell.is_acknowledged = true;
        self.cx.timers.stop(Timer::Depart);
        self.plan_stop();
        true
    }

    /// Returns `true` if a live member is not leaving. This node must have departed.
    fn has_staying_peer(&self) -> bool {
        let table = self.members.table();
        table.live() > table.leaving()
    }

    fn awaits_farewell_ack(&self) -> bool {
        let farewell = self.leave.as_ref().and_then(|it| it.farewell.as_ref());
        farewell.is_none_or(|it| !it.is_acknowledged) && self.has_staying_peer()
    }

    fn plan_stop(&mut self) {
        if let Some(leave) = &self.leave
            && let Some(earliest) = leave.stops_at
        {
            let at = match self.awaits_farewell_ack() {
                true => earliest.max(leave.deadline),
                false => earliest,
            };
            self.cx.timers.set(Timer::Stop, at.max(self.cx.now));
        }
    }

    /// Completes the command of the leave, if there is one, when the node stops.
    pub(super) fn end_leave(&mut self) {
        let is_heard = !self.awaits_farewell_ack();
        if let Some(leave) = self.leave.take() {
            let complete = leave.complete && is_heard;
            let packets = leave.packets;
            self.cx
                .done(leave.id, Outcome::Spread { complete, packets });
        }
    }
}
