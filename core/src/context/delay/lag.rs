//! The waits that follow from the records of late answers.
//!
//! A link waits for the *delay* of its peer. If that is long enough to fail a probe, it is also a *lag*, for which the
//! failure detector waits.

use core::net::SocketAddr;
use core::time::Duration;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::Place;
use crate::context::Cx;
use crate::context::budget::Site;
use crate::member::Profile;

impl Cx {
    /// Returns how long an ack from a peer may take because of queues. It is zero unless acks have been late or lost.
    #[inline]
    pub(crate) fn delay(&self, to: Place) -> Duration {
        self.peer_delay(to.addr).max(self.site_delay(to))
    }

    /// Returns the part of the [delay](Self::delay) that a peer or its whole site has shown. It does not depend on an outage.
    #[inline]
    pub(crate) fn own_delay(&self, to: Place) -> Duration {
        let of_site = self.delays.records.of_site(to.region, self.now);
        self.peer_delay(to.addr).max(of_site)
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
        let of_losses = self.delay_of_losses(Site(to.region));
        self.delay_of_queue_to_site(to).max(of_losses)
    }

    #[inline]
    fn delay_of_queue_to_site(&self, to: Place) -> Duration {
        let records = &self.delays.records;
        if !records.has_late_site(self.now) || records.is_spared(to, self.now) {
            return Duration::ZERO;
        }
        let whole = records.of_site(to.region, self.now);
        // A link that has caused an outage also loses packets, so this allows for a second try.
        whole.max(self.delay_of_part(to.region) * 2)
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

    /// Returns the part of the [lag](Self::lag) that queues have caused, and not losses.
    pub(crate) fn lag_in_queues(&self, to: Place) -> Duration {
        let of_site = self.delay_of_queue_to_site(to);
        self.lag_at(self.peer_delay(to.addr).max(of_site))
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

    /// Returns `true` if a peer is to be probed in its turn.
    ///
    /// Only one probe is in flight, so that of a lagging peer holds up all others for about twice
    /// the lag. It is made that much rarer, or a full link to another site would delay detection
    /// within this one.
    #[inline]
    pub(crate) fn takes_turn(&self, peer: &Profile) -> bool {
        let held_up = || self.lag(Place::of_member(peer)) * 2;
        !self.has_seen_trouble()
            || self.has_turn_within(self.params.probe_interval + held_up(), peer)
    }

    /// Returns `true` at random, for one in as many calls as `period` has probe intervals.
    fn has_turn_within(&self, period: Duration, peer: &Profile) -> bool {
        let turns = period.as_nanos() / self.params.probe_interval.as_nanos().max(1);
        let draw = xxh3_64_with_seed(&self.now.as_nanos().to_le_bytes(), self.id() ^ peer.id);
        u128::from(draw) % turns.max(1) == 0
    }

    /// Returns the recent round trip of a peer that lags by itself.
    pub(crate) fn late_round_trip(&self, peer: SocketAddr) -> Option<Duration> {
        Some(self.peer_lag(peer) / 2).filter(|it| !it.is_zero())
    }

    /// Returns the recent round trip of a site that lags.
    pub(crate) fn late_round_trip_of_site(&self, region: u16) -> Option<Duration> {
        let delay = self.delays.records.of_site(region, self.now);
        Some(self.lag_at(delay) / 2).filter(|it| !it.is_zero())
    }

    /// Returns the lag that a delay amounts to: all of it, or zero if acks still come in time.
    #[inline]
    pub(super) fn lag_at(&self, delay: Duration) -> Duration {
        // A delay is twice the round trip, so this compares the round trip with the probe timeout.
        if !delay.is_zero() && delay > self.params.probe_timeout * 2 {
            delay
        } else {
            Duration::ZERO
        }
    }
}
