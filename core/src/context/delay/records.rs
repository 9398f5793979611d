//! What acks have shown about each late peer, and about each site.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::allowance::{Allowance, SharedDelay, memory_of};
use super::key::AddressKey;
use super::{PEER_MEMORY_PROBES, Place, TIMEOUT_MARGIN};
use crate::time::Instant;

/// The late peers that have a record. Further ones get the normal timeouts.
pub(super) const MAX_PEERS: usize = 256;

/// The sites that have a record. Further ones take turns in the last place.
const MAX_SITES: usize = 32;

/// The members with one `region` tag, or without any.
#[derive(Debug, Clone, Serialize, Deserialize)]
struct Site {
    region: u16,
    /// The round trip that about one probe in nine exceeds.
    round_trip: Duration,
    /// The delay of its late peers since the last prompt ack from any of its members.
    delay: SharedDelay,
    /// The delay of the latest acks that have waited although their senders were not known to be late. A prompt ack does
    /// not end it, because only some members may be behind that queue.
    queue: Allowance,
    /// When the last warning of this site ends.
    warned_until: Instant,
    /// When random members were pinged to test its delay, unless any member has answered promptly since.
    sampled_at: Option<Instant>,
}

/// A peer whose last ack was late.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
struct LatePeer {
    allowance: Allowance,
    /// What its delay says about other members: nothing if it is ailing, or once a queue would have drained.
    evidence: Allowance,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Records {
    /// The peers whose last ack was late, unless their site explained that.
    peers: BTreeMap<AddressKey, LatePeer>,
    sites: Vec<Site>,
    /// The longest delay that a site, or two peers that are not ailing, have recently shown. It is derived from the fields above.
    shared: Allowance,
    /// Since when there has been such a delay without a break, and when a late ack has last confirmed it.
    shared_since: Instant,
    confirmed_at: Instant,
}

impl Records {
    #[inline]
    pub(super) fn of_peer(&self, addr: SocketAddr, now: Instant) -> Duration {
        self.peers
            .get(&addr.into())
            .map_or(Duration::ZERO, |peer| peer.allowance.at(now))
    }

    #[inline]
    pub(super) fn of_site(&self, region: u16, now: Instant) -> Duration {
        self.site(region)
            .map_or(Duration::ZERO, |site| site.delay.allowance.at(now))
    }

    #[inline]
    pub(super) fn queue_of_site(&self, region: u16, now: Instant) -> Duration {
        self.site(region)
            .map_or(Duration::ZERO, |site| site.queue.at(now))
    }

    pub(super) fn has_warning_of(&self, region: u16, at: Instant) -> bool {
        self.site(region).is_some_and(|site| at < site.warned_until)
    }

    /// Returns `true` if a warning of any site holds `at` that time.
    pub(super) fn has_warning(&self, at: Instant) -> bool {
        self.sites.iter().any(|site| at < site.warned_until)
    }

    /// Returns the sites whose usual round trip is at most `round_trip`.
    pub(super) fn sites_within(&self, round_trip: Duration) -> impl Iterator<Item = u16> {
        let is_within = move |site: &&Site| site.round_trip <= round_trip;
        self.sites.iter().filter(is_within).map(|site| site.region)
    }

    /// Returns for how long no sample of a site has answered promptly. Returns `None` if there is none, and one begins now.
    pub(super) fn sample(&mut self, region: u16, now: Instant) -> Option<Duration> {
        let site = self.sites.iter_mut().find(|site| site.region == region)?;
        let age = site.sampled_at.map(|at| now.since(at));
        site.sampled_at.get_or_insert(now);
        age
    }

    pub(super) fn has_peers(&self) -> bool {
        !self.peers.is_empty()
    }

    pub(super) fn of_slowest_site(&self, now: Instant) -> Duration {
        let delays = self.sites.iter().map(|site| site.delay.allowance.at(now));
        delays.max().unwrap_or_default()
    }

    #[inline]
    pub(super) fn shared(&self, now: Instant) -> Duration {
        self.shared.at(now)
    }

    /// Returns the time over which late acks have shown the shared delay.
    pub(super) fn time_shown(&self) -> Duration {
        self.confirmed_at.since(self.shared_since)
    }

    /// Returns the usual round trip to a site, unless it has no record.
    pub(super) fn round_trip(&self, region: u16) -> Option<Duration> {
        self.site(region).map(|site| site.round_trip)
    }

    #[inline]
    fn site(&self, region: u16) -> Option<&Site> {
        self.sites.iter().find(|site| site.region == region)
    }

    /// Returns the record of a site. A new one begins with `round_trip`.
    #[inline]
    fn site_mut(&mut self, region: u16, round_trip: Duration) -> &mut Site {
        let known = self.sites.iter().position(|site| site.region == region);
        let index = known.unwrap_or_else(|| {
            self.sites.truncate(MAX_SITES - 1);
            self.sites.reserve_exact(1);
            self.sites.push(Site {
                region,
                round_trip,
                delay: SharedDelay::default(),
                queue: Allowance::default(),
                warned_until: Instant::ZERO,
                sampled_at: None,
            });
            self.sites.len() - 1
        });
        &mut self.sites[index]
    }

    /// Moves the usual round trip of a site towards a sample. It rises eight times as fast as it falls, so it
    /// follows a distant fifth of the members. A slow tenth raises it to no more than some tens of milliseconds.
    #[inline]
    pub(super) fn on_round_trip(&mut self, region: u16, round_trip: Duration) {
        let site = self.site_mut(region, round_trip);
        let before = site.round_trip;
        site.round_trip = round_trip.clamp(before - before / 12, before * 2 + TIMEOUT_MARGIN);
    }

    /// Allows a peer at least `delay`, if there is room for its record.
    #[cold]
    pub(super) fn on_late_peer(
        &mut self,
        addr: SocketAddr,
        delay: Duration,
        is_ailing: bool,
        now: Instant,
        probe_interval: Duration,
    ) {
        if self.peers.len() < MAX_PEERS || self.peers.contains_key(&addr.into()) {
            let peer = self.peers.entry(addr.into()).or_default();
            // The longer its round trips, the rarer is news from it.
            let memory = probe_interval.max(delay / 2) * PEER_MEMORY_PROBES;
            peer.allowance.raise(delay, memory, now);
            if is_ailing {
                peer.evidence = Allowance::default();
            } else {
                let memory = memory_of(delay, probe_interval);
                peer.evidence.raise(delay, memory, now);
                self.confirmed_at = now;
            }
            self.derive_shared(now);
        }
    }

    /// Notes that a peer has declared itself ailing, which explains its earlier acks too.
    pub(super) fn on_ailing_peer(&mut self, addr: SocketAddr, now: Instant) {
        if let Some(peer) = self.peers.get_mut(&addr.into()) {
            peer.evidence = Allowance::default();
            self.derive_shared(now);
        }
    }

    /// Notes that a member of a site needs `delay`. From the second one on, the whole site gets that. A new
    /// record begins with the `usual` round trip.
    #[cold]
    pub(super) fn on_late_site(
        &mut self,
        from: Place,
        delay: Duration,
        usual: Duration,
        now: Instant,
        probe_interval: Duration,
    ) {
        let site = self.site_mut(from.region, usual);
        site.delay.on_late(from.addr, delay, now, probe_interval);
        self.confirmed_at = now;
        self.derive_shared(now);
    }

    /// Allows a whole site at least `delay`, which another node has measured. A new record begins with the `usual` round trip.
    pub(super) fn on_slow_site(
        &mut self,
        region: u16,
        delay: Duration,
        usual: Duration,
        now: Instant,
        probe_interval: Duration,
    ) {
        let allowance = &mut self.site_mut(region, usual).delay.allowance;
        let delay = delay.max(allowance.at(now));
        allowance.raise(delay, memory_of(delay, probe_interval), now);
        self.derive_shared(now);
    }

    /// Remembers the warning of a site `until` then. A new record begins with the `usual` round trip.
    pub(super) fn on_warning(&mut self, region: u16, usual: Duration, until: Instant) {
        self.site_mut(region, usual).warned_until = until;
    }

    /// Notes that an ack from a site has met a queue of `delay`. A new record begins with the `usual` round trip.
    #[cold]
    pub(super) fn on_queue(
        &mut self,
        region: u16,
        delay: Duration,
        usual: Duration,
        now: Instant,
        probe_interval: Duration,
    ) {
        let memory = memory_of(delay, probe_interval);
        self.site_mut(region, usual).queue.raise(delay, memory, now);
    }

    /// Notes a prompt ack: neither its peer nor the link to its site is slow. Returns `true` if the site seemed so.
    #[inline]
    pub(super) fn on_prompt_ack(&mut self, from: Place, now: Instant) -> bool {
        let mut sites = self.sites.iter_mut();
        let site = sites.find(|site| site.region == from.region);
        let delay = site.map(|site| {
            site.sampled_at = None;
            core::mem::take(&mut site.delay)
        });
        let was_slow = delay.is_some_and(|delay| !delay.allowance.at(now).is_zero());
        if self.peers.remove(&from.addr.into()).is_some() || was_slow {
            self.derive_shared(now);
        }
        was_slow
    }

    pub(super) fn forget(&mut self, addr: SocketAddr, now: Instant) {
        if self.peers.remove(&addr.into()).is_some() {
            self.derive_shared(now);
        }
    }

    /// Forgets the peers whose delay has ended.
    pub(super) fn reap(&mut self, now: Instant) {
        self.peers
            .retain(|_, peer| !peer.allowance.at(now).is_zero());
        if self.peers.is_empty() {
            self.peers = BTreeMap::new();
        }
        self.derive_shared(now);
    }

    #[cold]
    fn derive_shared(&mut self, now: Instant) {
        if self.shared(now).is_zero() {
            self.shared_since = now;
        }
        self.shared = self.longest_of_two(now);
    }

    /// Returns the longest delay of a site, or the longest of which two peers are evidence.
    fn longest_of_two(&self, now: Instant) -> Allowance {
        let [mut longest, mut second] = [Allowance::default(); 2];
        for peer in self.peers.values().map(|it| it.evidence) {
            if peer.at(now) > longest.at(now) {
                [longest, second] = [peer, longest];
            } else if peer.at(now) > second.at(now) {
                second = peer;
            }
        }
        let sites = self.sites.iter().map(|site| site.delay.allowance);
        let shared = sites.chain([second]).max_by_key(|it| it.at(now));
        shared.unwrap_or_default()
    }
}
