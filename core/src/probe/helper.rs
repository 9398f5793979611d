//! Indirect probes and dials on behalf of peers.

use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::Detector;
use crate::context::Cx;
use crate::context::dest::{Dest, given_or};
use crate::context::outbox::Output;
use crate::context::timers::Timer;
use crate::member::Name;
use crate::membership::Members;
use crate::time::Instant;
use crate::transport::Transport;
use crate::transport::streams::Role;
use crate::wire::Wire;
use crate::wire::message::IndirectPing;

/// An indirect probe in flight for a peer.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct HelperProbe {
    requester: Dest,
    /// The requester's sequence number.
    seq: u32,
    deadline: Instant,
}

impl Detector {
    /// Pings the member at `target` on behalf of a peer.
    pub(crate) fn on_indirect_ping(
        &mut self,
        ping: &IndirectPing<'_>,
        requester: Dest,
        target: Dest,
        cx: &mut Cx,
    ) {
        let open = self.helping.len().max(self.nacks.len());
        if open >= cx.params.max_helper_probes {
            cx.counters.refused_helper_probes += 1;
            return;
        }
        let Ok(name) = Name::try_from(ping.target) else {
            cx.counters.dropped_malformed += 1;
            return;
        };
        let seq = cx.take_seq();
        let helper = HelperProbe {
            requester,
            seq: ping.seq,
            deadline: cx.now + cx.params.probe_timeout,
        };
        self.helping.insert(seq, helper);
        // A nack shows the requester that its own network works, and that only the target is silent
        // (Lifeguard, section IV.A).
        if ping.nack {
            self.nacks.push_back((cx.now + nack_after(cx), seq));
        }
        self.watch_helping(cx);
        cx.ping(seq, &name, target);
    }

    /// Forwards an ack to the requester. Returns `false` if no indirect probe matches.
    pub(super) fn forward_ack(&mut self, seq: u32, cx: &mut Cx) -> bool {
        let Some(helper) = self.helping.remove(&seq) else {
            return false;
        };
        self.skip_nacks();
        self.watch_helping(cx);
        cx.push(Output::Ack {
            seq: helper.seq,
            to: helper.requester,
            notify: None,
            forwarded: true,
        });
        true
    }

    /// Sends the nacks that are due. A later ack is still forwarded.
    pub(crate) fn send_nacks(&mut self, cx: &mut Cx) {
        while let Some(&(at, seq)) = self.nacks.front()
            && at <= cx.now
        {
            self.nacks.pop_front();
            if let Some(helper) = self.helping.get(&seq) {
                let seq = helper.seq;
                let to = helper.requester;
                cx.push(Output::Nack { seq, to });
            }
        }
        self.skip_nacks();
        self.watch_helping(cx);
    }

    /// Drops obsolete nacks, so that they cause no wake-up.
    fn skip_nacks(&mut self) {
        while let Some((_, seq)) = self.nacks.front()
            && !self.helping.contains_key(seq)
        {
            self.nacks.pop_front();
        }
    }

    /// Expires unanswered indirect probes.
    ///
    /// Sequence numbers increase and timeouts are equal, so the first entry expires first. When the
    /// numbers wrap, some probes merely expire late.
    pub(crate) fn expire_helping(&mut self, cx: &mut Cx) {
        while let Some(entry) = self.helping.first_entry()
            && entry.get().deadline <= cx.now
        {
            entry.remove();
        }
        self.watch_helping(cx);
    }

    fn watch_helping(&self, cx: &mut Cx) {
        let first = self.helping.first_key_value();
        let first = first.map(|(_, probe)| probe.deadline);
        cx.timers.set_first(Timer::HelperProbe, first);
        let nack = self.nacks.front().map(|(at, _)| *at);
        cx.timers.set_first(Timer::Nack, nack);
    }
}

/// Returns how long a helper waits before it nacks. The nack must arrive before the requester's
/// probe ends, or the requester would lower its own health for every crashed member.
fn nack_after(cx: &Cx) -> Duration {
    let interval = cx.params.probe_interval;
    let timeout = cx.params.probe_timeout;
    interval.saturating_sub(timeout).min(timeout) * 4 / 5
}

impl Transport {
    /// Checks whether a member also refuses this node's connections, on behalf of a peer.
    #[cold]
    pub(crate) fn on_indirect_dial(
        &mut self,
        from: SocketAddr,
        wire: Wire,
        dial: &IndirectPing<'_>,
        members: &Members,
        cx: &mut Cx,
    ) {
        // Only known addresses of members are dialled, so the request cannot be abused for scans.
        let slot = members.table().find(dial.target);
        let target = slot.and_then(|slot| members.get(slot));
        let Some(target) = target.filter(|it| it.profile.addr == dial.target_addr) else {
            cx.counters.dropped_unknown_member += 1;
            return;
        };
        // Each takes a file descriptor.
        if self.streams.indirect_dials() >= cx.params.max_inbound_streams.div_ceil(4) {
            cx.counters.refused_helper_probes += 1;
            return;
        }
        let requester = given_or(dial.source, from);
        let requester = cx.answer_to(members, dial.source_name, requester, wire);
        let seq = dial.seq;
        let role = Role::IndirectDial { seq, requester };
        self.streams.dial(role, target.profile.addr, cx);
    }
}
