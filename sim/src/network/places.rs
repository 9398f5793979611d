//! Latencies that follow from the positions of nodes, as network coordinates do.

/// The dimensions of a position.
pub(crate) const DIMENSIONS: usize = 8;

/// A node's position, in milliseconds of round-trip time.
#[derive(Debug, Clone, Copy, Default, PartialEq)]
pub(crate) struct Place {
    pub(crate) position: [f64; DIMENSIONS],
    /// The node's own part of every round trip. It can be negative.
    pub(crate) height: f64,
}

impl Place {
    /// Returns the mean of some places, or `None` if there are none.
    pub(crate) fn centre(places: &[Self]) -> Option<Self> {
        let mut centre = Self::default();
        let count = places.len() as f64;
        for place in places {
            for (sum, part) in centre.position.iter_mut().zip(place.position) {
                *sum += part / count;
            }
            centre.height += place.height / count;
        }
        (!places.is_empty()).then_some(centre)
    }

    fn distance(&self, other: &Self) -> f64 {
        let pairs = self.position.iter().zip(other.position);
        libm::sqrt(
            pairs
                .map(|(one, other)| (one - other) * (one - other))
                .sum(),
        )
    }

    /// Returns half of the round trip to another place, in nanoseconds.
    fn one_way(&self, other: &Self) -> u64 {
        let round_trip = self.distance(other) + self.height + other.height;
        (round_trip.max(0.0) / 2.0 * 1e6) as u64
    }
}

/// The place of each node. The latency between places is added to that of each link.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Places {
    all: Vec<Place>,
    farthest: u64,
}

impl Places {
    pub(crate) fn new(all: Vec<Place>) -> Self {
        // No two places are farther apart than their ways through the centre.
        let centre = Place::centre(&all).unwrap_or_default();
        let radii = all.iter().map(|it| it.distance(&centre) + it.height);
        let farthest = (radii.fold(0.0, f64::max) * 1e6) as u64;
        Self { all, farthest }
    }

    /// Returns the nanoseconds from one node to another. A node without a place adds none.
    pub(crate) fn one_way(&self, from: usize, to: usize) -> u64 {
        match (self.all.get(from), self.all.get(to)) {
            (Some(from), Some(to)) => from.one_way(to),
            _ => 0,
        }
    }

    /// Returns an upper bound of [`one_way`](Self::one_way).
    pub(crate) fn farthest(&self) -> u64 {
        self.farthest
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn place(x: f64, y: f64, height: f64) -> Place {
        let mut position = [0.0; DIMENSIONS];
        position[..2].copy_from_slice(&[x, y]);
        Place { position, height }
    }

    #[test]
    fn a_round_trip_is_the_distance_plus_both_heights_and_never_negative() {
        let places = Places::new(vec![
            place(0.0, 0.0, 1.0),
            place(30.0, 40.0, 3.0),
            place(0.0, 0.0, -2.0),
        ]);
        assert_eq!(places.one_way(0, 1), 27_000_000);
        assert_eq!(places.one_way(1, 0), 27_000_000);
        assert_eq!(places.one_way(0, 2), 0);
        assert!((27_000_000..54_000_000).contains(&places.farthest()));
    }
}
