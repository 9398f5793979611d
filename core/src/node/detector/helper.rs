//! Probes that are made for others: somebody could not reach a member, and asks this node to try.

use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::Detector;
use crate::member::Name;
use crate::message::IndirectPing;
use crate::node::cx::Cx;
use crate::node::timers::Timer;
use crate::node::transport::outbox::Output;
use crate::node::transport::wires::Dest;
use crate::time::Instant;

/// A probe made for somebody else.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct HelperProbe {
    requester: Dest,
    /// The requester's number.
    seq: u32,
    deadline: Instant,
}

impl Detector {
    /// Pings a member, which is to be found at `target`, for somebody else.
    pub(in crate::node) fn on_indirect_ping(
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
        if ping.nack {
            self.nacks.push_back((cx.now + nack_after(cx), seq));
        }
        self.watch_helping(cx);
        cx.push(Output::Ping {
            seq,
            target: name,
            to: target,
            suspected: None,
        });
    }

    /// Passes an ack on to whoever asked for the probe. False if it is for nobody.
    pub(super) fn pass_on_ack(&mut self, seq: u32, cx: &mut Cx) -> bool {
        let Some(helper) = self.helping.remove(&seq) else {
            return false;
        };
        self.skip_nacks();
        self.watch_helping(cx);
        cx.push(Output::Ack {
            seq: helper.seq,
            to: helper.requester,
            told: None,
            forwarded: true,
        });
        true
    }

    /// Tells requesters of the probes made for them that nobody has answered so far. If somebody
    /// still does, they are told that, too.
    pub(in crate::node) fn send_nacks(&mut self, cx: &mut Cx) {
        while let Some(&(at, seq)) = self.nacks.front()
            && at <= cx.now
        {
            self.nacks.pop_front();
            if let Some(helper) = self.helping.get(&seq) {
                let (seq, to) = (helper.seq, helper.requester);
                cx.push(Output::Nack { seq, to });
            }
        }
        self.skip_nacks();
        self.watch_helping(cx);
    }

    /// Forgets nacks that are not needed any more, so that nobody wakes up for them.
    fn skip_nacks(&mut self) {
        while let Some((_, seq)) = self.nacks.front()
            && !self.helping.contains_key(seq)
        {
            self.nacks.pop_front();
        }
    }

    /// Gives up the probes made for others that nobody answered.
    ///
    /// Numbers are given out in order, and all wait equally long, so the first one in the map is the
    /// first to expire. When the numbers wrap, after four billion probes, some are given up late;
    /// nothing else.
    pub(in crate::node) fn expire_helping(&mut self, cx: &mut Cx) {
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

/// How long a helper waits for an ack before it nacks. The requester waits for what is left of
/// its interval after its timeout, and the nack has to be there by then: a nack that is late
/// counts as missing, and the requester would blame itself for each member that crashes.
fn nack_after(cx: &Cx) -> Duration {
    let (interval, timeout) = (cx.params.probe_interval, cx.params.probe_timeout);
    interval.saturating_sub(timeout).min(timeout) * 4 / 5
}
