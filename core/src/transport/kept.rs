//! Streams that stay open after a direct message, so that the next large one needs no new connection.
//!
//! The acceptor offers that in its ack. Either end may close a kept stream at any time, which is no failure. If a
//! message crosses that close, it is sent again on a new stream.

use alloc::collections::BTreeMap;
use core::net::SocketAddr;

use serde::{Deserialize, Serialize};

use super::Transport;
use super::exchange::Closed;
use super::streams::Role;
use crate::action::{StreamId, StreamInput};
use crate::context::Cx;
use crate::context::outbox::Output;
use crate::context::timers::Timer;
use crate::time::Instant;

/// The payload of an ack whose sender keeps the stream. Versions before 0.1.5 ignore it, and close the stream.
pub(crate) const KEPT: &[u8] = &[1];

/// The idle streams between two messages.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Kept {
    streams: BTreeMap<StreamId, Idle>,
}

#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct Idle {
    peer: SocketAddr,
    is_dialled: bool,
    deadline: Instant,
}

/// Returns how many streams may be idle. Each takes a file descriptor.
fn capacity(cx: &Cx) -> usize {
    cx.params.max_inbound_streams / 4
}

/// Returns true if this node keeps streams.
pub(crate) fn may_keep(cx: &Cx) -> bool {
    capacity(cx) > 0
}

impl Kept {
    /// Closes the streams that have been idle for too long.
    pub(crate) fn expire(&mut self, cx: &mut Cx) {
        self.streams.retain(|&id, idle| {
            if idle.deadline <= cx.now {
                close(id, cx);
                return false;
            }
            cx.timers.set_earlier(Timer::Tunnel, idle.deadline);
            true
        });
    }

    pub(crate) fn close_all(&mut self, cx: &mut Cx) {
        for id in core::mem::take(&mut self.streams).into_keys() {
            close(id, cx);
        }
    }
}

impl Transport {
    /// Ends a successful exchange, and keeps its stream.
    #[must_use]
    pub(crate) fn keep_stream(&mut self, id: StreamId, cx: &mut Cx) -> Option<Closed> {
        let stream = self.streams.remove(id, cx)?;
        let is_dialled = stream.role != Role::Inbound;
        // The dialler closes an idle stream first, so that it seldom sends on one that the acceptor is closing.
        let divisor = if is_dialled { 2 } else { 1 };
        let idle = Idle {
            peer: stream.peer,
            is_dialled,
            deadline: cx.now + cx.params.stream_timeout / divisor,
        };
        let kept = &mut self.kept.streams;
        kept.insert(id, idle);
        cx.timers.set_earlier(Timer::Tunnel, idle.deadline);
        if kept.len() > capacity(cx)
            && let Some((&first, _)) = kept.iter().min_by_key(|(_, idle)| idle.deadline)
        {
            kept.remove(&first);
            close(first, cx);
        }
        Some(Closed {
            role: stream.role,
            peer: stream.peer,
            result: Ok(()),
        })
    }

    /// Starts an exchange on a stream to `to`, if one has been kept.
    pub(crate) fn reuse(&mut self, role: Role, to: SocketAddr, cx: &mut Cx) -> Option<StreamId> {
        let mut kept = self.kept.streams.iter();
        let (&id, _) = kept.find(|(_, idle)| idle.is_dialled && idle.peer == to)?;
        self.kept.streams.remove(&id);
        self.streams.insert(id, role.clone(), to, cx);
        self.request(id, role, cx).is_none().then_some(id)
    }

    /// Makes a kept stream an inbound one again if its next message begins. Any other input closes it.
    pub(crate) fn resume_if_kept(&mut self, id: StreamId, input: StreamInput<'_>, cx: &mut Cx) {
        if matches!(input, StreamInput::Opened | StreamInput::Data([])) {
            return;
        }
        let Some(idle) = self.kept.streams.remove(&id) else {
            return;
        };
        if matches!(input, StreamInput::Data(_)) && !idle.is_dialled && !self.streams.is_full(cx) {
            self.streams.insert(id, Role::Inbound, idle.peer, cx);
        } else {
            close(id, cx);
        }
    }
}

/// The last ack may still be unsent, so the stream is flushed.
fn close(id: StreamId, cx: &mut Cx) {
    cx.push(Output::CloseStream { id, abort: false });
}
