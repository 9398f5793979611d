//! Tells a large cluster about a full link, which only a few of its nodes have measured.
//!
//! A full link drops most acks, and the rest take seconds. Some nodes would thus see no late one before a suspicion
//! ends. A warning stands in for those acks, and like them it counts only during [an outage](super::network).

use core::time::Duration;

use super::MAX_LAG_PROBES;
use crate::context::Cx;

/// Probe intervals for which a warning holds. While the link stays full, the next one follows after half of that.
const WARNING_PROBES: u32 = 2 * MAX_LAG_PROBES;

/// Probe intervals for which a late ack is recent enough to warn of it.
const FRESH_PROBES: u32 = 6;

/// The lag that a node has measured towards the members of a region.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Warning {
    pub(crate) region: u16,
    /// Only version 0.1.5 reads this. Later ones allow a fixed delay, because a queue that is filling soon exceeds it.
    pub(crate) lag: Duration,
}

impl Cx {
    /// Returns the warning to broadcast to a cluster of `members`, if one is due.
    #[inline]
    pub(crate) fn take_warning(&mut self, members: usize) -> Option<Warning> {
        // This node must not be the cause itself: the ack that has just arrived was prompt, and it is not ailing.
        if !self.is_in_outage() || self.delays.prompt_at != self.now || self.is_ailing(self.addr) {
            return None;
        }
        let records = &self.delays.records;
        // A node remembers a delay for long after the queue has drained, and must not keep the cluster waiting for that.
        let recently = self.now - self.params.probe_interval * FRESH_PROBES;
        // The late acks that end a pause come all at once. Those of a full link keep coming.
        let warning = records
            .late_for(self.params.probe_timeout, recently, self.now)
            .filter(|region| self.needs_warning_of(*region))
            .map(|region| Warning {
                region,
                lag: self.lag_at(records.of_part_of_site(region, self.now)),
            })
            .find(|warning| !warning.lag.is_zero() && self.may_speak_among(members))?;
        self.on_warning(warning.region);
        Some(warning)
    }

    /// Returns `true` unless the last warning of a region lasts until another could have crossed the full link.
    pub(crate) fn needs_warning_of(&self, region: u16) -> bool {
        let arrival = self.now + self.params.probe_interval * MAX_LAG_PROBES;
        !self.delays.records.has_warning_of(region, arrival)
    }

    /// Handles a warning of the members of a region.
    pub(crate) fn on_warning(&mut self, region: u16) {
        let until = self.now + self.params.probe_interval * WARNING_PROBES;
        let usual = self.usual_round_trip_of(region);
        self.delays.records.on_warning(region, usual, until);
    }
}
