//! What acks have shown about each late peer, and about each site.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::allowance::{Allowance, SharedDelay};
use super::key::AddressKey;
use super::spared::Spared;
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
    /// The delay that some of its members share, while others may be prompt. Only a prompt ack from
    /// one of the late ones ends it.
    partial: SharedDelay,
    /// When the last warning of this site ends.
    warned_until: Instant,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Records {
    /// The peers whose last ack was late, unless their site explained that.
    peers: BTreeMap<AddressKey, Allowance>,
    /// Those of them that have had no second ping. They may only have paused.
    untested: BTreeSet<AddressKey>,
    sites: Vec<Site>,
    pub(super) spared: Spared,
}

impl Records {
    #[inline]
    pub(super) fn of_peer(&self, addr: SocketAddr, now: Instant) -> Duration {
        self.peers
            .get(&addr.into())
            .map_or(Duration::ZERO, |peer| peer.at(now))
    }

    #[inline]
    pub(super) fn of_site(&self, region: u16, now: Instant) -> Duration {
        self.site(region)
            .map_or(Duration::ZERO, |site| site.delay.allowance.at(now))
    }

    /// Returns the delay that some members of a site have shown, however promptly others answer.
    #[inline]
    pub(super) fn of_part_of_site(&self, region: u16, now: Instant) -> Duration {
        self.site(region)
            .map_or(Duration::ZERO, |site| site.partial.allowance.at(now))
    }

    /// Returns `true` if a peer has answered promptly while a part of its site is late.
    #[inline]
    pub(super) fn is_spared(&self, peer: Place, now: Instant) -> bool {
        self.spared.contains(peer.addr) && !self.of_part_of_site(peer.region, now).is_zero()
    }

    /// Returns `false` if no site has a delay of any kind.
    #[inline]
    pub(super) fn has_late_site(&self, now: Instant) -> bool {
        self.sites.iter().any(|site| {
            now < site.warned_until
                || !site.delay.allowance.at(now).is_zero()
                || !site.partial.allowance.at(now).is_zero()
        })
    }

    /// Returns the sites whose late acks keep coming.
    ///
    /// Those of several members must have spanned at least `time`, and the last must have come at
    /// or after `after`.
    pub(super) fn late_for(
        &self,
        time: Duration,
        after: Instant,
        now: Instant,
    ) -> impl Iterator<Item = u16> {
        let is_late = move |site: &&Site| site.partial.has_lasted(time, after, now);
        self.sites.iter().filter(is_late).map(|site| site.region)
    }

    pub(super) fn regions(&self) -> impl Iterator<Item = u16> {
        self.sites.iter().map(|site| site.region)
    }

    pub(super) fn has_warning_of(&self, region: u16, at: Instant) -> bool {
        self.site(region).is_some_and(|site| at < site.warned_until)
    }

    /// Returns the peers that have a record, with their delays.
    pub(super) fn late_peers(&self, now: Instant) -> impl Iterator<Item = (AddressKey, Duration)> {
        self.peers.iter().map(move |(key, it)| (*key, it.at(now)))
    }

    pub(super) fn peer_count(&self) -> usize {
        self.peers.len()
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
                warned_until: Instant::ZERO,
                partial: SharedDelay::default(),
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
        // This tracks a high quantile without storing samples. With a mean, the new links to the
        // distant members of an untagged cluster would time out before their first ack.
        site.round_trip = round_trip.clamp(before - before / 12, before * 2 + TIMEOUT_MARGIN);
    }

    /// Allows a peer at least `delay`, if there is room for its record.
    #[cold]
    pub(super) fn on_late_peer(
        &mut self,
        addr: SocketAddr,
        delay: Duration,
        now: Instant,
        probe_interval: Duration,
    ) {
        if self.peers.len() < MAX_PEERS || self.peers.contains_key(&addr.into()) {
            let peer = self.peers.entry(addr.into()).or_default();
            // The longer its round trips, the rarer is news from it.
            let memory = probe_interval.max(delay / 2) * PEER_MEMORY_PROBES;
            peer.raise(delay, memory, now);
        }
    }

    /// Notes that a late peer gets no second ping. The prompt answer of any other late peer then stands for its own.
    pub(super) fn on_untested(&mut self, addr: SocketAddr) {
        if self.peers.contains_key(&addr.into()) {
            self.untested.insert(addr.into());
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
    }

    /// Notes that a member needs `delay`, which counts for
    /// [a part of its site](Self::of_part_of_site) from the second member on.
    #[cold]
    pub(super) fn on_late_part(
        &mut self,
        from: Place,
        delay: Duration,
        usual: Duration,
        now: Instant,
        probe_interval: Duration,
    ) {
        self.spared.on_late_ack(from.addr);
        let site = self.site_mut(from.region, usual);
        site.partial.on_late(from.addr, delay, now, probe_interval);
    }

    /// Notes that a peer has declared itself ailing, which explains its late acks better than a shared link.
    pub(super) fn on_ailing_peer(&mut self, addr: SocketAddr) {
        for site in self
            .sites
            .iter_mut()
            .filter(|it| it.partial.stems_from(addr))
        {
            site.partial = SharedDelay::default();
        }
    }

    /// Remembers the warning of a site `until` then. A new record begins with the `usual` round trip.
    pub(super) fn on_warning(&mut self, region: u16, usual: Duration, until: Instant) {
        self.site_mut(region, usual).warned_until = until;
    }

    /// Notes a prompt ack: neither its peer nor the link to its site is slow. Returns `true` if the site seemed so.
    #[inline]
    pub(super) fn on_prompt_ack(&mut self, from: Place, now: Instant) -> bool {
        let was_late = self.peers.remove(&from.addr.into()).is_some();
        if was_late {
            // These have had no ping of their own, and could stay late long after a shared pause.
            for peer in core::mem::take(&mut self.untested) {
                self.peers.remove(&peer);
            }
        }
        let Some(site) = self.sites.iter_mut().find(|it| it.region == from.region) else {
            return false;
        };
        // Only a peer that was behind the queue can show that it has drained.
        if was_late || site.partial.stems_from(from.addr) {
            site.partial = SharedDelay::default();
            self.spared = Spared::default();
        } else if !site.partial.allowance.at(now).is_zero() {
            self.spared.on_prompt_ack(from.addr);
        }
        !core::mem::take(&mut site.delay).allowance.at(now).is_zero()
    }

    #[inline]
    pub(super) fn forget(&mut self, addr: SocketAddr) {
        self.peers.remove(&addr.into());
    }

    /// Forgets the peers whose delay has ended.
    pub(super) fn reap(&mut self, now: Instant) {
        self.peers.retain(|_, peer| !peer.at(now).is_zero());
        self.untested.retain(|peer| self.peers.contains_key(peer));
        if self.peers.is_empty() {
            (self.peers, self.untested, self.spared) = Default::default();
        }
    }
}
