//! A link's round-trip estimate (RFC 6298) and congestion window (AIMD, as in RFC 5681).

use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::time::Instant;

/// The least that a timeout adds to the round-trip time. It absorbs scheduling delays.
pub(super) const TIMEOUT_MARGIN: Duration = Duration::from_millis(20);

/// Acks that are this many times closer together than their packets have waited for a paused peer.
const BACKLOG_FACTOR: u32 = 8;

const MIN_WINDOW: u32 = 4;
const INITIAL_WINDOW: u32 = 16;
const MAX_WINDOW: u32 = 128;

/// When a packet was sent, and when its ack arrived.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Flight {
    pub(super) sent: Instant,
    pub(super) acked: Instant,
}

impl Flight {
    /// Returns `true` if the peer has acknowledged two packets at once that were sent a timeout apart. That is
    /// how a pause ends, whereas on a slow path the acks are as far apart as the packets.
    fn is_backlog_with(self, earlier: Self) -> bool {
        let sent_apart = (self.sent.since(earlier.sent)).max(earlier.sent.since(self.sent));
        sent_apart >= TIMEOUT_MARGIN
            && self.acked.since(earlier.acked) * BACKLOG_FACTOR < sent_apart
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct RoundTrip {
    smoothed: Duration,
    variation: Duration,
    sampled: bool,
    latest: Option<Flight>,
}

impl RoundTrip {
    /// Returns an estimate that the first sample replaces.
    pub(super) fn guess(round_trip: Duration) -> Self {
        Self {
            smoothed: round_trip,
            variation: round_trip / 4,
            sampled: false,
            latest: None,
        }
    }

    /// Learns from an ack. A pause says nothing about the path, so after one the estimate starts again from
    /// `expected`.
    pub(super) fn on_ack(&mut self, flight: Flight, expected: Duration) {
        match self.latest.is_some_and(|it| flight.is_backlog_with(it)) {
            true => *self = Self::guess(expected),
            false => self.sample(flight.acked.since(flight.sent)),
        }
        self.latest = Some(flight);
    }

    fn sample(&mut self, round_trip: Duration) {
        if self.sampled {
            self.variation = (self.variation * 3 + self.smoothed.abs_diff(round_trip)) / 4;
            self.smoothed = (self.smoothed * 7 + round_trip) / 8;
        } else {
            *self = Self::guess(round_trip);
            self.sampled = true;
        }
    }

    /// Returns the smoothed round-trip time; zero before the first sample.
    pub(super) const fn measured(&self) -> Duration {
        if self.sampled {
            self.smoothed
        } else {
            Duration::ZERO
        }
    }

    pub(super) fn timeout(&self) -> Duration {
        self.smoothed + (self.variation * 4).max(TIMEOUT_MARGIN)
    }
}

/// How many packets may be in flight.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Window {
    packets: u32,
    /// Acks since the window last changed; `None` during slow start.
    acks: Option<u32>,
}

impl Default for Window {
    fn default() -> Self {
        Self {
            packets: INITIAL_WINDOW,
            acks: None,
        }
    }
}

impl Window {
    pub(super) const fn packets(&self) -> usize {
        self.packets as usize
    }

    pub(super) fn on_ack(&mut self) {
        self.acks = self.acks.map(|acks| (acks + 1) % self.packets);
        if self.acks.is_none_or(|acks| acks == 0) {
            self.packets = (self.packets + 1).min(MAX_WINDOW);
        }
    }

    pub(super) fn on_loss(&mut self) {
        self.packets = (self.packets / 2).max(MIN_WINDOW);
        self.acks = Some(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXPECTED: Duration = Duration::from_millis(1);

    /// Returns the estimate after a packet and its retransmissions, each acknowledged at the time in
    /// milliseconds that `acked` returns for that of its sending.
    fn estimate(acked: impl Fn(u64) -> u64) -> RoundTrip {
        let mut estimate = RoundTrip::guess(EXPECTED);
        for sent in [0, 21, 42, 63, 84, 126, 210] {
            let flight = Flight {
                sent: Instant::from_millis(sent),
                acked: Instant::from_millis(acked(sent)),
            };
            estimate.on_ack(flight, EXPECTED);
        }
        estimate
    }

    #[test]
    fn a_slow_path_raises_the_timeout_and_a_pause_does_not() {
        let slow = estimate(|sent| sent + 300);
        assert_eq!(slow.measured(), Duration::from_millis(300));
        let paused = estimate(|_| 300);
        assert_eq!(paused.timeout(), EXPECTED + TIMEOUT_MARGIN);
    }

    #[test]
    fn a_loss_halves_the_window_and_a_window_of_acks_adds_one_packet() {
        let mut window = Window::default();
        (0..16).for_each(|_| window.on_ack());
        assert_eq!(window.packets(), 32);
        window.on_loss();
        (0..15).for_each(|_| window.on_ack());
        assert_eq!(window.packets(), 16);
        window.on_ack();
        assert_eq!(window.packets(), 17);
        (0..8).for_each(|_| window.on_loss());
        assert_eq!(window.packets(), MIN_WINDOW as usize);
    }
}
