//! Messages that carry network coordinates.

use crate::rpc::codec::records;

records! {
    /// Body of `get-coordinate`.
    pub struct CoordinateRequest {
        /// Name of the member.
        "Node" => node: String,
    }

    /// Response to `get-coordinate`.
    pub struct CoordinateResponse {
        /// The coordinate; all zero if it is not known.
        "Coord" => coord: Coordinate,
        /// Whether it is known.
        "Ok" => ok: bool,
    }

    /// A point of the network coordinate system, in seconds.
    pub struct Coordinate {
        /// The position; `None` in the zero coordinate.
        "Vec" => vec: Option<Vec<f64>>,
        /// The error estimate; lower is better.
        "Error" => error: f64,
        /// Offset learnt from recent differences between estimate and measurement.
        "Adjustment" => adjustment: f64,
        /// Delay of the access link, which no position can express.
        "Height" => height: f64,
    }
}

impl From<&serf_core::Coordinate> for Coordinate {
    fn from(coordinate: &serf_core::Coordinate) -> Self {
        Self {
            vec: Some(coordinate.vec.to_vec()),
            error: coordinate.error,
            adjustment: coordinate.adjustment,
            height: coordinate.height,
        }
    }
}

impl Coordinate {
    /// The estimated round-trip time between two points in seconds, or `None` if they are not of
    /// the same number of dimensions.
    #[must_use]
    pub fn round_trip_to(&self, other: &Self) -> Option<f64> {
        let (a, b) = (self.vec.as_deref()?, other.vec.as_deref()?);
        if a.len() != b.len() {
            return None;
        }
        let squares: f64 = a.iter().zip(b).map(|(x, y)| (x - y) * (x - y)).sum();
        let distance = squares.sqrt() + self.height + other.height;
        let adjusted = distance + self.adjustment + other.adjustment;
        Some(if adjusted > 0.0 { adjusted } else { distance })
    }
}
