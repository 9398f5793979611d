//! This node's graceful leave.
//!
//! 1. It gossips its intent, so that no member reports a failure.
//! 2. It completes its replies, because requesters stop waiting when they learn of the departure. A large reply to a
//!    silent member takes many minutes to fail, so this wait has a deadline.
//! 3. It gossips its departure. Gossip is not acknowledged, and all of it may go to members that have just failed. So
//!    it also sends the departure with pings, until a member answers.
//! 4. It stops.

use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::action::{CommandId, Outcome};
use crate::batch::longest_pause;
use crate::context::outbox::Output;
use crate::context::timers::Timer;
use crate::context::{Cx, Phase};
use crate::direct::Direct;
use crate::error::CommandError;
use crate::gossip::{Sent, Subject};
use crate::member::Status;
use crate::membership::Members;
use crate::membership::fanout::Fanout;
use crate::membership::order::Order;
use crate::time::Instant;

/// The leave in progress.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Leave {
    pub(crate) id: CommandId,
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
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Farewell {
    seq: u32,
    /// The members that have not had a ping in this pass.
    order: Order,
    /// The size of the next round.
    fanout: Fanout,
    is_acknowledged: bool,
}

impl Farewell {
    fn new(members: &Members, cx: &mut Cx) -> Self {
        Self {
            seq: cx.take_seq(),
            order: Order::new(cx.id(), members.table().slots()),
            fanout: Fanout::new(),
            is_acknowledged: false,
        }
    }
}

impl Leave {
    /// Begins the leave of a running node. The caller gossips the intent.
    pub(crate) fn begin(members: &Members, cx: &mut Cx) -> Result<Self, CommandError> {
        match cx.phase {
            Phase::Running => cx.phase = Phase::Leaving,
            Phase::Leaving => return Err(CommandError::AlreadyLeaving),
            Phase::Stopped => return Err(CommandError::NotRunning),
        }
        let timeout = cx.params.broadcast_timeout;
        Ok(Self {
            id: cx.take_command(),
            departs_at: cx.now + head_start(members, cx).min(timeout / 2),
            deadline: cx.now + timeout,
            replies_due: None,
            complete: true,
            packets: 0,
            farewell: None,
            stops_at: None,
        })
    }

    /// Continues the leave after its intent or its departure has been gossiped. Returns `true` if it must
    /// [advance](Self::advance) at once.
    pub(crate) fn on_sent(&mut self, sent: &Sent, members: &Members, cx: &mut Cx) -> bool {
        self.complete &= sent.complete || !members.has_live_peer(cx);
        self.packets = sent.packets;
        match sent.subject {
            Subject::Intent(_) if cx.now < self.departs_at => {
                cx.timers.set(Timer::Depart, self.departs_at);
            }
            Subject::Intent(_) => return true,
            Subject::Update(_) => {
                self.stops_at = Some(cx.now + cx.params.leave_propagate_delay);
                self.plan_stop(members, cx);
            }
        }
        false
    }

    /// Handles [`Timer::Depart`]: waits for the replies, or pings more members. Returns `true` if it is time to
    /// [depart](Self::depart).
    pub(crate) fn advance(&mut self, direct: &Direct, members: &Members, cx: &mut Cx) -> bool {
        if self.farewell.is_some() {
            self.send_farewells(members, cx);
            return false;
        }
        // A stream has the timeout once to connect, and once more for its transfer.
        let patience = 2 * cx.params.stream_timeout;
        let replies_due = *self.replies_due.get_or_insert(cx.now + patience);
        let is_replying = direct.is_replying();
        if is_replying && cx.now < replies_due {
            let again = cx.now + cx.params.probe_timeout / 10;
            cx.timers.set(Timer::Depart, again);
            return false;
        }
        self.complete &= !is_replying;
        true
    }

    /// Marks this node as left, and returns the deadline for gossiping that.
    pub(crate) fn depart(&mut self, members: &mut Members, cx: &mut Cx) -> Instant {
        // The wait for replies does not count against the broadcast.
        self.deadline = self.deadline.max(cx.now + cx.params.broadcast_timeout / 2);
        self.farewell = Some(Farewell::new(members, cx));
        members.depart(cx);
        self.deadline
    }

    /// Sends a departure that has a new incarnation. Earlier acks no longer count, and the deadline stays.
    pub(crate) fn repeat_farewell(&mut self, members: &Members, cx: &mut Cx) {
        self.farewell = Some(Farewell::new(members, cx));
        self.send_farewells(members, cx);
    }

    /// Sends a round of pings with the departure. A leaving member does not count, because it will stop too.
    pub(crate) fn send_farewells(&mut self, members: &Members, cx: &mut Cx) {
        let Some(farewell) = &mut self.farewell else {
            return;
        };
        // A member that is listed as failed may be reachable again.
        let tries_failed = farewell.fanout.has_widened() || !has_staying_peer(members);
        let is_target =
            |status| status == Status::Alive || tries_failed && status == Status::Failed;
        let targets = farewell.order.by_ref().filter_map(|slot| members.get(slot));
        let mut sent = 0;
        for record in targets
            .filter(|it| is_target(it.status()))
            .take(farewell.fanout.peers())
        {
            sent += 1;
            cx.push(Output::Farewell {
                seq: farewell.seq,
                to: record.profile.clone(),
            });
        }
        if sent < farewell.fanout.peers() {
            farewell.order = Order::new(cx.id(), members.table().slots());
        }
        farewell.fanout.widen();
        let again = cx.now + cx.params.probe_timeout / 2;
        cx.timers.set(Timer::Depart, again);
        self.plan_stop(members, cx);
    }

    /// Handles an ack. Returns `true` if it answers a ping with the departure.
    pub(crate) fn on_ack(&mut self, seq: u32, members: &Members, cx: &mut Cx) -> bool {
        let Some(farewell) = self.farewell.as_mut().filter(|it| it.seq == seq) else {
            return false;
        };
        farewell.is_acknowledged = true;
        cx.timers.stop(Timer::Depart);
        self.plan_stop(members, cx);
        true
    }

    /// Completes the command when the node stops.
    pub(crate) fn end(self, members: &Members, cx: &mut Cx) {
        let complete = self.complete && !self.awaits_ack(members);
        let packets = self.packets;
        cx.done(self.id, Outcome::Spread { complete, packets });
    }

    fn awaits_ack(&self, members: &Members) -> bool {
        let farewell = self.farewell.as_ref();
        farewell.is_none_or(|it| !it.is_acknowledged) && has_staying_peer(members)
    }

    fn plan_stop(&self, members: &Members, cx: &mut Cx) {
        if let Some(earliest) = self.stops_at {
            let at = match self.awaits_ack(members) {
                true => earliest.max(self.deadline),
                false => earliest,
            };
            cx.timers.set(Timer::Stop, at.max(cx.now));
        }
    }
}

/// Returns how long a leave intent travels alone. HashiCorp's agent reports a failure unless it has
/// handled the intent before the departure, and it handles waiting messages newest first. The intent
/// may wait for a report and for a batch, and then has to pass a gateway.
fn head_start(members: &Members, cx: &Cx) -> Duration {
    match members.table().legacy() {
        0 => Duration::ZERO,
        _ => 2 * longest_pause(members, cx) + cx.params.probe_timeout,
    }
}

/// Returns `true` if a live member is not leaving. This node must have departed.
fn has_staying_peer(members: &Members) -> bool {
    let table = members.table();
    table.live() > table.leaving()
}
