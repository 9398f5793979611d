//! Updates the local coordinate from measured round trips.

use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::peers::Peers;
use crate::coordinate::{Coordinate, MAX_ERROR, ZERO_THRESHOLD};

/// Longer round trips are ignored.
const MAX_RTT: Duration = Duration::from_secs(10);
/// How strongly one measurement moves the error (Vivaldi's c_e).
const ERROR_GAIN: f64 = 0.25;
/// How strongly one measurement moves the position (Vivaldi's c_c).
const POSITION_GAIN: f64 = 0.25;
/// The number of measurements over which the adjustment is averaged.
const WINDOW: usize = 20;
/// At this distance from the origin, in seconds, gravity pulls by one second.
const GRAVITY_RHO: f64 = 150.0;

/// The local coordinate, and the last known ones of peers.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct CoordinateClient {
    own: Coordinate,
    /// The residuals of the last measurements, in seconds; initially zero.
    residuals: [f64; WINDOW],
    next_residual: u8,
    pub(super) peers: Peers,
    resets: u32,
}

impl CoordinateClient {
    /// Creates a client at the origin that stores at most `max_peers` peers, at about 70 bytes
    /// each.
    pub(crate) fn new(max_peers: u32) -> Self {
        Self {
            own: Coordinate::ORIGIN,
            residuals: [0.0; WINDOW],
            next_residual: 0,
            peers: Peers::new(max_peers),
            resets: 0,
        }
    }

    /// This node's coordinate. Always valid.
    pub(crate) fn coordinate(&self) -> &Coordinate {
        &self.own
    }

    /// Returns how often the coordinate became invalid and was reset.
    pub(crate) fn resets(&self) -> u32 {
        self.resets
    }

    /// Applies a round trip of `rtt` to a peer at `other`.
    ///
    /// `draw` provides random numbers, which are needed only if both positions are equal.
    ///
    /// # Errors
    /// Fails without effect if the coordinate is invalid or the round trip exceeds 10 s.
    pub(crate) fn update(
        &mut self,
        peer: u32,
        other: &Coordinate,
        rtt: Duration,
        mut draw: impl FnMut() -> u64,
    ) -> Result<(), Rejected> {
        if !other.is_valid() {
            return Err(Rejected::Invalid);
        }
        if rtt > MAX_RTT {
            return Err(Rejected::RttTooLong { rtt });
        }
        let rtt = self.peers.observe(peer, rtt, other).as_secs_f64();
        self.spring(other, rtt, &mut draw);
        self.adjust(other, rtt);
        self.gravitate(&mut draw);
        if !self.own.is_valid() {
            self.own = Coordinate::ORIGIN;
            self.residuals = [0.0; WINDOW];
            self.resets = self.resets.saturating_add(1);
        }
        Ok(())
    }

    /// Applies the Vivaldi update: a spring between the two nodes whose rest length is the round trip.
    fn spring(&mut self, other: &Coordinate, rtt: f64, draw: impl FnMut() -> u64) {
        let distance = self.own.distance_to(other).as_secs_f64();
        let rtt = rtt.max(ZERO_THRESHOLD);
        let sample_error = (distance - rtt).abs() / rtt;
        let weight = self.own.error / (self.own.error + other.error).max(ZERO_THRESHOLD);
        let error =
            ERROR_GAIN * weight * sample_error + self.own.error * (1.0 - ERROR_GAIN * weight);
        self.own.error = error.min(MAX_ERROR);
        let force = POSITION_GAIN * weight * (rtt - distance);
        self.own = self.own.pushed(force, other, draw);
    }

    fn adjust(&mut self, other: &Coordinate, rtt: f64) {
        let next = usize::from(self.next_residual);
        self.residuals[next] = rtt - self.own.raw_distance_to(other);
        self.next_residual = ((next + 1) % WINDOW) as u8;
        let sum = self.residuals.iter().fold(0.0, |sum, x| sum + x);
        // Half of the average, as both ends of a distance add their share.
        self.own.adjustment = sum / (2.0 * WINDOW as f64);
    }

    /// Keeps the coordinates from drifting away from the origin.
    fn gravitate(&mut self, draw: impl FnMut() -> u64) {
        let distance = Coordinate::ORIGIN.distance_to(&self.own).as_secs_f64();
        let pull = distance / GRAVITY_RHO;
        self.own = self.own.pushed(-(pull * pull), &Coordinate::ORIGIN, draw);
    }

    #[cfg(test)]
    pub(super) fn at(start: Coordinate, max_peers: u32) -> Self {
        Self {
            own: start,
            ..Self::new(max_peers)
        }
    }
}

/// The reason why a measurement is ignored.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Rejected {
    /// The peer's coordinate is not [valid](Coordinate::is_valid).
    Invalid,
    /// The round trip took too long.
    RttTooLong {
        /// How long it took.
        rtt: Duration,
    },
}
