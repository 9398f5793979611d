//! The second stage of a probe: helpers ping the member too, and a stream is tried.

use alloc::boxed::Box;
use core::net::SocketAddr;

use super::repeats::time_for_helpers;
use super::{Detector, witnesses};
use crate::action::StreamId;
use crate::context::Cx;
use crate::context::budget::Site;
use crate::context::outbox::Output;
use crate::context::timers::Timer;
use crate::member::Profile;
use crate::membership::Members;
use crate::time::Instant;
use crate::transport::streams::Streams;

/// The first gossip protocol version that supports nacks.
const NACK_SINCE: u8 = 4;

/// The first gossip protocol version that supports pings over streams.
const STREAM_PING_SINCE: u8 = 3;

impl Detector {
    /// Extends a probe that has timed out by the lag of its member. Returns `true` while it is waiting for that.
    ///
    /// It waits in short steps, because one prompt ack can end the lag.
    pub(crate) fn waits_for_lag(&mut self, members: &Members, cx: &mut Cx) -> bool {
        let Some(probe) = self.probe.as_mut().filter(|it| !it.has_timed_out) else {
            return false;
        };
        let lag = members.lag(probe.slot, cx);
        // The ping and the helpers' pings cross the slow path one after the other.
        probe.end = probe.sent + probe.interval + lag * 2;
        let due = probe.sent + probe.timeout + lag;
        if due <= cx.now {
            return false;
        }
        probe.is_lagging = true;
        members.test_members(cx);
        let next_step = due.min(cx.now + cx.params.probe_timeout);
        cx.timers.set(Timer::ProbeTimeout, next_step);
        cx.timers.set(Timer::Probe, probe.end);
        true
    }

    /// Starts indirect probes.
    pub(crate) fn ask_helpers(&mut self, members: &Members, cx: &mut Cx) {
        let Some(probe) = self.probe.as_mut() else {
            return;
        };
        probe.has_timed_out = true;
        // The indirect stage gets its full time even after a late wake-up. The next probe is
        // delayed, because only one may be in flight.
        let stage = time_for_helpers(cx);
        probe.end = probe
            .end
            .max(cx.now + stage + members.lag(probe.slot, cx) / 2);
        cx.timers.set(Timer::ProbeEnd, probe.end);
        cx.timers.set(Timer::Probe, probe.end);

        let seq = probe.seq;
        let slot = probe.slot;
        let Some(profile) = members.get(slot).map(|record| &record.profile) else {
            return;
        };
        match probe.repeats {
            0 => probe.remember_first_ping(profile, cx),
            _ => probe.repeat_ping(profile, cx),
        }
        for helper in witnesses::choose(self.rng.next_u64(), slot, members, cx) {
            let understands_nack = helper.versions.protocol_max >= NACK_SINCE;
            let nack = cx.params.lifeguard.probe && understands_nack;
            probe.nacks_expected += i32::from(nack);
            probe.has_tried_own_site |= nack && Site::at(helper.position) == cx.site;
            cx.push(Output::IndirectPing {
                seq,
                target: Box::new((profile.name.clone(), profile.addr)),
                helper: cx.dest(&helper),
                nack,
                dial: false,
            });
        }
    }

    /// Pings the probed member over a stream, unless one is open or has had a result.
    pub(crate) fn dial(&mut self, members: &Members, streams: &mut Streams, cx: &mut Cx) {
        if let Some(probe) = &mut self.probe
            && probe.stream.is_none()
            && !probe.stream_acked
            && !probe.stream_refused
            && let Some(member) = members.get(probe.slot).map(|record| &record.profile)
            && cx.params.stream_ping
            && member.versions.protocol_max >= STREAM_PING_SINCE
            && !witnesses::is_behind_congested_link(member, cx)
        {
            probe.stream = Some(streams.ping(probe.seq, member, cx));
        }
    }

    /// Returns the stream of the probe in flight.
    pub(crate) fn stream(&self) -> Option<StreamId> {
        self.probe.as_ref()?.stream
    }

    /// Asks helpers to dial a member that has refused a connection, to rule out a firewall between
    /// the two nodes.
    pub(crate) fn request_indirect_dials(&mut self, seq: u32, members: &Members, cx: &mut Cx) {
        let Some(probe) = self.probe.as_mut().filter(|probe| probe.seq == seq) else {
            return;
        };
        probe.stream_refused = true;
        // Further repeats of the ping would be in vain.
        if cx.timers.at(Timer::ProbeTimeout) != Instant::FAR_FUTURE {
            cx.timers.set(Timer::ProbeTimeout, cx.now);
        }
        let slot = probe.slot;
        let Some(member) = members.get(slot).map(|record| &record.profile) else {
            return;
        };
        if cx.params.refusal_timeout.is_zero() {
            return;
        }
        let understands = |helper: &Profile| cx.dest(helper).extended;
        for helper in witnesses::at_random(self.rng.next_u64(), slot, members, cx, understands) {
            probe.witnesses += 1;
            cx.push(Output::IndirectPing {
                seq,
                target: Box::new((member.name.clone(), member.addr)),
                helper: cx.dest(&helper),
                nack: false,
                dial: true,
            });
        }
    }

    /// Records that the probed member has refused a helper's connection.
    pub(crate) fn on_refused(&mut self, seq: u32, helper: SocketAddr) {
        // A duplicated datagram must not let one helper count as two.
        if let Some(probe) = self.probe.as_mut().filter(|probe| probe.seq == seq)
            && probe.refused.len() < usize::from(probe.witnesses)
            && !probe.refused.contains(&helper)
        {
            probe.refused.push(helper);
        }
    }

    /// Takes the probe's stream, which must be closed before the probe ends.
    #[inline]
    pub(crate) fn take_stream(&mut self) -> Option<StreamId> {
        self.probe.as_mut()?.stream.take()
    }

    /// Records that a helper got no ack either.
    pub(crate) fn on_nack(&mut self, seq: u32, cx: &mut Cx) {
        match &mut self.probe {
            Some(probe) if probe.seq == seq => probe.nacks += 1,
            _ => cx.counters.dropped_stale_acks += 1,
        }
    }

    /// Handles the end of the stream ping. After a success the probe stays open, so that an ack can
    /// still show that datagrams work.
    pub(crate) fn on_stream_ping_done(&mut self, seq: u32, answered: bool) {
        if let Some(probe) = self.probe.as_mut().filter(|probe| probe.seq == seq) {
            probe.stream_acked |= answered;
            probe.stream = None;
        }
    }
}
