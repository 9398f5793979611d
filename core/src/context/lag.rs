//! Delays that the acks of several peers have shown, and that other timeouts therefore allow for.

use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::Cx;
use super::peer::PeerId;
use crate::time::Instant;

/// Probe intervals for which a shared delay is expected to last.
const MEMORY_PROBES: u32 = 3;

/// Acks that are closer together than this have waited for this node, not for the network.
const SIMULTANEOUS: Duration = Duration::from_millis(20);

/// The most that [`Cx::lag`] adds to a timeout, in probe intervals.
const MAX_LAG_PROBES: u32 = 4;

/// A delay that several links have met. The others probably share it, before they have samples of their own.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct SharedDelay {
    pub(crate) allowance: Allowance,
    /// The peer and the time of the latest ack that has waited.
    latest: Option<(PeerId, Instant)>,
}

/// What is added to a timeout, and until when.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(crate) struct Allowance {
    until: Instant,
    delay: Duration,
}

impl Allowance {
    /// Returns the delay for a packet that was sent at `sent`.
    #[inline]
    pub(crate) fn at(self, sent: Instant) -> Duration {
        if sent < self.until {
            self.delay
        } else {
            Duration::ZERO
        }
    }

    /// Allows at least `delay` from `now` on.
    pub(crate) fn raise(&mut self, delay: Duration, now: Instant, probe_interval: Duration) {
        self.delay = delay.max(self.at(now) * 3 / 4);
        // The longer the delay, the rarer are the acks that renew it.
        self.until = now + (probe_interval + self.delay) * MEMORY_PROBES;
    }
}

impl SharedDelay {
    /// Notes an ack that has `waited` unusually long.
    pub(crate) fn on_late_ack(
        &mut self,
        peer: PeerId,
        waited: Duration,
        now: Instant,
        probe_interval: Duration,
    ) {
        // One late peer has paused. If several acks arrive at once, this node has.
        let is_shared = self.latest.is_some_and(|(other, at)| {
            other != peer && (SIMULTANEOUS..probe_interval * MEMORY_PROBES).contains(&now.since(at))
        });
        if is_shared {
            self.allowance.raise(waited * 2, now, probe_interval);
        }
        self.latest = Some((peer, now));
    }
}

impl Cx {
    /// Notes the round trip of a link's packet, or of a probe.
    pub(crate) fn on_round_trip(&mut self, peer: PeerId, round_trip: Duration) {
        let interval = self.params.probe_interval;
        if round_trip > self.params.probe_timeout {
            let waited = round_trip.min(interval * MAX_LAG_PROBES / 2);
            self.lag.on_late_ack(peer, waited, self.now, interval);
        }
    }

    /// Returns how much longer probes wait, because acks take longer than a probe timeout. It is zero on a network
    /// that fits the settings.
    ///
    /// A timeout on a full link must mean less load. Otherwise late probes raise suspicions, whose gossip and path
    /// searches keep the link full.
    #[inline]
    pub(crate) fn lag(&self) -> Duration {
        self.lag.allowance.at(self.now)
    }

    /// Returns the time of this many probes, at the present [lag](Self::lag).
    pub(crate) fn time_of_probes(&self, probes: u32) -> Duration {
        (self.params.probe_interval + self.lag()) * probes
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn late_acks_of_two_peers_at_different_times_are_a_lag_for_a_while() {
        let lags = |round_trip: u64, acks: [(PeerId, u64); 2]| {
            let mut cx = Cx::alone(crate::Config::lan());
            for (peer, millis) in acks {
                cx.now = Instant::from_millis(millis);
                cx.on_round_trip(peer, Duration::from_millis(round_trip));
            }
            [cx.now, cx.now + Duration::from_secs(15)].map(|now| {
                cx.now = now;
                cx.lag().as_millis()
            })
        };
        let apart = [(1, 1_000), (2, 1_100)];
        assert_eq!(lags(600, apart), [1_200, 0]);
        assert_eq!(lags(60_000, apart), [4_000, 0]);
        assert_eq!(lags(400, apart), [0, 0]);
        assert_eq!(lags(600, [(1, 1_000), (1, 1_100)]), [0, 0]);
        assert_eq!(lags(600, [(1, 1_000), (2, 1_000)]), [0, 0]);
    }
}
