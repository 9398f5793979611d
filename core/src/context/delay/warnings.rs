//! Tells a large cluster about the delay of a site, which only a few of its nodes have measured.
//!
//! A full link drops most acks, and the rest take seconds. Some nodes would thus see no late one before a suspicion
//! ends. A warning counts like the late acks of two members of that site. In a node's own site, prompt acks would end that at
//! once, so there it counts only in an outage, or across a partition that has just healed.

use core::time::Duration;

use super::{MAX_LAG_PROBES, PEER_MEMORY_PROBES};
use crate::context::Cx;
use crate::time::Instant;

/// The lag that a node has measured towards the members of a region.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Warning {
    pub(crate) region: u16,
    /// Only version 0.1.5 reads this. Later ones allow a fixed delay.
    pub(crate) lag: Duration,
}

/// What a node does about a full link.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Step {
    /// Pings random members of a region. Sick members attract retries, so the late acks so far may all be theirs.
    Sample(u16),
    Warn(Warning),
}

impl Cx {
    /// Returns `true` if the ack that has just arrived was prompt, which shows that this node is not the cause of a lag. The
    /// late acks that end a pause come all at once, so those of a full link must have kept coming for a probe timeout.
    #[inline]
    pub(crate) fn has_found_full_link(&self) -> bool {
        let records = &self.delays.records;
        !self.lag_at(records.shared(self.now)).is_zero()
            && self.delays.prompt_at == self.now
            && records.time_shown() >= self.params.probe_timeout
    }

    /// Returns the step that a [full link](Self::has_found_full_link) calls for in a cluster of `members`, if any.
    #[cold]
    pub(crate) fn take_step(&mut self, own_region: u16, members: usize) -> Option<Step> {
        if !self.may_speak_among(members) {
            return None;
        }
        let mut warning = self.warning_of_network(own_region);
        if let Some(of_site) = self.warning_of_other_site(own_region) {
            match self.delays.records.sample(of_site.region, self.now) {
                None => return Some(Step::Sample(of_site.region)),
                Some(age) if age >= self.params.probe_timeout => warning = Some(of_site),
                Some(_) => {}
            }
        }
        self.on_warning(warning?.region, own_region);
        warning.map(Step::Warn)
    }

    /// Returns the lag of another site that usually answers in time. One that is always late needs no warning. This node may be
    /// the cause itself if it is ailing, or if acks from its own site have waited too.
    fn warning_of_other_site(&self, own_region: u16) -> Option<Warning> {
        let records = &self.delays.records;
        if self.is_ailing(self.addr) || !records.queue_of_site(own_region, self.now).is_zero() {
            return None;
        }
        records
            .sites_within(self.params.probe_timeout)
            .filter(|region| *region != own_region)
            .map(|region| Warning {
                region,
                lag: self.lag_at(records.of_site(region, self.now)),
            })
            .find(|it| !it.lag.is_zero() && !records.has_warning_of(it.region, self.renewed_by()))
    }

    /// Returns the lag of a link that may have no tag, if the network is to blame for it.
    fn warning_of_network(&self, own_region: u16) -> Option<Warning> {
        let records = &self.delays.records;
        let lag = self.lag_at(records.shared(self.now));
        let is_due =
            self.doubts_network() && !lag.is_zero() && !records.has_warning(self.renewed_by());
        is_due.then_some(Warning {
            region: own_region,
            lag,
        })
    }

    /// Returns when a warning that is sent now will have crossed the full link. The previous one must last until then.
    fn renewed_by(&self) -> Instant {
        self.now + self.params.probe_interval * MAX_LAG_PROBES
    }

    /// Handles a warning of the members of a region. Its lag does not matter, because a queue that is filling soon exceeds it.
    pub(crate) fn on_warning(&mut self, region: u16, own_region: u16) {
        self.on_sign_of_load();
        let interval = self.params.probe_interval;
        let delay = self.longest_assumed_delay();
        let usual = self.usual_round_trip_of(region);
        let is_other_site = region != own_region && self.allows_for_delays();
        let records = &mut self.delays.records;
        records.on_warning(region, usual, self.now + interval * PEER_MEMORY_PROBES);
        if is_other_site {
            records.on_slow_site(region, delay, usual, self.now, interval);
        }
    }
}

#[cfg(test)]
impl Cx {
    /// Handles a warning in a cluster without regions.
    pub(crate) fn warn_of_own_site(&mut self) {
        let region = crate::member::UNTAGGED;
        self.on_warning(region, region);
    }
}
