//! The second stage of a probe: helpers ping the member too, and a stream is tried.

use alloc::boxed::Box;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::SocketAddr;

use super::Detector;
use crate::action::StreamId;
use crate::context::Cx;
use crate::context::budget::{Priority, Site};
use crate::context::delay::Place;
use crate::context::outbox::Output;
use crate::context::timers::Timer;
use crate::member::{Profile, Slot};
use crate::membership::Members;
use crate::membership::order::Order;
use crate::membership::table::record::{Record, State};

/// The first gossip protocol version that supports nacks.
const NACK_SINCE: u8 = 4;

/// The first gossip protocol version that supports pings over streams.
const STREAM_PING_SINCE: u8 = 3;

/// The bytes that the helpers and the stream of a probe take from the budget.
const COST_OF_HELPERS: usize = 1_000;

/// The probe timeouts for which a second ping waits while a late ack has emptied the budget.
const TIMEOUTS_IF_CONGESTED: u32 = 4;

impl Detector {
    /// Extends a probe that has timed out by the lag of its member. Returns `true` while it is waiting for that.
    ///
    /// It waits in short steps, because one prompt ack can end the lag.
    pub(crate) fn waits_for_lag(&mut self, members: &Members, cx: &mut Cx) -> bool {
        let Some(probe) = self.probe.as_mut().filter(|it| !it.indirect) else {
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
        members.test_shared_delay(probe.slot, cx);
        let next_step = due.min(cx.now + cx.params.probe_timeout);
        cx.timers.set(Timer::ProbeTimeout, next_step);
        cx.timers.set(Timer::Probe, probe.end);
        true
    }

    /// Returns `true` if the helpers of a probe that has timed out may be asked now.
    ///
    /// If the budget can afford them, this pays for them. Otherwise it pings the member once more,
    /// and the probe times out again.
    pub(crate) fn may_ask_helpers(&mut self, members: &Members, cx: &mut Cx) -> bool {
        // Plain SWIM keeps its pace, and so does a node that stands for HashiCorp's agent.
        let may_wait = cx.tree && cx.params.lifeguard.probe;
        let Some(probe) = self
            .probe
            .as_mut()
            .filter(|it| may_wait && it.second_seq.is_none())
        else {
            return true;
        };
        let Some(member) = members.get(probe.slot).map(|record| &record.profile) else {
            return true;
        };
        members.weigh_budget(Site::at(member.position), cx);
        // Helpers and the stream cost ten times as much as a ping. On a link that drops packets
        // because it is full, they would keep it so. They follow for free if the second ping fails
        // too, so that no member is suspected for lack of them.
        if cx.try_spend(
            Site::at(member.position),
            Priority::Speculative,
            COST_OF_HELPERS,
        ) {
            probe.paid = COST_OF_HELPERS;
            return true;
        }
        cx.delays
            .pings
            .insert(probe.seq, &member.name, member.addr, probe.sent);
        // The second ping has its own number, so that either ack gives a true round trip.
        let seq = cx.take_seq();
        cx.ping(seq, &member.name, cx.dest(member));
        probe.second_seq = Some(seq);
        probe.indirect = true;
        // A late ack has shown a queue, in which both pings may be waiting.
        let timeouts = match cx.is_congested(Site::at(member.position)) {
            true => TIMEOUTS_IF_CONGESTED,
            false => 1,
        };
        let timeout = cx.now + cx.params.probe_timeout * timeouts + members.lag(probe.slot, cx) / 2;
        probe.end = probe.end.max(
            timeout
                + cx.params
                    .probe_interval
                    .saturating_sub(cx.params.probe_timeout),
        );
        cx.timers.set(Timer::ProbeTimeout, timeout);
        cx.timers.set(Timer::Probe, probe.end);
        false
    }

    /// Starts indirect probes. Returns the member to ping over a stream, and the sequence number.
    pub(crate) fn ask_helpers(
        &mut self,
        members: &Members,
        cx: &mut Cx,
    ) -> Option<(u32, Arc<Profile>)> {
        let probe = self.probe.as_mut()?;
        probe.indirect = true;
        // The indirect stage gets its full time even after a late wake-up. The next probe is
        // delayed, because only one may be in flight.
        let stage = cx
            .params
            .probe_interval
            .saturating_sub(cx.params.probe_timeout);
        probe.end = probe
            .end
            .max(cx.now + stage + members.lag(probe.slot, cx) / 2);
        cx.timers.set(Timer::ProbeEnd, probe.end);
        cx.timers.set(Timer::Probe, probe.end);

        let seq = probe.seq;
        let slot = probe.slot;
        let profile = Arc::clone(&members.get(slot)?.profile);
        cx.delays
            .pings
            .insert(seq, &profile.name, profile.addr, probe.sent);
        // Helpers reach the member on other paths, so one lossy path causes no suspicion (SWIM,
        // section 3.1).
        let key = self.rng.next_u64();
        let mut chosen = helpers(key, slot, members, cx, |_| true);
        // The nack of a helper in the member's own site shows that the link to that site works.
        let site = Site::at(profile.position);
        let is_in_site = |helper: &Profile| Site::at(helper.position) == site;
        if site != cx.site
            && !chosen.iter().any(|helper| is_in_site(helper))
            && let Some(helper) = helpers(key, slot, members, cx, is_in_site)
                .into_iter()
                .next()
        {
            chosen[0] = helper;
        }
        for helper in chosen {
            let understands_nack = helper.versions.protocol_max >= NACK_SINCE;
            let nack = cx.params.lifeguard.probe && understands_nack;
            probe.nacks_expected += i32::from(nack);
            cx.push(Output::IndirectPing {
                seq,
                target: Box::new((profile.name.clone(), profile.addr)),
                helper: cx.dest(&helper),
                nack,
                dial: false,
            });
        }
        let streams = cx.params.stream_ping && profile.versions.protocol_max >= STREAM_PING_SINCE;
        streams.then_some((seq, profile))
    }

    pub(crate) fn set_stream(&mut self, stream: StreamId) {
        if let Some(probe) = &mut self.probe {
            probe.stream = Some(stream);
        }
    }

    /// Asks helpers to dial a member that has refused a connection, to rule out a firewall between
    /// the two nodes.
    pub(crate) fn request_indirect_dials(&mut self, seq: u32, members: &Members, cx: &mut Cx) {
        let Some(probe) = self.probe.as_mut().filter(|probe| probe.seq == seq) else {
            return;
        };
        probe.stream_refused = true;
        let slot = probe.slot;
        let Some(member) = members.get(slot).map(|record| &record.profile) else {
            return;
        };
        if cx.params.refusal_timeout.is_zero() {
            return;
        }
        let understands = |helper: &Profile| cx.dest(helper).extended;
        for helper in helpers(self.rng.next_u64(), slot, members, cx, understands) {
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

    /// Returns `true` if a helper of the probe in flight has not answered.
    pub(crate) fn misses_nacks(&self) -> bool {
        self.probe
            .as_ref()
            .is_some_and(|probe| probe.nacks < probe.nacks_expected)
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

/// Picks random live members as helpers, and prefers those that answer promptly.
fn helpers(
    key: u64,
    probed: Slot,
    members: &Members,
    cx: &Cx,
    eligible: impl Fn(&Profile) -> bool,
) -> Vec<Arc<Profile>> {
    let order = Order::new(key, members.table().slots());
    let others = order.filter(|&helper| helper != cx.me && helper != probed);
    let others = others
        .filter_map(|helper| members.get(helper))
        .filter(|record| record.state() == State::Alive && eligible(&record.profile));
    // A late helper's answer would miss the probe, and its missing nack would count against this
    // node's health.
    let is_prompt = |record: &&Record| cx.delay(Place::of_member(&record.profile)).is_zero();
    let prompt = others.clone().filter(is_prompt);
    prompt
        .chain(others.filter(|record| !is_prompt(record)))
        .take(usize::from(cx.params.indirect_checks))
        .map(|record| Arc::clone(&record.profile))
        .collect()
}
