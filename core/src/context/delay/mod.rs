//! How late the answers of a peer may be. `docs/internals/timeouts.md` has the timeouts that follow from this.
//!
//! Evidence about a peer applies to that peer. A late ack lengthens the timeouts towards its sender, and a prompt one
//! ends that. Late acks count for other members only where they may share a link:
//!
//! - for a whole site, from the late acks of two of its members, or a warning of them, until a prompt ack of any;
//! - for repair within a site, and for the links, the searches and the overdue pings towards its silent members, just after one has become late;
//! - for the other side of a partition that has just healed;
//! - for the probes, suspicions and bursts towards every member, during an outage.
//!
//! The files are:
//!
//! - `records`: the late peers, and the sites
//! - `ailing`: this node's own health, and what members declare of theirs
//! - `network`: the last three of these cases
//! - `warnings`: the delay of a site that other nodes have measured
//! - `relays`: the delay of an overloaded relay
//! - `pings`: the times of pings, for acks that are no longer awaited
//! - `allowance`: a delay that ends unless it is confirmed
//! - `key`: an address that is quick to look up

mod ailing;
mod allowance;
mod key;
mod network;
mod pings;
mod records;
mod relays;
#[cfg(test)]
mod tests;
mod warnings;

use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use self::ailing::Ailing;
use self::allowance::SharedDelay;
use self::pings::TimedPings;
use self::records::Records;
pub(crate) use self::warnings::{Step, Warning};
use super::Cx;
use super::peer::Peer;
use super::timers::Timer;
use crate::config::Lifeguard;
use crate::member::{Profile, Slot, UNTAGGED, region_at};
use crate::time::Instant;

/// The least that a timeout adds to the round-trip time. It absorbs scheduling delays.
pub(crate) const TIMEOUT_MARGIN: Duration = Duration::from_millis(20);

/// Probe intervals for which evidence of a delay counts, unless it is confirmed.
const PEER_MEMORY_PROBES: u32 = 30;

/// The longest lag, in probe intervals.
const MAX_LAG_PROBES: u32 = 8;

/// The lag that is expected after a partition, in probe intervals.
const EXPECTED_LAG_PROBES: u32 = 2;

/// The members that may begin a broadcast about delays at any one time, on average.
const SPEAKERS: u64 = 128;

/// Returns how long packets may wait in the queues on their path. It leaves room for a probe to be answered in time.
pub(crate) fn queueing_limit(cx: &Cx) -> Duration {
    cx.params.probe_timeout / 3
}

/// Where a peer is, as far as its delay depends on that.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Place {
    addr: SocketAddr,
    region: u16,
    /// Whether it may be on the other side of a partition that has just healed.
    is_across: bool,
}

impl Place {
    #[cfg(test)]
    pub(crate) const fn untagged(addr: SocketAddr) -> Self {
        Self {
            addr,
            region: UNTAGGED,
            is_across: false,
        }
    }

    /// Returns the place of a link's peer.
    #[inline]
    pub(crate) fn of_link(peer: &Peer, cx: &Cx) -> Self {
        Self {
            addr: peer.dest.addr,
            region: region_at(peer.position),
            is_across: peer.may_be_across && cx.expects_lag(),
        }
    }

    #[inline]
    pub(crate) fn of_member(slot: Slot, member: &Profile, cx: &Cx) -> Self {
        Self {
            addr: member.addr,
            region: region_at(member.position),
            is_across: cx.expects_lag() && cx.partition.has_separated(slot),
        }
    }
}

/// What a link has seen of the packet that an ack answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Seen {
    Nothing,
    /// It has waited in a queue, although its ack may be in time.
    Queue,
    /// It, or the one before it, has timed out.
    Timeout,
}

/// What a node knows about late answers.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Delays {
    records: Records,
    /// When many members were last suspects at once.
    outage_at: Option<Instant>,
    ailing: Ailing,
    /// When an ack last arrived in time.
    prompt_at: Instant,
    relays: SharedDelay,
    pub(crate) pings: TimedPings,
}

impl Cx {
    /// Notes an ack on a direct path.
    ///
    /// Returns `true` if its peer begins to lag. Another ping then tells a slow peer from one that has paused.
    #[inline]
    pub(crate) fn on_round_trip(&mut self, from: Place, round_trip: Duration, seen: Seen) -> bool {
        if !self.allows_for_delays() {
            return false;
        }
        let is_late = round_trip > self.params.probe_timeout;
        let interval = self.params.probe_interval;
        let is_sick = self.is_sick(from);
        let is_troubled = is_late || seen != Seen::Nothing;
        if !(is_sick && is_troubled) {
            let percent = 100 * (u32::from(is_troubled) + u32::from(is_late));
            let ailing = &mut self.delays.ailing;
            ailing.on_ack(from.addr, round_trip, percent, self.now, interval);
        }
        if !is_late && seen != Seen::Queue {
            self.delays.prompt_at = self.now;
            if self.delays.records.on_prompt_ack(from, self.now) {
                // The packets in flight to its site have no queue to wait for.
                self.timers.set_earlier(Timer::Link, self.now);
            }
            return false;
        }
        if is_late {
            self.counters.late_acks += 1;
            self.on_sign_of_load();
        }
        self.on_queue(from, round_trip);
        let was_lagging = !self.peer_lag(from.addr).is_zero();
        let delay = self.delay_after(round_trip);
        let usual = self.usual_round_trip(from);
        let is_ailing = self.is_ailing(from.addr);
        let records = &mut self.delays.records;
        // A slow site explains the delay of all its members.
        if records.of_site(from.region, self.now).is_zero()
            || !records.of_peer(from.addr, self.now).is_zero()
        {
            records.on_late_peer(from.addr, delay, is_ailing, self.now, interval);
        }
        if !is_sick {
            records.on_late_site(from, delay, usual, self.now, interval);
        }
        !was_lagging && !self.peer_lag(from.addr).is_zero()
    }

    /// Notes a late ack to a ping for another node. That node has found the peer silent, and finds out by itself whether it has
    /// only paused, so this counts only for the site.
    pub(crate) fn on_late_helped_ack(&mut self, from: Place, round_trip: Duration) {
        if !self.allows_for_delays() {
            return;
        }
        self.on_queue(from, round_trip);
        if !self.is_sick(from) {
            let delay = self.delay_after(round_trip);
            let usual = self.usual_round_trip(from);
            self.delays.records.on_late_site(
                from,
                delay,
                usual,
                self.now,
                self.params.probe_interval,
            );
        }
    }

    /// Returns `true` if a peer is known to be late while its site is not. Its trouble says nothing about the site, or about
    /// this node.
    #[inline]
    fn is_sick(&self, peer: Place) -> bool {
        !self.peer_delay(peer.addr).is_zero()
            && self.delays.records.of_site(peer.region, self.now).is_zero()
    }

    /// Returns the delay to allow after a late round trip.
    fn delay_after(&self, round_trip: Duration) -> Duration {
        let longest = self.params.probe_interval * MAX_LAG_PROBES;
        (round_trip * 2).clamp(self.params.probe_timeout, longest)
    }

    /// Returns `true` if something has happened, and a node still remembers it.
    #[inline]
    fn is_recent(&self, at: Option<Instant>) -> bool {
        at.is_some_and(|at| self.now.since(at) < self.params.probe_interval * PEER_MEMORY_PROBES)
    }

    /// Returns `false` for plain SWIM, and for the model of HashiCorp's agent.
    #[inline]
    fn allows_for_delays(&self) -> bool {
        !self.ignores_lag && self.params.lifeguard != Lifeguard::OFF
    }

    /// Notes the round trip of a probe. Only probes choose their peers at random, so only they show a site's distance.
    #[inline]
    pub(crate) fn on_probe_round_trip(&mut self, from: Place, round_trip: Duration) {
        self.delays.ailing.on_probe_ack();
        if !self.is_ailing(from.addr) {
            self.delays.records.on_round_trip(from.region, round_trip);
        }
    }

    /// Forgets the delay of a member whose process is new.
    pub(crate) fn forget_delay(&mut self, peer: SocketAddr) {
        self.delays.ailing.forget(peer);
        self.delays.records.forget(peer, self.now);
    }

    /// Frees the memory of delays that have ended, and of pings that no queue can still hold.
    pub(crate) fn reap_delays(&mut self) {
        let longest = self.params.probe_interval * 2 * MAX_LAG_PROBES;
        self.delays.pings.reap(longest, self.now);
        self.delays.records.reap(self.now);
        self.reap_declarations();
    }

    /// Returns the round trip to assume for a peer that has not answered yet. A tagged region that has not been probed counts
    /// as distant, because early timeouts would flood a slow link with copies.
    pub(crate) fn usual_round_trip(&self, to: Place) -> Duration {
        self.usual_round_trip_of(to.region)
    }

    #[inline]
    fn usual_round_trip_of(&self, region: u16) -> Duration {
        let guess = match region {
            UNTAGGED => Duration::ZERO,
            _ => self.params.probe_timeout / 4,
        };
        self.delays.records.round_trip(region).unwrap_or(guess)
    }

    /// Returns how long an ack from a peer may take because of queues. It is zero unless acks have been late.
    #[inline]
    pub(crate) fn delay(&self, to: Place) -> Duration {
        let expected = match to.is_across {
            true => self.params.probe_interval * EXPECTED_LAG_PROBES,
            false => Duration::ZERO,
        };
        self.peer_delay(to.addr)
            .max(self.site_delay(to))
            .max(expected)
    }

    /// Returns the part of the [delay](Self::delay) that applies to a link. An outage adds to it only during a burst, whose
    /// copies could fill a path. The members behind a silent forwarder would otherwise wait for the delay of others.
    #[inline]
    pub(crate) fn link_delay(&self, to: Place, is_bursting: bool) -> Duration {
        let site = match to.is_across || is_bursting {
            true => self.site_delay(to),
            false => self.delays.records.of_site(to.region, self.now),
        };
        self.peer_delay(to.addr).max(site)
    }

    /// Returns the part of the [delay](Self::delay) that a peer's own acks have shown, or that it has declared.
    #[inline]
    pub(crate) fn peer_delay(&self, peer: SocketAddr) -> Duration {
        // Every packet asks, and usually no peer is late.
        if !self.has_late_peers() && !self.delays.ailing.has_declarations() {
            return Duration::ZERO;
        }
        let declared = self.declared_delay(peer).unwrap_or_default();
        self.delays.records.of_peer(peer, self.now).max(declared)
    }

    #[inline]
    fn site_delay(&self, to: Place) -> Duration {
        let own = self.delays.records.of_site(to.region, self.now);
        if to.is_across || self.is_in_outage() {
            own.max(self.shared_delay())
        } else {
            own
        }
    }

    /// Returns how much longer than usual a ping waits for a peer. That is its [delay](Self::delay) if round trips
    /// exceed the probe timeout, and otherwise zero.
    ///
    /// A timeout on a full link must mean less load. Otherwise late probes raise suspicions, whose gossip and path
    /// searches keep the link full.
    #[inline]
    pub(crate) fn lag(&self, to: Place) -> Duration {
        self.lag_at(self.delay(to))
    }

    /// Returns the part of the [lag](Self::lag) that a peer's own acks have shown.
    pub(crate) fn peer_lag(&self, peer: SocketAddr) -> Duration {
        self.lag_at(self.peer_delay(peer))
    }

    /// Returns the part of the [lag](Self::lag) that other peers have shown. Only that means a full link, and may slow
    /// down work which succeeds.
    #[inline]
    pub(crate) fn site_lag(&self, to: Place) -> Duration {
        self.lag_at(self.site_delay(to))
    }

    /// Returns `true` if a peer is to be probed in its turn. The probe of one that lags holds up those of all others for
    /// about that lag, so it is that much rarer.
    #[inline]
    pub(crate) fn takes_turn(&self, peer: &Profile) -> bool {
        !self.has_late_peers()
            || self.has_turn_within(self.params.probe_interval + self.peer_lag(peer.addr), peer)
    }

    /// Returns `true` at random, for one in as many calls as `period` has probe intervals.
    fn has_turn_within(&self, period: Duration, peer: &Profile) -> bool {
        let turns = period.as_nanos() / self.params.probe_interval.as_nanos().max(1);
        let draw = xxh3_64_with_seed(&self.now.as_nanos().to_le_bytes(), self.id() ^ peer.id);
        u128::from(draw) % turns.max(1) == 0
    }

    pub(crate) fn has_late_peers(&self) -> bool {
        self.delays.records.has_peers()
    }

    /// Returns the recent round trip of a peer that lags by itself.
    pub(crate) fn late_round_trip(&self, peer: SocketAddr) -> Option<Duration> {
        Some(self.peer_lag(peer) / 2).filter(|it| !it.is_zero())
    }

    /// Returns the same for a site.
    pub(crate) fn late_round_trip_of_site(&self, region: u16) -> Option<Duration> {
        let delay = self.delays.records.of_site(region, self.now);
        Some(self.lag_at(delay) / 2).filter(|it| !it.is_zero())
    }

    /// Returns `true` if this node is among the members that may begin a broadcast about delays now. Their number must not
    /// grow with the cluster, because all of them may do so before they hear of each other.
    fn may_speak_among(&self, members: usize) -> bool {
        let draw = xxh3_64_with_seed(&self.now.as_nanos().to_le_bytes(), self.id());
        draw % (members.max(1) as u64) < SPEAKERS
    }

    #[inline]
    fn lag_at(&self, delay: Duration) -> Duration {
        if !delay.is_zero() && delay > self.params.probe_timeout * 2 {
            delay
        } else {
            Duration::ZERO
        }
    }
}
