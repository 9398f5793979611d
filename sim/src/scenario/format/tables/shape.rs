//! The shapes of network faults, for clusters of any size.

use std::fmt;

use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::rng::{Domain, below, generator};
use crate::scenario::format::fault::{Fault, Links, Partition, Traffic};
use crate::scenario::format::values::nodes::Nodes;

/// How a network is damaged.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Shape {
    /// The seed picks one of the others.
    Any,
    /// Two nodes cannot reach each other.
    OnePair,
    /// Two tenths of the cluster cannot reach each other.
    TwoRacks,
    /// Two of three zones cannot reach each other.
    ThreeZones,
    /// Each of five zones reaches only its two neighbours.
    Ring,
    /// One node connects two halves.
    Bridge,
    /// One node reaches only one other.
    OnePeer,
    /// Nothing that a third of the nodes sends reaches the rest.
    OneWay,
    /// No datagram passes between a third of the nodes and the rest.
    NoUdp,
    /// No stream passes between a third of the nodes and the rest.
    NoTcp,
    /// A third of the nodes shares a link of 1 Mbit/s to the rest, or 10 kbit/s per member if that is more.
    ThinLink,
    /// One node is cut off.
    #[serde(rename = "minority-1")]
    Minority1,
    /// Three nodes are cut off.
    #[serde(rename = "minority-3")]
    Minority3,
    /// A tenth of the nodes is cut off.
    Tenth,
    /// A third of the nodes is cut off.
    Third,
    /// Two to five zones of random sizes have random cuts between them.
    Mixed,
}

impl Shape {
    /// The shapes in which nodes reach each other either directly or not at all.
    pub(in crate::scenario) const SPLITS: &[Self] = &[
        Self::Minority1,
        Self::Minority3,
        Self::Tenth,
        Self::Third,
        Self::OneWay,
    ];

    /// The other shapes. `Mixed` has the most variety, so it is listed several times.
    const PARTIAL: &[Self] = &[
        Self::OnePair,
        Self::TwoRacks,
        Self::ThreeZones,
        Self::Ring,
        Self::Bridge,
        Self::OnePeer,
        Self::NoUdp,
        Self::NoTcp,
        Self::ThinLink,
        Self::Mixed,
        Self::Mixed,
        Self::Mixed,
        Self::Mixed,
    ];

    pub(in crate::scenario) fn draw(rng: &mut ChaCha8Rng) -> Self {
        pick(&[Self::SPLITS, Self::PARTIAL].concat(), rng)
    }

    /// Draws a shape in which no two nodes depend on a stream.
    pub(in crate::scenario) fn draw_without_streams(rng: &mut ChaCha8Rng) -> Self {
        let mut shapes = [Self::SPLITS, Self::PARTIAL].concat();
        shapes.retain(|shape| !matches!(shape, Self::NoUdp | Self::Mixed));
        pick(&shapes, rng)
    }

    /// Returns the faults that make up the shape, without times. There is at least one.
    ///
    /// Each zone is a range of `nodes`, and a minority comes first.
    ///
    /// # Panics
    /// Panics if there are fewer than two nodes.
    #[must_use]
    pub fn faults(self, nodes: &[usize], seed: u64) -> Vec<Fault> {
        let rng = &mut generator(seed, Domain::Scenario, 2);
        let count = nodes.len();
        let part = |divisor: usize| (count / divisor).max(1);
        // Cuts the nodes before `middle` off from those between there and `end`.
        let between = |middle: usize, end: usize| {
            let middle = middle.min(count - 1);
            cut(&nodes[..middle], &nodes[middle..end.max(middle + 1)])
        };
        let third = between(part(3), count);
        let partitions = match self {
            Self::Any => return Self::draw(rng).faults(nodes, seed),
            Self::ThinLink => return vec![thin_link(third, count)],
            Self::OnePair => vec![between(1, 2)],
            Self::TwoRacks => vec![between(part(10), count / 5)],
            Self::Ring if count >= RING_ZONES => ring(nodes),
            Self::ThreeZones | Self::Ring => vec![between(part(3), 2 * count / 3)],
            Self::Bridge => vec![between(part(2), count - 1)],
            Self::OnePeer => vec![between(1, count - 1)],
            Self::OneWay => vec![Partition {
                one_way: true,
                ..third
            }],
            Self::NoUdp => vec![Partition {
                traffic: Traffic::Datagrams,
                ..third
            }],
            Self::NoTcp => vec![Partition {
                traffic: Traffic::Streams,
                ..third
            }],
            Self::Minority1 => vec![between(1, count)],
            Self::Minority3 => vec![between(3, count)],
            Self::Tenth => vec![between(part(10), count)],
            Self::Third => vec![third],
            Self::Mixed => mixed(nodes, rng),
        };
        let fault = |partition| Fault {
            partition: Some(partition),
            ..Fault::default()
        };
        partitions.into_iter().map(fault).collect()
    }
}

impl fmt::Display for Shape {
    /// Writes the name that a scenario uses.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

const RING_ZONES: usize = 5;

pub(in crate::scenario) fn pick<T: Copy>(from: &[T], rng: &mut ChaCha8Rng) -> T {
    from[below(rng, from.len() as u64) as usize]
}

/// Selects nodes, as a range if they are consecutive.
fn selection(nodes: &[usize]) -> Nodes {
    let mut nodes = nodes.to_vec();
    nodes.sort_unstable();
    match nodes[..] {
        [first, .., last] if last - first + 1 == nodes.len() => Nodes::range(first, last + 1),
        _ => Nodes::these(&nodes),
    }
}

fn cut(side: &[usize], other: &[usize]) -> Partition {
    Partition {
        side: selection(side),
        other: Some(selection(other)),
        one_way: false,
        traffic: Traffic::All,
        refuse: false,
    }
}

fn thin_link(Partition { side, other, .. }: Partition, members: usize) -> Fault {
    let links = Links {
        other,
        bytes_per_second: Some(1_250 * members.max(100) as u64),
        ..Links::new(side)
    };
    Fault {
        link: Some(links),
        ..Fault::default()
    }
}

fn ring(nodes: &[usize]) -> Vec<Partition> {
    let start = |zone: usize| nodes.len() * zone / RING_ZONES;
    let zone = |zone: usize| &nodes[start(zone)..start(zone + 1)];
    (0..RING_ZONES)
        .map(|nth| cut(zone(nth), zone((nth + 2) % RING_ZONES)))
        .collect()
}

fn mixed(nodes: &[usize], rng: &mut ChaCha8Rng) -> Vec<Partition> {
    let mut borders = vec![0, nodes.len()];
    for _ in 0..=below(rng, 4) {
        borders.push(1 + below(rng, nodes.len() as u64 - 1) as usize);
    }
    borders.sort_unstable();
    borders.dedup();
    let zones = Vec::from_iter(borders.windows(2).map(|ends| &nodes[ends[0]..ends[1]]));
    let mut partitions = Vec::new();
    for (nth, &one) in zones.iter().enumerate() {
        for &other in &zones[..nth] {
            if !partitions.is_empty() && below(rng, 2) == 0 {
                continue;
            }
            let (side, other) = pick(&[(one, other), (other, one)], rng);
            let traffic = pick(
                &[
                    Traffic::All,
                    Traffic::All,
                    Traffic::Datagrams,
                    Traffic::Streams,
                ],
                rng,
            );
            partitions.push(Partition {
                one_way: below(rng, 3) == 0,
                traffic,
                refuse: below(rng, 4) == 0 && traffic != Traffic::Datagrams,
                ..cut(side, other)
            });
        }
    }
    partitions
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;
    use crate::scenario::format::model::Model;

    #[test]
    fn every_shape_is_a_valid_fault_at_every_size() {
        for count in 2..40 {
            for shape in [Shape::SPLITS, Shape::PARTIAL].concat() {
                let mut model = Model::new(count, Duration::from_secs(60));
                model.faults = shape.faults(&Vec::from_iter(0..count), count as u64);
                assert!(!model.faults.is_empty());
                assert_eq!(model.validate(), Ok(()), "{shape} with {count} nodes");
            }
        }
    }
}
