//! Outages, during which the late acks of some members lengthen the timeouts towards all others.
//!
//! Without `region` tags, the prompt acks of near members hide a full link to the rest, whose
//! members would then be marked as failed. Three things suggest such a link: many suspects at once,
//! several suspects beside many peers that lag, and the return of many failed members.

use core::time::Duration;

use super::{MAX_LAG_PROBES, Place};
use crate::context::Cx;
use crate::context::budget::Site;

/// Probe intervals for which an outage outlasts its suspects. Probes are rare during one, so a shorter time would end it
/// while the link is still full.
const OUTAGE_PROBES: u32 = 30;

/// Probe intervals for which the end of a partition counts as an outage. A slow link takes that
/// long to carry the backlog.
const REUNION_PROBES: u32 = 120;

/// The usual round trip from which the members of one site are probably in several places.
const LONGEST_LOCAL_ROUND_TRIP: Duration = Duration::from_millis(10);

/// The most members that are taken to be sick at once, each for a reason of its own. A large cluster allows for more suspects.
pub(crate) const MAX_SICK_MEMBERS: usize = 4;

impl Cx {
    /// Returns `true` if more peers lag than chance explains. Those that say that they are ailing have an explanation, and do not count.
    ///
    /// A warning is no such sign. Its sender may be one of a few distant members, to which all others seem late.
    pub(crate) fn has_sign_of_full_link(&self) -> bool {
        let records = &self.delays.records;
        let mut lagging = records.late_peers(self.now).filter(|&(peer, delay)| {
            !self.lag_at(delay).is_zero() && !self.delays.ailing.has_declared(peer)
        });
        lagging.nth(MAX_SICK_MEMBERS).is_some()
    }

    /// Returns `true` if a packet to a member would probably wait in a queue.
    ///
    /// The members of another site share a link. In this node's own site, a few slow members can keep the budget empty,
    /// or look like an outage, and neither must cut the others off from repair. That a member is ailing does not count, because
    /// its declaration outlasts the trouble by minutes.
    pub(crate) fn is_behind_queue(&self, member: Place) -> bool {
        match Site(member.region) {
            site if site == self.site => self.answers_late(member),
            site => self.is_congested(site),
        }
    }

    /// Returns `true` if the acks of a member have been late, or those of its whole site.
    pub(crate) fn answers_late(&self, member: Place) -> bool {
        let records = &self.delays.records;
        let own = records.of_peer(member.addr, self.now);
        let shared = records.of_site(member.region, self.now);
        !own.max(shared).is_zero()
    }

    /// Returns `true` if the budget of a site is congested, and some acks have been late. A missing answer is then probably
    /// waiting in a queue.
    pub(crate) fn expects_queue(&self, site: Site) -> bool {
        self.has_late_peers() && self.is_congested(site)
    }

    /// Returns `true` if the budget of a site is congested, and silence alone does not explain that.
    pub(crate) fn may_be_full(&self, site: Site) -> bool {
        self.is_congested(site) && self.has_seen_trouble()
    }

    /// Returns how long a link allows for queues.
    ///
    /// The delay of other members counts only while the budget is congested, and a retry would have to wait for it anyway. An
    /// outage lasts longer, and the members behind a dead forwarder must not wait throughout that.
    pub(crate) fn delay_of_link(&self, to: Place) -> Duration {
        let own = self.own_delay(to);
        match self.expects_queue(Site(to.region)) {
            true => own.max(self.delays.records.of_part_of_site(to.region, self.now)),
            false => own,
        }
    }

    /// Returns `true` if the round trips within this node's site are too long for a local network.
    pub(crate) fn is_spread_out(&self) -> bool {
        self.usual_round_trip_of(self.site.0) >= LONGEST_LOCAL_ROUND_TRIP
    }

    /// Returns `true` if the path to a member of `site` may leave this node's local network.
    pub(crate) fn may_cross_link(&self, site: Site) -> bool {
        site != self.site || self.is_spread_out()
    }

    /// Records that many members are in trouble at once.
    pub(crate) fn on_outage(&mut self) {
        self.extend_outage(OUTAGE_PROBES);
    }

    /// Records that many failed members have returned at once. Their backlog may fill the link that had failed.
    pub(crate) fn on_reunion(&mut self) {
        self.extend_outage(REUNION_PROBES);
    }

    /// Returns `true` while a slow link may still be carrying the backlog of a partition.
    pub(crate) fn is_healing(&self) -> bool {
        let time = self.time_of_probes(REUNION_PROBES);
        self.partition.has_reunited(time, self)
    }

    fn extend_outage(&mut self, probes: u32) {
        let until = self.now + self.params.probe_interval * probes;
        self.delays.outage_until = self.delays.outage_until.max(until);
    }

    #[inline]
    pub(crate) fn is_in_outage(&self) -> bool {
        self.now < self.delays.outage_until
    }

    /// Returns the delay that any member of a region may have during an outage: what some of them have shown, or what a
    /// warning stands for.
    #[inline]
    pub(super) fn delay_of_part(&self, region: u16) -> Duration {
        if !self.is_in_outage() {
            return Duration::ZERO;
        }
        let records = &self.delays.records;
        let shown = records.of_part_of_site(region, self.now);
        let delay = match records.has_warning_of(region, self.now) {
            true => shown.max(self.delay_of_warning()),
            false => shown,
        };
        // A few members with thin uplinks look like a full link too. A fixed detection time has no room to wait for them.
        match self.params.suspicion_max_mult {
            0 => delay.min(self.params.probe_interval),
            _ => delay,
        }
    }

    /// Returns the part of a member's lag that it has shown itself, or that its whole site has. It does not depend on an outage.
    pub(crate) fn own_lag(&self, member: Place) -> Duration {
        self.lag_at(self.own_delay(member))
    }

    /// Returns the delay that a warning stands for.
    pub(crate) fn delay_of_warning(&self) -> Duration {
        self.params.probe_interval * MAX_LAG_PROBES / 2
    }

    /// Returns `true` if acks have shown that the link to some site is full.
    pub(crate) fn has_full_link(&self) -> bool {
        !self.lag_of_full_link().is_zero()
    }

    fn lag_of_full_link(&self) -> Duration {
        let records = &self.delays.records;
        if !records.has_late_site(self.now) {
            return Duration::ZERO;
        }
        let delay = |region| {
            records
                .of_site(region, self.now)
                .max(self.delay_of_part(region))
        };
        self.lag_at(records.regions().map(delay).max().unwrap_or_default())
    }

    /// Returns this many probe intervals, each lengthened by the lag of a full link if there is
    /// one.
    ///
    /// This is for waits that do not depend on a single peer.
    #[inline]
    pub(crate) fn time_of_probes(&self, probes: u32) -> Duration {
        (self.params.probe_interval + self.lag_of_full_link()) * probes
    }
}
