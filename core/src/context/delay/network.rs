//! The cases in which the late acks of some peers count for others, because they may share a link that has no tag.
//!
//! Only an outage or a healed partition lets them delay work for a member that answers. Otherwise they hold back
//! repair, and the retransmissions and searches for members that are silent.

use core::time::Duration;

use super::allowance::memory_of;
use super::{MAX_LAG_PROBES, Place, queueing_limit};
use crate::context::Cx;
use crate::member::{Profile, region_at};

/// The most that one late answer adds to the delay of a queue. A single sick member thus delays little, and a full link
/// has many answers to show.
pub(super) const MAX_QUEUE_GROWTH: Duration = Duration::from_secs(1);

impl Cx {
    /// Notes that an ack has waited, perhaps in a queue that other members of its site share. That of a peer which is known to
    /// be late or ailing is no news, so a sick member does not keep this up.
    pub(crate) fn on_queue(&mut self, from: Place, round_trip: Duration) {
        if self.allows_for_delays() && self.peer_delay(from.addr).is_zero() {
            let before = self.delays.records.queue_of_site(from.region, self.now);
            let longest = self.longest_assumed_delay().min(before + MAX_QUEUE_GROWTH);
            let delay = self.delay_after(round_trip).min(longest);
            let (usual, interval) = (self.usual_round_trip(from), self.params.probe_interval);
            self.delays
                .records
                .on_queue(from.region, delay, usual, self.now, interval);
        }
    }

    /// Notes the round trip of a direct challenge. A full queue drops most acks, but a search sends several challenges.
    pub(crate) fn on_direct_response(&mut self, from: Place, round_trip: Duration) {
        if round_trip > self.usual_round_trip(from) * 2 + queueing_limit(self) / 2 {
            self.on_queue(from, round_trip);
        }
    }

    /// Returns the delay of a queue that an ack from the site of the member at `position` has just met. The link and the
    /// search for a silent peer wait that long, because it may be behind the same queue, which they would keep full.
    #[inline]
    pub(crate) fn queue_delay(&self, position: u64) -> Duration {
        self.delays
            .records
            .queue_of_site(region_at(position), self.now)
    }

    /// Returns `true` if a peer whose checksum differs is to get no offer this time. While a queue holds data back, most
    /// checksums differ and their repairs would keep it full. So each node offers about one in the time that it is expected to last.
    pub(crate) fn spares_queue(&self, peer: &Profile) -> bool {
        let delay = self.queue_delay(peer.position);
        let memory = memory_of(delay, self.params.probe_interval);
        !delay.is_zero() && !self.has_turn_within(memory, peer)
    }

    /// Returns the longest delay that a queue or a warning passes on to members that have shown none.
    pub(super) fn longest_assumed_delay(&self) -> Duration {
        self.params.probe_interval * MAX_LAG_PROBES / 2
    }

    /// Records an outage. During one, every member gets the delay that several peers have shown.
    pub(crate) const fn on_outage(&mut self) {
        self.delays.outage_at = Some(self.now);
    }

    /// Returns `true` if acks have shown that the link to some site is full.
    pub(crate) fn has_full_link(&self) -> bool {
        !self.lag_of_full_link().is_zero()
    }

    fn lag_of_full_link(&self) -> Duration {
        let slowest = self.delays.records.of_slowest_site(self.now);
        match self.doubts_network() {
            true => self.lag_at(slowest.max(self.shared_delay())),
            false => self.lag_at(slowest),
        }
    }

    /// Returns `true` if the link to some site is full, or is expected to fill.
    pub(crate) fn may_have_full_link(&self) -> bool {
        self.expects_lag() || self.has_full_link()
    }

    /// Returns how long this many probes take over a full link, if there is one. It is for waits without a single peer.
    #[inline]
    pub(crate) fn time_of_probes(&self, probes: u32) -> Duration {
        (self.params.probe_interval + self.lag_of_full_link()) * probes
    }

    /// Returns the longest delay that several peers have shown, or that a warning stands for.
    #[inline]
    pub(super) fn shared_delay(&self) -> Duration {
        let records = &self.delays.records;
        let shown = records.shared(self.now);
        match records.has_warning(self.now) {
            true => shown.max(self.longest_assumed_delay()),
            false => shown,
        }
    }

    /// Returns `true` if the delay of some peers may be that of others in their site which answer promptly.
    pub(super) fn doubts_network(&self) -> bool {
        self.expects_lag() || self.is_in_outage()
    }

    #[inline]
    pub(crate) fn is_in_outage(&self) -> bool {
        self.is_recent(self.delays.outage_at)
    }

    /// Returns `true` while the backlog of a partition may fill a slow link. The first late ack would come after the
    /// suspicions. Neither plain SWIM nor a fixed detection time allows for that.
    #[inline]
    pub(super) fn expects_lag(&self) -> bool {
        self.partition.is_healing(self)
            && self.params.lifeguard.suspicion
            && self.params.suspicion_max_mult > 0
            && !self.ignores_lag
    }
}
