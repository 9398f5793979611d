//! A link's round-trip estimate (RFC 6298) and congestion window.
//!
//! The window halves on a loss (RFC 5681), and also when packets wait in a queue on their path, like LEDBAT's
//! (RFC 6817). Probes share that queue, so a link that waited for losses would make members fail.

use core::time::Duration;

use serde::{Deserialize, Serialize};

use crate::context::delay::TIMEOUT_MARGIN;
use crate::time::Instant;

/// A peer has paused if its acks are this many times closer together than their packets were.
const BACKLOG_FACTOR: u32 = 8;

/// Losses alone do not shrink a window below this, because they may be random.
const MIN_WINDOW: u32 = 4;
const INITIAL_WINDOW: u32 = 16;
pub(super) const MAX_WINDOW: u32 = 128;

/// How often a window of one packet can be halved further, by waiting between packets.
const MAX_THINNING: u8 = 3;

/// What an ack contributes to the growth of a window if there is no queue.
const FULL_CREDIT: u32 = 16;

/// When a packet was sent, and when its ack arrived.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(super) struct Flight {
    pub(super) sent: Instant,
    pub(super) acked: Instant,
}

impl Flight {
    pub(super) fn round_trip(self) -> Duration {
        self.acked.since(self.sent)
    }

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
    /// The shortest sample, which is the path without a queue.
    shortest: Duration,
}

impl RoundTrip {
    /// Returns an estimate that the first sample replaces.
    pub(super) fn guess(round_trip: Duration) -> Self {
        Self {
            smoothed: round_trip,
            variation: round_trip / 4,
            sampled: false,
            latest: None,
            shortest: round_trip,
        }
    }

    /// Updates the estimate from an ack, and returns how long packets wait in queues on the path.
    ///
    /// `expected` is the usual round trip to the peer's site. The estimate falls back to it if the
    /// ack ends a pause of the peer.
    pub(super) fn on_ack(&mut self, flight: Flight, expected: Duration) -> Duration {
        let mut queueing = Duration::ZERO;
        // A pause says nothing about the path. As samples, its acks would lengthen the timeouts
        // long after the peer has resumed.
        if self.latest.is_some_and(|it| flight.is_backlog_with(it)) {
            *self = Self::guess(expected.min(flight.round_trip()));
        } else {
            self.sample(flight.round_trip());
            // The queue is the excess over the shortest round trip, as in LEDBAT (RFC 6817). The
            // lesser of two samples counts, or every stray late ack would shrink the window.
            let earlier = self.latest.map_or(Duration::ZERO, Flight::round_trip);
            queueing = earlier
                .min(flight.round_trip())
                .saturating_sub(self.shortest);
        }
        self.latest = Some(flight);
        queueing
    }

    /// Accepts that the path itself has become longer.
    pub(super) fn rebase(&mut self) {
        self.shortest = self.latest.map_or(self.shortest, Flight::round_trip);
    }

    fn sample(&mut self, round_trip: Duration) {
        if self.sampled {
            // The gains are those of RFC 6298, section 2. The variation comes first, because it is
            // measured against the previous average.
            self.variation = (self.variation * 3 + self.smoothed.abs_diff(round_trip)) / 4;
            self.smoothed = (self.smoothed * 7 + round_trip) / 8;
            self.shortest = self.shortest.min(round_trip);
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

    /// Returns the smoothed round-trip time, or the latest if that is shorter.
    ///
    /// A link that sends rarely has few samples, so its average still shows a queue long after that has drained.
    pub(super) fn recent(&self) -> Duration {
        let latest = self.latest.map_or(Duration::ZERO, Flight::round_trip);
        latest.min(self.measured())
    }

    /// Returns the timeout of RFC 6298, which exceeds the round trip by at least `margin`.
    pub(super) fn timeout(&self, margin: Duration) -> Duration {
        self.smoothed + (self.variation * 4).max(margin)
    }

    /// Returns how much longer a flight has taken than the shortest, or than expected.
    pub(super) fn excess(&self, flight: Flight) -> Duration {
        flight.round_trip().saturating_sub(self.shortest)
    }

    /// Returns how much of the smoothed round-trip time is spent in queues.
    pub(super) fn queueing(&self) -> Duration {
        self.measured().saturating_sub(self.shortest)
    }

    /// Returns how long an ack may take after that of the packet ahead of it.
    pub(super) fn timeout_between_acks(&self, margin: Duration) -> Duration {
        self.timeout(margin).saturating_sub(self.shortest)
    }
}

/// How many packets may be in flight.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Window {
    packets: u32,
    /// How often the window has been halved below one packet.
    thinning: u8,
    /// What acks have contributed since the window last changed; `None` during slow start.
    credit: Option<u32>,
}

impl Default for Window {
    fn default() -> Self {
        Self {
            packets: INITIAL_WINDOW,
            thinning: 0,
            credit: None,
        }
    }
}

impl Window {
    pub(super) const fn packets(&self) -> usize {
        self.packets as usize
    }

    /// Returns `true` if a packet is lost once this many later ones have been acknowledged.
    ///
    /// This is the packet threshold of RFC 9002, section 6.1.1, but a whole window instead of three
    /// packets, so that reordering causes no retransmissions.
    pub(super) fn is_passed_by(&self, packets: usize) -> bool {
        packets >= self.packets.max(INITIAL_WINDOW) as usize
    }

    /// Returns the round trips that must pass between two large packets, if the window is below one packet.
    pub(super) fn spacing(&self) -> Option<u32> {
        (self.thinning > 0).then_some(1 << self.thinning)
    }

    /// Grows the window: the more slowly, the closer `queueing` is to its `limit`.
    pub(super) fn on_ack(&mut self, queueing: Duration, limit: Duration) {
        // Slow start adds a packet for each ack, and congestion avoidance one for each window of
        // acks (RFC 5681, section 3.1). An ack counts for less as the queue nears its limit, so
        // that the window settles below that (RFC 6817).
        if let Some(credit) = &mut self.credit {
            let used = queueing.as_micros() * u128::from(FULL_CREDIT) / limit.as_micros().max(1);
            *credit += FULL_CREDIT.saturating_sub(used.try_into().unwrap_or(FULL_CREDIT));
            if *credit < FULL_CREDIT * self.packets {
                return;
            }
            *credit = 0;
        }
        match self.thinning.checked_sub(1) {
            Some(thinning) => self.thinning = thinning,
            None => self.packets = (self.packets + 1).min(MAX_WINDOW),
        }
    }

    /// Halves the window, because a packet has outlasted the timeout of this `estimate`.
    pub(super) fn on_loss(&mut self, estimate: &RoundTrip) {
        // The last bound keeps a loss from growing a window that a queue has made smaller.
        self.packets = (self.packets / 2).max(MIN_WINDOW).min(self.packets);
        // Before the first sample, the peer may only be further away than guessed. The end of slow
        // start would then throttle every later burst, and most on such a long path.
        if estimate.sampled {
            self.credit = Some(0);
        }
    }

    /// Halves the part of the window that is in use, because the queue on the path is too long. Returns false if
    /// it cannot shrink any further.
    pub(super) fn on_queue(&mut self, in_flight: usize) -> bool {
        self.credit = Some(0);
        if self.packets > 1 {
            // Halving a window that is mostly unused would slow nothing down. TCP halves its flight
            // size for the same reason (RFC 5681, section 3.1).
            self.packets = self.packets.min((in_flight as u32).max(MIN_WINDOW)) / 2;
        } else if self.thinning < MAX_THINNING {
            // Many links can share one queue, so even one packet per round trip from each of them
            // can be too much.
            self.thinning += 1;
        } else {
            return false;
        }
        true
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const EXPECTED: Duration = Duration::from_millis(1);
    const LIMIT: Duration = Duration::from_millis(160);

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
        assert_eq!(paused.timeout(LIMIT), EXPECTED + LIMIT);
    }

    #[test]
    fn a_loss_halves_the_window_and_a_window_of_acks_adds_one_packet() {
        let mut window = Window::default();
        (0..16).for_each(|_| window.on_ack(Duration::ZERO, LIMIT));
        assert_eq!(window.packets(), 32);
        let measured = estimate(|sent| sent + 1);
        window.on_loss(&measured);
        (0..15).for_each(|_| window.on_ack(Duration::ZERO, LIMIT));
        assert_eq!(window.packets(), 16);
        window.on_ack(Duration::ZERO, LIMIT);
        assert_eq!(window.packets(), 17);
        (0..8).for_each(|_| window.on_loss(&measured));
        assert_eq!(window.packets(), MIN_WINDOW as usize);
    }

    #[test]
    fn a_timeout_before_the_first_sample_does_not_end_slow_start() {
        let mut window = Window::default();
        window.on_loss(&RoundTrip::guess(EXPECTED));
        assert_eq!(window.packets(), 8);
        (0..8).for_each(|_| window.on_ack(Duration::ZERO, LIMIT));
        assert_eq!(window.packets(), 16);
    }

    #[test]
    fn a_queue_shrinks_the_window_below_one_packet_and_slows_its_growth() {
        let mut window = Window::default();
        let sizes = [(); 6].map(|()| {
            window.on_queue(8);
            (window.packets(), window.spacing())
        });
        let thinned = |round_trips| (1, Some(round_trips));
        assert_eq!(sizes[..3], [(4, None), (2, None), (1, None)]);
        assert_eq!(sizes[3..], [2, 4, 8].map(thinned));
        assert!(!window.on_queue(1));

        (0..100).for_each(|_| window.on_ack(LIMIT, LIMIT));
        assert_eq!(window.spacing(), Some(8));
        (0..2).for_each(|_| window.on_ack(LIMIT / 2, LIMIT));
        assert_eq!(window.spacing(), Some(4));
        (0..3).for_each(|_| window.on_ack(Duration::ZERO, LIMIT));
        assert_eq!((window.packets(), window.spacing()), (2, None));
    }

    #[test]
    fn two_late_acks_are_a_queue_and_one_is_not() {
        let mut estimate = RoundTrip::guess(EXPECTED);
        let flights = [(0, 10), (100, 400), (500, 510), (600, 900), (700, 1_100)];
        let queueing = flights.map(|(sent, acked)| {
            let flight = Flight {
                sent: Instant::from_millis(sent),
                acked: Instant::from_millis(acked),
            };
            estimate.on_ack(flight, EXPECTED).as_millis()
        });
        assert_eq!(queueing, [0, 0, 0, 0, 290]);
    }
}
