//! Sends messages of several packets over a kept stream, where that is quick.
//!
//! One write costs less CPU time than the datagrams that it replaces, but a link recovers from a loss or a cut much
//! sooner. So a stream is only a shortcut: no message waits for a connection, and one that is not acknowledged promptly
//! starts over on its link.

use core::time::Duration;

use super::Direct;
use super::outgoing::{Outgoing, Stage};
use crate::context::Cx;
use crate::context::timers::Timer;
use crate::transport::Transport;
use crate::transport::kept::may_keep;
use crate::transport::streams::Role;

/// Smaller messages take at most two datagrams, as does a write with its ack.
const MIN_BYTES: usize = 2 << 10;

/// One in this many messages without a stream dials its peer. Busy peers thus get streams, and useless dials are rare.
const MESSAGES_PER_DIAL: u32 = 64;

impl Direct {
    /// Starts a message on a kept stream. Returns `false` if it has to take its link.
    pub(super) fn try_shortcut(
        &mut self,
        id: u64,
        outgoing: &mut Outgoing,
        transport: &mut Transport,
        cx: &mut Cx,
    ) -> bool {
        if outgoing.payload.len() < MIN_BYTES || !may_keep(cx) {
            return false;
        }
        let Some(stream) = transport.reuse(Role::Direct(id), outgoing.addr, cx) else {
            self.missed_shortcuts = (self.missed_shortcuts + 1) % MESSAGES_PER_DIAL;
            if self.missed_shortcuts == 0 {
                transport.streams.redial(Role::Spare, outgoing.addr, cx);
            }
            return false;
        };
        outgoing.stage = Stage::OnShortcut { stream };
        outgoing.link_due = cx.now + shortcut_timeout(cx);
        cx.timers.set_earlier(Timer::Direct, outgoing.link_due);
        true
    }
}

/// Returns how long a shortcut may take. TCP retransmits after 200 ms at the earliest.
fn shortcut_timeout(cx: &Cx) -> Duration {
    cx.params.probe_timeout / 10
}
