//! Network coordinates, which estimate the round-trip time between any two nodes.
//!
//! This is Vivaldi (Dabek et al., SIGCOMM 2004) with height, an adjustment term and gravity; see
//! the wire-protocol reference, section 9. All arithmetic uses exactly specified IEEE 754
//! operations in a fixed order, so results are equal on every platform.

use core::time::Duration;

use serde::{Deserialize, Serialize};

/// Distances, round trips and errors below this many seconds count as zero.
pub(crate) const ZERO_THRESHOLD: f64 = 1e-6;
/// The minimum height, in seconds.
pub(crate) const MIN_HEIGHT: f64 = 1e-5;
/// The maximum change of a height, as a multiple of the force. Without a limit, two nodes at nearly
/// the same position would get heights of many times their round trip.
pub(crate) const MAX_HEIGHT_RATIO: f64 = 4.0;
/// The maximum and initial error.
pub(crate) const MAX_ERROR: f64 = 1.5;

/// A Vivaldi network coordinate, for estimating round-trip times. All fields except `error` are in
/// seconds.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub struct Coordinate {
    /// The Euclidean component.
    pub vec: [f64; Self::DIMENSIONS],
    /// The error estimate. It starts at 1.5, and 0 means certain.
    pub error: f64,
    /// An offset that corrects the model's residual error.
    pub adjustment: f64,
    /// The latency of the node's access link.
    pub height: f64,
}

impl Coordinate {
    /// Dimensions of the position.
    pub const DIMENSIONS: usize = 8;

    /// The maximum magnitude of any component: ten times the longest accepted round-trip time.
    pub const LIMIT: f64 = 100.0;

    /// The initial coordinate.
    pub const ORIGIN: Self = Self {
        vec: [0.0; Self::DIMENSIONS],
        error: MAX_ERROR,
        adjustment: 0.0,
        height: MIN_HEIGHT,
    };

    /// Returns `true` if all components are finite and within [`LIMIT`](Self::LIMIT), and the error
    /// and height are not negative.
    #[must_use]
    pub fn is_valid(&self) -> bool {
        // A range does not contain NaN.
        let signed = -Self::LIMIT..=Self::LIMIT;
        let unsigned = 0.0..=Self::LIMIT;
        self.vec.iter().all(|x| signed.contains(x))
            && signed.contains(&self.adjustment)
            && unsigned.contains(&self.error)
            && unsigned.contains(&self.height)
    }

    /// Estimates the round-trip time to `other`. The result is symmetric up to rounding, and zero
    /// if either coordinate contains a NaN.
    #[must_use]
    pub fn distance_to(&self, other: &Self) -> Duration {
        let raw = self.raw_distance_to(other);
        let adjusted = raw + self.adjustment + other.adjustment;
        let seconds = if adjusted > 0.0 { adjusted } else { raw };
        Duration::from_nanos((seconds * 1e9) as u64)
    }

    /// The distance in seconds, without adjustments.
    pub(crate) fn raw_distance_to(&self, other: &Self) -> f64 {
        magnitude(&difference(&self.vec, &other.vec)) + self.height + other.height
    }

    /// Returns this coordinate moved away from `other`, or towards it if `force` (in seconds) is
    /// negative. If their positions are equal, the direction is random.
    pub(crate) fn pushed(&self, force: f64, other: &Self, draw: impl FnMut() -> u64) -> Self {
        let away = difference(&self.vec, &other.vec);
        let distance = magnitude(&away);
        let apart = distance > ZERO_THRESHOLD;
        let unit = if apart {
            scaled(&away, 1.0 / distance)
        } else {
            random_direction(draw)
        };
        let mut pushed = *self;
        for (x, u) in pushed.vec.iter_mut().zip(unit) {
            *x += u * force;
        }
        if apart {
            let heights = (self.height + other.height).min(MAX_HEIGHT_RATIO * distance);
            let height = heights * force / distance + self.height;
            pushed.height = height.max(MIN_HEIGHT);
        }
        pushed
    }
}

impl Default for Coordinate {
    fn default() -> Self {
        Self::ORIGIN
    }
}

type Vector = [f64; Coordinate::DIMENSIONS];

pub(crate) fn difference(a: &Vector, b: &Vector) -> Vector {
    core::array::from_fn(|i| a[i] - b[i])
}

pub(crate) fn scaled(v: &Vector, factor: f64) -> Vector {
    v.map(|x| x * factor)
}

pub(crate) fn magnitude(v: &Vector) -> f64 {
    libm::sqrt(v.iter().fold(0.0, |sum, x| sum + x * x))
}

pub(crate) fn random_direction(mut draw: impl FnMut() -> u64) -> Vector {
    // The upper 53 bits as a fraction, which is exact; in [-0.5, 0.5).
    const STEP: f64 = 1.0 / (1_u64 << 53) as f64;
    let v: Vector = core::array::from_fn(|_| (draw() >> 11) as f64 * STEP - 0.5);
    let length = magnitude(&v);
    if length > ZERO_THRESHOLD {
        scaled(&v, 1.0 / length)
    } else {
        let mut axis = [0.0; Coordinate::DIMENSIONS];
        axis[0] = 1.0;
        axis
    }
}

/// A coordinate of half the size, for storage and for acks.
///
/// Rounding to `f32` changes each number by at most 2^-24 of its value: 6 ns in 0.1 s.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
pub(crate) struct CompactCoordinate {
    vec: [f32; Coordinate::DIMENSIONS],
    error: f32,
    adjustment: f32,
    height: f32,
}

impl From<&Coordinate> for CompactCoordinate {
    fn from(coordinate: &Coordinate) -> Self {
        Self {
            vec: coordinate.vec.map(|x| x as f32),
            error: coordinate.error as f32,
            adjustment: coordinate.adjustment as f32,
            height: coordinate.height as f32,
        }
    }
}

impl From<&CompactCoordinate> for Coordinate {
    fn from(compact: &CompactCoordinate) -> Self {
        Self {
            vec: compact.vec.map(f64::from),
            error: compact.error.into(),
            adjustment: compact.adjustment.into(),
            height: compact.height.into(),
        }
    }
}
