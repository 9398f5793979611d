//! A node's own health on links, and the members that have declared theirs to be poor.
//!
//! In a large cluster most parents have never sent to their child. Each would find out anew that it is sick, with
//! retransmissions and searches that overload it further. The member sees trouble with all of its peers, so it tells the cluster.
//! That makes it a leaf of the tree, and the last choice as a root, a helper or a relay.

use alloc::collections::BTreeMap;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::allowance::Allowance;
use super::key::AddressKey;
use super::records::MAX_PEERS;
use super::{MAX_LAG_PROBES, PEER_MEMORY_PROBES, TIMEOUT_MARGIN};
use crate::context::Cx;
use crate::time::Instant;

/// The number of acks over which the averages are taken.
const SAMPLES: u32 = 16;

/// The percentage of troubled acks from which a node is ailing. A loss of one packet in four reaches it.
const AILING_PERCENT: u32 = 44;

/// The percentage from which loss counts as heavy. A loss of one packet in 16 reaches it, and a few
/// sick peers do not.
const HEAVY_LOSS_PERCENT: u32 = 12;

/// What a child's ack on a detour counts for. Either end may be the one that is cut off.
const DETOUR_PERCENT: u32 = 50;

/// Probe intervals for which a declaration holds. It costs a broadcast, and an outdated one does little harm.
const DECLARED_PROBES: u32 = 300;

/// If more members than one in this many are ailing, the network is to blame, and no further one declares it.
const MEMBERS_PER_AILING: usize = 4;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Ailing {
    /// The moving sum of the percentages of troubled acks.
    trouble: u32,
    /// A decaying maximum of their round trips.
    round_trip: Duration,
    /// The sender of the last ack. Its retransmissions are acknowledged in a row, and count once.
    latest: Option<SocketAddr>,
    /// When the last late ack has come. Those that end one pause count once.
    late_at: Instant,
    /// When an ack has last come without any delay.
    immediate_at: Option<Instant>,
    /// When a timer has last been counted as overdue.
    overdue_at: Option<Instant>,
    /// The timeouts that members have asked for, including this node.
    declared: BTreeMap<AddressKey, Allowance>,
    /// The delay that this node has last asked for, until it is time to ask again.
    asked: Allowance,
}

impl Ailing {
    /// Adds an ack to the average of this node's trouble.
    ///
    /// `percent` is 0 for a prompt ack, 100 for one that has waited or needed a retransmission, and
    /// 200 for one that took longer than a probe timeout.
    #[inline]
    pub(super) fn on_ack(
        &mut self,
        from: SocketAddr,
        round_trip: Duration,
        percent: u32,
        now: Instant,
        probe_interval: Duration,
    ) {
        // A thin uplink is prompt while it idles, so a longer memory would keep its node a forwarder.
        let is_recent = |at| now.since(at) < round_trip + probe_interval;
        if round_trip <= TIMEOUT_MARGIN {
            self.immediate_at = Some(now);
        } else if percent > 0 && self.immediate_at.is_some_and(is_recent) {
            // Other acks come at once, so the queue is not this node's. A declaration would add to it.
            return;
        }
        let is_calm = self.trouble == 0 && percent == 0;
        // Acks in a row from one peer count once. One sick peer would otherwise make this node look
        // ailing.
        if is_calm || self.latest.replace(from) == Some(from) {
            return;
        }
        if percent > 100 {
            // A pause of this node ends with many late acks at once, but is only one incident.
            if now.since(self.late_at) < TIMEOUT_MARGIN {
                return;
            }
            self.late_at = now;
        }
        self.add(round_trip, percent);
    }

    /// Lets the next ack count, even if it comes from the same peer as the last.
    ///
    /// The ack of a probe repeats no other. Without this, a node with a single peer would never
    /// recover.
    #[inline]
    pub(super) const fn on_probe_ack(&mut self) {
        self.latest = None;
    }

    #[inline]
    pub(super) fn has_declarations(&self) -> bool {
        !self.declared.is_empty()
    }

    pub(super) fn has_declared(&self, member: AddressKey) -> bool {
        self.declared.contains_key(&member)
    }

    pub(super) fn forget(&mut self, member: SocketAddr) {
        self.declared.remove(&member.into());
    }

    fn add(&mut self, round_trip: Duration, percent: u32) {
        self.trouble -= self.trouble.div_ceil(SAMPLES);
        self.trouble += percent;
        self.round_trip = round_trip.max(self.round_trip - self.round_trip / SAMPLES);
    }
}

impl Cx {
    /// Counts an overdue timer against this node's health. Returns `true` if it counts.
    ///
    /// The timer was `due`, but inputs queue for this node or it does not get to run. No peer can
    /// be to blame for that, so it counts for up to two late acks, of which an overloaded node
    /// reads too few. No time counts twice, however many inputs precede the tick.
    #[inline]
    pub(crate) fn on_overdue_timer(&mut self, due: Instant) -> bool {
        let counted_until = self.delays.ailing.overdue_at.unwrap_or(due);
        let late = self.now.since(due.max(counted_until));
        let counts = late > self.params.probe_timeout / 2 && self.allows_for_delays();
        if counts {
            self.delays.ailing.overdue_at = Some(self.now);
            let is_stall = late >= self.params.probe_interval;
            self.delays
                .ailing
                .add(late, if is_stall { 400 } else { 200 });
        }
        counts
    }

    /// Counts an ack that has come on a detour against this node's health.
    ///
    /// A node that needs a detour to nearly every child forwards slowly, although its parent gets a
    /// prompt ack.
    pub(crate) fn on_detoured_ack(&mut self, round_trip: Duration, is_of_child: bool) {
        // The delay may be the relay's. It is this node's only if no direct ack has been prompt in
        // the meantime.
        let is_overtaken = self.now.since(self.delays.prompt_at) < round_trip;
        let percent = match round_trip > self.params.probe_timeout && !is_overtaken {
            true => 200,
            false => DETOUR_PERCENT * u32::from(is_of_child),
        };
        if percent > 0 && self.allows_for_delays() {
            self.delays.ailing.add(Duration::ZERO, percent);
        }
    }

    /// Returns `true` if so many acks have needed a retransmission that a timeout says little about its peer.
    pub(crate) fn sees_heavy_loss(&self) -> bool {
        // Acks that have waited in a queue count as troubled too. Timeouts are long then, and four would take too long.
        !self.has_late_peers() && self.delays.ailing.trouble >= HEAVY_LOSS_PERCENT * SAMPLES
    }

    /// Returns the timeout that a member has asked for; `None` unless it has declared that it is ailing.
    #[inline]
    pub(super) fn declared_delay(&self, member: SocketAddr) -> Option<Duration> {
        let declared = self.delays.ailing.declared.get(&member.into())?;
        Some(declared.at(self.now)).filter(|delay| !delay.is_zero())
    }

    #[inline]
    pub(crate) fn is_ailing(&self, member: SocketAddr) -> bool {
        self.declared_delay(member).is_some()
    }

    /// Returns `true` if this node has declared that it is ailing, and has not recovered since.
    #[inline]
    pub(crate) fn is_still_ailing(&self) -> bool {
        self.delays.ailing.trouble >= AILING_PERCENT * SAMPLES && self.is_ailing(self.addr)
    }

    /// Returns the timeout to ask a cluster of `members` for, if this node is ailing and has to declare that.
    #[inline]
    pub(crate) fn take_declaration(&mut self, members: usize) -> Option<Duration> {
        let ailing = &self.delays.ailing;
        if ailing.trouble < AILING_PERCENT * SAMPLES {
            return None;
        }
        let delay = (ailing.round_trip * 2).min(self.params.probe_interval * MAX_LAG_PROBES);
        let is_due = if self.is_ailing(self.addr) {
            // A node that is merely distant would otherwise repeat this for ever.
            let granted = ailing
                .asked
                .at(self.now)
                .max(self.params.probe_interval * 3 / 2);
            delay > granted * 2
        } else {
            // If many members are ailing, the network is to blame. Further declarations would add
            // broadcasts to its load, and leave the tree without forwarders.
            ailing.declared.len() < MAX_PEERS.min(members / MEMBERS_PER_AILING)
        };
        (is_due && self.may_speak_among(members)).then(|| {
            let memory = self.params.probe_interval * PEER_MEMORY_PROBES;
            self.delays.ailing.asked.raise(delay, memory, self.now);
            self.on_declaration(self.addr, delay.min(self.params.probe_timeout));
            delay
        })
    }

    /// Handles a member's declaration that it is ailing.
    pub(crate) fn on_declaration(&mut self, member: SocketAddr, delay: Duration) {
        let (interval, timeout) = (self.params.probe_interval, self.params.probe_timeout);
        let records = &mut self.delays.records;
        records.on_ailing_peer(member);
        // A longer delay counts like a late ack, so it ends as soon as the member answers promptly. A spared
        // member has only mistaken the full link for its own, and its next ack would seem to show that the queue has drained.
        if delay > timeout && !records.spared.contains(member) {
            let delay = delay.min(interval * MAX_LAG_PROBES);
            records.on_late_peer(member, delay, self.now, interval);
        }
        // The declaration outlasts the trouble by minutes. Its delay is therefore too short to
        // count as a lag, which would postpone the detection of the member's failure.
        let delay = delay.max(TIMEOUT_MARGIN).min(timeout);
        let memory = interval * DECLARED_PROBES;
        let declared = &mut self.delays.ailing.declared;
        if declared.len() < MAX_PEERS || declared.contains_key(&member.into()) {
            let allowance = declared.entry(member.into()).or_default();
            allowance.raise(delay, memory, self.now);
        }
    }

    pub(super) fn reap_declarations(&mut self) {
        let declared = &mut self.delays.ailing.declared;
        declared.retain(|_, allowance| !allowance.at(self.now).is_zero());
    }
}
