//! How late the answers of a peer may be. `docs/internals/timeouts.md` has the timeouts that follow from this.
//!
//! Evidence about a peer applies to that peer. A late ack lengthens the timeouts towards its sender, and a prompt one
//! ends that. The late acks of two members count for their whole site, because those may share a link.
//!
//! - `records`: the late peers, and the sites
//! - `lag`: the waits that follow from those
//! - `ailing`: this node's own health, and what members declare of theirs
//! - `losses`: the sign of a full link that delays nothing
//! - `network`: a full link to only a part of a site
//! - `spared`: the members that are not behind such a link
//! - `warnings`: the delay of such a link that other nodes have measured
//! - `relays`: the delay of an overloaded relay
//! - `pings`: the times of pings, for acks that are no longer awaited
//! - `allowance`: a delay that ends unless it is confirmed
//! - `key`: an address that is quick to look up

mod ailing;
mod allowance;
mod key;
mod lag;
mod losses;
mod network;
pub(crate) mod pings;
mod records;
mod relays;
mod spared;
#[cfg(test)]
mod tests;
mod warnings;

use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use self::ailing::Ailing;
use self::allowance::SharedDelay;
use self::losses::Losses;
pub(crate) use self::network::MAX_SICK_MEMBERS;
use self::pings::TimedPings;
use self::records::Records;
pub(crate) use self::warnings::Warning;
use super::Cx;
use super::budget::{POLLS_PER_ANSWER, Site};
use super::peer::{Peer, PeerId};
use super::timers::Timer;
use crate::config::Lifeguard;
use crate::member::{Profile, UNTAGGED, region_at};
use crate::time::Instant;

/// The least that a timeout adds to the round-trip time. It absorbs scheduling delays.
pub(crate) const TIMEOUT_MARGIN: Duration = Duration::from_millis(20);

/// The least that a timeout adds before anything is sent again on a guess. It is the minimum
/// timeout of Linux's TCP, and makes a timeout rare on a path that is only busy.
const RETRY_MARGIN: Duration = Duration::from_millis(200);

/// Probe intervals for which evidence of a delay counts, unless it is confirmed.
const PEER_MEMORY_PROBES: u32 = 30;

/// The longest lag, in probe intervals.
const MAX_LAG_PROBES: u32 = 8;

/// The members that may begin a broadcast about delays at any one time, on average.
const SPEAKERS: u64 = 128;

/// Returns how long packets may wait in the queues on their path. It leaves room for a probe to be answered in time.
pub(crate) fn queueing_limit(cx: &Cx) -> Duration {
    cx.params.probe_timeout / 3
}

/// Returns how long a packet may have waited in queues if its ack is to refill [the budget](super::budget).
pub(crate) fn longest_prompt_wait(cx: &Cx) -> Duration {
    queueing_limit(cx) / 4
}

/// Returns the least that the timeout of a link adds to the round trip. Fast probes shorten it, so that a link still
/// notices a silent peer before they do.
pub(crate) fn retry_margin(cx: &Cx) -> Duration {
    (cx.params.probe_timeout * 2 / 5).clamp(TIMEOUT_MARGIN, RETRY_MARGIN)
}

/// Where a peer is, as far as its delay depends on that.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Place {
    addr: SocketAddr,
    region: u16,
}

impl Place {
    #[cfg(test)]
    pub(crate) const fn untagged(addr: SocketAddr) -> Self {
        Self {
            addr,
            region: UNTAGGED,
        }
    }

    /// Returns the place of a link's peer.
    #[inline]
    pub(crate) fn of_link(peer: &Peer) -> Self {
        Self {
            addr: peer.dest.addr,
            region: region_at(peer.position),
        }
    }

    #[inline]
    pub(crate) fn of_member(member: &Profile) -> Self {
        Self {
            addr: member.addr,
            region: region_at(member.position),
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
    /// When the latest outage ends.
    outage_until: Instant,
    ailing: Ailing,
    /// When an ack last arrived in time.
    prompt_at: Instant,
    losses: Losses,
    relays: SharedDelay,
    pub(crate) pings: TimedPings,
    /// The sender and the number of the last warning that this node has passed on.
    pub(crate) passed_warning: Option<(PeerId, u32)>,
}

impl Cx {
    /// Notes an ack on a direct path.
    ///
    /// Returns `true` if its peer is to get another ping, which tells a slow peer from one that has paused.
    #[inline]
    pub(crate) fn on_round_trip(&mut self, from: Place, round_trip: Duration, seen: Seen) -> bool {
        if !self.allows_for_delays() {
            return false;
        }
        let is_late = round_trip > self.params.probe_timeout;
        let interval = self.params.probe_interval;
        let is_sick = self.is_sick(from);
        let is_troubled = is_late || seen != Seen::Nothing;
        // The trouble of a peer that is known to be sick says nothing about this node's health.
        if !(is_sick && is_troubled) {
            let percent = 100 * (u32::from(is_troubled) + u32::from(is_late));
            let ailing = &mut self.delays.ailing;
            ailing.on_ack(from.addr, round_trip, percent, self.now, interval);
        }
        if !is_late && seen != Seen::Queue {
            self.delays.prompt_at = self.now;
            self.on_answer_from(Site(from.region));
            // Only a peer that was late can show that the queue has drained. Others may never have
            // been behind it.
            if self.has_late_peers() && !self.delays.records.of_peer(from.addr, self.now).is_zero()
            {
                self.on_queue_drained(Site(from.region));
            }
            if self.delays.records.on_prompt_ack(from, self.now) {
                // The packets in flight to its site have no queue to wait for.
                self.timers.set_earlier(Timer::Replan, self.now);
            }
            return false;
        }
        if is_late {
            self.counters.late_acks += 1;
        }
        let has_emptied = self.on_queue(from, round_trip);
        let was_lagging = !self.peer_lag(from.addr).is_zero();
        let delay = self.delay_after(round_trip);
        let records = &mut self.delays.records;
        // A slow site explains the delay of all its members. With records of their own, they would
        // stay late after one prompt ack has cleared the site.
        if records.of_site(from.region, self.now).is_zero()
            || !records.of_peer(from.addr, self.now).is_zero()
        {
            records.on_late_peer(from.addr, delay, self.now, interval);
        }
        self.on_late_member(from, round_trip, is_sick);
        // A pause and a queue cause the same late ack. Another ping tells them apart, so that a pause does not leave the
        // peer's timeouts long. Behind a full link every peer is late, so only the first is pinged.
        let is_news = has_emptied || !was_lagging && !self.peer_lag(from.addr).is_zero();
        let shared = self.delays.records.of_part_of_site(from.region, self.now);
        // A ping to another site would cross that link, so the short delay of a queue that is still filling gets none.
        let is_long = round_trip >= interval || is_late && Site(from.region) == self.site;
        let is_tested = is_news && is_long && shared.is_zero();
        if is_news && !is_tested {
            self.delays.records.on_untested(from.addr);
        }
        is_tested
    }

    /// Empties the budget of a site if an answer from there shows a queue, and then returns `true`.
    ///
    /// That is an answer of any kind for which a link would not have waited.
    pub(crate) fn on_queue(&mut self, from: Place, round_trip: Duration) -> bool {
        let timeout = self.usual_round_trip(from) + retry_margin(self);
        // A peer that is known to be late is no news, or one sick member would keep the budget of its site empty.
        let is_news = round_trip > timeout && self.peer_delay(from.addr).is_zero();
        if is_news {
            self.on_queue_ahead(Site(from.region));
        }
        is_news
    }

    /// Lets a late ack count for the site of its sender.
    fn on_late_member(&mut self, from: Place, round_trip: Duration, is_sick: bool) {
        let (delay, usual) = (self.delay_after(round_trip), self.usual_round_trip(from));
        let is_shared = !self.lag_at(delay).is_zero() && !self.is_ailing(from.addr);
        let (records, interval) = (&mut self.delays.records, self.params.probe_interval);
        // Behind a full link to a part of a site, every peer soon looks sick by itself. Its acks
        // therefore still count for that part, which delays others only during an outage.
        if is_shared {
            records.on_late_part(from, delay, usual, self.now, interval);
        }
        if !is_sick {
            records.on_late_site(from, delay, usual, self.now, interval);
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

    /// Returns `false` for plain SWIM, and for the model of HashiCorp's agent.
    #[inline]
    fn allows_for_delays(&self) -> bool {
        !self.ignores_lag && self.params.lifeguard != Lifeguard::OFF
    }

    /// Notes the round trip of a probe. Only probes choose their peers at random, so only they show a site's distance.
    #[inline]
    pub(crate) fn on_probe_round_trip(&mut self, from: Place, round_trip: Duration) {
        self.delays.ailing.on_probe_ack();
        if round_trip.saturating_sub(self.usual_round_trip(from)) <= longest_prompt_wait(self) {
            self.earn(Site(from.region), POLLS_PER_ANSWER);
        }
        if !self.is_ailing(from.addr) {
            self.delays.records.on_round_trip(from.region, round_trip);
        }
    }

    /// Forgets the delay of a member whose process is new.
    pub(crate) fn forget_delay(&mut self, peer: SocketAddr) {
        self.delays.ailing.forget(peer);
        self.delays.records.forget(peer);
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

    pub(crate) fn has_late_peers(&self) -> bool {
        self.delays.records.peer_count() > 0
    }

    /// Returns `true` if members that are running have lately answered late, or lost packets. Silence does not count, because
    /// it is all that the small side of a partition gets.
    #[inline]
    pub(crate) fn has_seen_trouble(&self) -> bool {
        self.has_late_peers() || self.has_lost_packets()
    }

    /// Returns `true` if this node is among the members that may begin a broadcast about delays now. Their number must not
    /// grow with the cluster, because all of them may do so before they hear of each other.
    fn may_speak_among(&self, members: usize) -> bool {
        let draw = xxh3_64_with_seed(&self.now.as_nanos().to_le_bytes(), self.id());
        draw % (members.max(1) as u64) < SPEAKERS
    }
}
