//! A delay that timeouts allow for, until it is no longer confirmed.

use core::net::SocketAddr;
use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::time::Instant;

/// Probe intervals, and delays, for which a shared delay is expected to last.
const MEMORY_PROBES: u32 = 3;

/// Returns how long a queue with this delay is expected to last. The longer the delay, the rarer are the acks that confirm it.
fn memory_of(delay: Duration, probe_interval: Duration) -> Duration {
    (probe_interval + delay) * MEMORY_PROBES
}

/// How long an answer may take, and until when that holds.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct Allowance {
    until: Instant,
    delay: Duration,
}

impl Allowance {
    /// Returns the delay, or zero if it has ended.
    #[inline]
    pub(super) fn at(self, now: Instant) -> Duration {
        if now < self.until {
            self.delay
        } else {
            Duration::ZERO
        }
    }

    /// Allows at least `delay` for the time of `memory`. A longer delay shrinks in steps.
    pub(super) fn raise(&mut self, delay: Duration, memory: Duration, now: Instant) {
        self.delay = delay.max(self.at(now) * 3 / 4);
        self.until = now + memory;
    }
}

/// A delay that two peers have shown. Others behind the same link probably share it.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub(super) struct SharedDelay {
    pub(super) allowance: Allowance,
    /// The peer that was late last, and when.
    latest: Option<(SocketAddr, Instant)>,
    /// The other peer that was late before that one. The first may have fallen silent, and then cannot end the delay.
    previous: Option<SocketAddr>,
    /// Since when there has been a delay without a break.
    since: Instant,
}

impl SharedDelay {
    /// Returns `true` if there is a delay, late acks have confirmed it over at least `time`, and the last came after `after`.
    pub(super) fn has_lasted(&self, time: Duration, after: Instant, now: Instant) -> bool {
        let confirms = |(_, at): (SocketAddr, Instant)| at.since(self.since) >= time && at >= after;
        !self.allowance.at(now).is_zero() && self.latest.is_some_and(confirms)
    }

    /// Returns `true` if this peer is one of the last two that were late.
    pub(super) fn stems_from(&self, peer: SocketAddr) -> bool {
        self.latest.is_some_and(|(latest, _)| latest == peer) || self.previous == Some(peer)
    }

    /// Notes that a peer needs `delay`.
    pub(super) fn on_late(
        &mut self,
        peer: SocketAddr,
        delay: Duration,
        now: Instant,
        probe_interval: Duration,
    ) {
        let memory = memory_of(delay, probe_interval);
        // One late peer may be sick or paused. Only a second one points to a link that they share.
        let is_shared = self
            .latest
            .is_some_and(|(other, at)| other != peer && now.since(at) < memory);
        if is_shared {
            if self.allowance.at(now).is_zero() {
                self.since = now;
            }
            self.allowance.raise(delay, memory, now);
        }
        if let Some((other, _)) = self.latest.filter(|&(other, _)| other != peer) {
            self.previous = Some(other);
        }
        self.latest = Some((peer, now));
    }
}
