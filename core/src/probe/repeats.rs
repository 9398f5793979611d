//! The pings that a probe repeats before it asks helpers.
//!
//! Helpers and a stream cost ten times as much as a ping. A brief cut, or a link that drops packets because it is full, makes
//! the probes of all nodes time out, and their helpers would keep that link full. So a probe first repeats its ping,
//! and the next probe waits for that. Such a link then carries about as many pings as it does when calm.
//!
//! A large cluster always does this, because some member is always pausing, and a suspicion and its refutation each cost a packet
//! per node. The repeats carry no accusation, and their time counts towards the timeout of the suspicion. In a small cluster
//! they delay it, so a probe repeats its ping once at most: if a link may have lost it, or the budget is low.

use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Detector, Probe};
use crate::context::Cx;
use crate::context::budget::{PACKET_COST, PACKETS_TO_DIAL, Priority, Site};
use crate::context::timers::Timer;
use crate::member::Profile;
use crate::membership::Members;
use crate::membership::table::record::{Record, State};
use crate::time::Instant;

/// The pings that are spread over the [wait for a silent member](Members::overdue_time).
const REPEATS: u8 = 2;

/// The bytes that helpers and a stream take from the budget, unless all repeats have failed.
const COST_OF_HELPERS: usize = 1_000;

/// The same for a stream alone.
const COST_OF_STREAM: usize = PACKETS_TO_DIAL * PACKET_COST;

/// A repeated ping. It has a number of its own, so that a late ack of the first one gives a true round trip.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Repeat {
    pub(super) seq: u32,
    pub(super) sent: Instant,
}

/// What a probe does after a timeout.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    /// It has repeated its ping, and times out again.
    Wait,
    /// The same, but it also tries a stream for one probe timeout, so that a crashed process is noticed sooner.
    Dial,
    /// It asks helpers and tries a stream, and then ends.
    AskHelpers,
}

impl Probe {
    /// Returns `true` if one of its pings has this number.
    #[inline]
    pub(super) fn has_sent(&self, seq: u32) -> bool {
        self.seq == seq || self.repeat.is_some_and(|it| it.seq == seq)
    }

    /// Returns `true` if its member may only be pausing, or have lost a packet.
    pub(super) fn may_be_answered_soon(&self, member: &Record) -> bool {
        // A refused connection or a claim from another address shows that this is no pause. The cluster
        // also has to see all members behind a firewall, or one of them would look like an isolated crash.
        !self.stream_refused && !member.is_claimed() && member.state() == State::Alive
    }

    /// Returns for how long it has repeated its ping.
    pub(super) fn time_of_repeats(&self, members: &Members, cx: &Cx) -> Duration {
        members.overdue_time(cx) * self.repeats.into() / REPEATS.into()
    }

    /// Keeps the time of the first ping, whose ack may come after the probe has ended.
    pub(super) fn remember_first_ping(&self, member: &Profile, cx: &mut Cx) {
        let pings = &mut cx.delays.pings;
        pings.insert(self.seq, &member.name, member.addr, self.sent);
    }

    pub(super) fn repeat_ping(&mut self, member: &Profile, cx: &mut Cx) {
        let seq = self.repeat.map_or_else(|| cx.take_seq(), |it| it.seq);
        self.repeat = Some(Repeat { seq, sent: cx.now });
        cx.ping(seq, &member.name, cx.dest(member));
    }

    /// Pays for something that only saves time, and returns `false` if the budget cannot spare that.
    fn try_to_pay(&mut self, bytes: usize, site: Site, cx: &mut Cx) -> bool {
        let is_paid = cx.try_spend(site, Priority::Speculative, bytes);
        if is_paid {
            self.paid += bytes;
        }
        is_paid
    }
}

impl Detector {
    /// Handles a timeout of the probe in flight, and repeats its ping unless it is time for the helpers.
    pub(crate) fn on_timeout(&mut self, is_large: bool, members: &Members, cx: &mut Cx) -> Step {
        // Plain SWIM keeps its pace, and so does a node that stands for HashiCorp's agent.
        let may_repeat = cx.tree && cx.params.lifeguard.probe;
        let Some(probe) = self.probe.as_mut().filter(|_| may_repeat) else {
            return Step::AskHelpers;
        };
        let Some(record) = members.get(probe.slot) else {
            return Step::AskHelpers;
        };
        let (member, site) = (&record.profile, Site::at(record.profile.position));
        let may_answer = probe.may_be_answered_soon(record);
        let has_time = is_large && may_answer;
        let most = if has_time { REPEATS } else { 1 };
        if probe.repeats >= most || probe.stream_acked || probe.stream_refused {
            return Step::AskHelpers;
        }
        members.weigh_budget(site, cx);
        let is_first = probe.repeats == 0;
        let may_be_link = is_first && (site != cx.site || cx.has_lost_packets());
        let must_repeat = has_time || may_answer && may_be_link;
        if !must_repeat && probe.try_to_pay(COST_OF_HELPERS, site, cx) {
            return Step::AskHelpers;
        }

        if is_first {
            probe.remember_first_ping(member, cx);
        }
        // A queue delays the first ping and does not lose it. Copies would only follow it there, so the probe just waits.
        if !cx.expects_queue(site) {
            probe.repeat_ping(member, cx);
        }
        probe.repeats += 1;
        probe.has_timed_out = true;
        let wait = members.overdue_time(cx) + members.lag(probe.slot, cx) / 2;
        let timeout = cx.now + wait / REPEATS.into();
        cx.timers.set(Timer::ProbeTimeout, timeout);
        let next_probe = probe.end.max(timeout + time_for_helpers(cx));
        cx.timers.set(Timer::Probe, next_probe);

        // A probe dials once during its repeats, with the first one that no lost packet explains. The members of another site
        // dial each other, without loading the link to it.
        let may_dial = site == cx.site && is_first != cx.has_lost_packets();
        match may_dial && probe.try_to_pay(COST_OF_STREAM, site, cx) {
            true => Step::Dial,
            false => Step::Wait,
        }
    }
}

/// Returns how long a probe waits for its helpers.
pub(super) fn time_for_helpers(cx: &Cx) -> Duration {
    let interval = cx.params.probe_interval;
    interval.saturating_sub(cx.params.probe_timeout)
}
