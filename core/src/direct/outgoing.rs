//! A message in flight, and the stages through which it passes.

use alloc::sync::Arc;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::fallback_delay;
use crate::action::{CommandId, StreamId};
use crate::context::Cx;
use crate::context::budget::Site;
use crate::context::timers::Timer;
use crate::limits::LIFETIME_PROBES;
use crate::member::Name;
use crate::membership::Members;
use crate::time::Instant;
use crate::transport::Transport;
use crate::transport::streams::Role;
use crate::wire::message::DirectKind;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Outgoing {
    pub(super) command: CommandId,
    pub(super) to: Name,
    pub(super) addr: SocketAddr,
    pub(super) kind: DirectKind,
    pub(super) payload: Arc<[u8]>,
    pub(super) stage: Stage,
    pub(super) fits_link: bool,
    /// When to try the link too, if the message is meant for a stream that has not connected yet.
    pub(super) link_due: Instant,
    /// The streams that have been dialled for it.
    pub(super) attempts: u32,
    /// When a request times out.
    pub(super) deadline: Instant,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) enum Stage {
    /// It waits for its first stream.
    Unsent,
    /// It is on its link, and gets a stream if there is no receipt when that is `due`. A congested budget postpones that until `latest`.
    OnLink { due: Instant, latest: Instant },
    /// It is on a stream, which `is_reused` if it has carried an earlier message.
    OnStream { stream: StreamId, is_reused: bool },
    /// Its stream has failed, and a new one is dialled when that is `due`.
    Retrying { due: Instant },
    /// It is an acknowledged request. If its receiver has restarted, it fails unless that confirms it in time.
    AwaitingReply { confirmation_due: Instant },
}

/// The stream of a message that no longer needs it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Released {
    pub(super) stream: StreamId,
    pub(super) message: u64,
    pub(super) deadline: Instant,
}

impl Outgoing {
    pub(super) const fn stream(&self) -> Option<StreamId> {
        match self.stage {
            Stage::OnStream { stream, .. } => Some(stream),
            _ => None,
        }
    }

    /// Returns `true` if it is time for the message to get a stream.
    pub(super) fn needs_stream(&self, now: Instant) -> bool {
        match self.stage {
            Stage::Unsent => true,
            Stage::OnLink { due, .. } | Stage::Retrying { due } => due <= now,
            _ => false,
        }
    }

    /// Returns `true` if a restarted receiver has not confirmed this request in time.
    pub(super) fn is_unconfirmed(&self, now: Instant) -> bool {
        matches!(self.stage, Stage::AwaitingReply { confirmation_due } if confirmation_due <= now)
    }

    /// Returns the times at which the message needs the timer.
    pub(super) const fn deadlines(&self) -> [Instant; 3] {
        let of_stage = match self.stage {
            Stage::OnLink { due, .. } | Stage::Retrying { due } => due,
            Stage::AwaitingReply { confirmation_due } => confirmation_due,
            Stage::Unsent | Stage::OnStream { .. } => Instant::FAR_FUTURE,
        };
        [of_stage, self.link_due, self.deadline]
    }

    /// Returns the kind for a copy that is sent now: a request's timeout is what remains of it.
    pub(super) fn kind_at(&self, now: Instant) -> DirectKind {
        match self.kind {
            DirectKind::Request { .. } if self.deadline != Instant::FAR_FUTURE => {
                let timeout = self.deadline.since(now);
                DirectKind::Request { timeout }
            }
            kind => kind,
        }
    }

    /// Makes the message one that has just been sent on its link.
    pub(super) fn begin_on_link(&mut self, cx: &mut Cx) {
        let due = cx.now + fallback_delay(cx);
        let latest = cx.now + cx.params.probe_interval * LIFETIME_PROBES;
        self.stage = Stage::OnLink { due, latest };
        cx.timers.set_earlier(Timer::Direct, due);
    }

    /// Postpones the stream of a message whose receipt is probably missing because a link is full or down.
    ///
    /// A stream takes several times the bytes of a small message, and would make further receipts late.
    pub(super) fn wait_for_full_link(&mut self, members: &Members, cx: &Cx) {
        if let Stage::OnLink { due, latest } = &mut self.stage
            && *due <= cx.now
            && let Some(receiver) = members.named((&self.to).into())
            && cx.is_congested(Site::at(receiver.profile.position))
        {
            *due = (cx.now + fallback_delay(cx)).min(*latest);
        }
    }

    pub(super) fn plan_fallback_to_link(&mut self, cx: &mut Cx) {
        if self.fits_link {
            self.link_due = cx.now + fallback_delay(cx);
            cx.timers.set_earlier(Timer::Direct, self.link_due);
        }
    }

    /// Starts the message on a stream. Only its first attempt takes one that was kept.
    pub(super) fn open_stream(&mut self, id: u64, transport: &mut Transport, cx: &mut Cx) {
        let role = Role::Direct(id);
        let kept = match self.stage {
            Stage::Retrying { .. } => None,
            _ => transport.reuse(role.clone(), self.addr, cx),
        };
        let is_reused = kept.is_some();
        let stream = kept.unwrap_or_else(|| transport.streams.dial(role, self.addr, cx));
        self.attempts += u32::from(!is_reused);
        cx.counters.messages_resent += u64::from(!matches!(self.stage, Stage::Unsent));
        self.stage = Stage::OnStream { stream, is_reused };
    }

    /// Gives the message's stream `grace` to end by itself. The caller ends the stage.
    pub(super) fn release(&self, message: u64, grace: Duration, cx: &mut Cx) -> Option<Released> {
        let stream = self.stream()?;
        let deadline = cx.now + grace;
        cx.timers.set_earlier(Timer::Direct, deadline);
        Some(Released {
            stream,
            message,
            deadline,
        })
    }
}
