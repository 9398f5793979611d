//! A link's round-trip estimate (RFC 6298) and congestion window (AIMD, as in RFC 5681).

use core::time::Duration;

use serde::{Deserialize, Serialize};

/// The least that a timeout adds to the round-trip time. It absorbs scheduling delays.
pub(super) const TIMEOUT_MARGIN: Duration = Duration::from_millis(20);

const MIN_WINDOW: u32 = 4;
const INITIAL_WINDOW: u32 = 16;
const MAX_WINDOW: u32 = 128;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct RoundTrip {
    smoothed: Duration,
    variation: Duration,
    sampled: bool,
}

impl RoundTrip {
    /// Returns an estimate that the first sample replaces.
    pub(super) fn guess(round_trip: Duration) -> Self {
        Self {
            smoothed: round_trip,
            variation: round_trip / 4,
            sampled: false,
        }
    }

    pub(super) fn sample(&mut self, round_trip: Duration) {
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
