//! The kinds of fault that a search tries. Each has scales of round values, so that a result is easy to read.

use std::time::Duration;

use crate::scenario::format::fault::recurrence::Recurrence;
use crate::scenario::format::fault::{
    Affected, Back, Crash, Drift, Fault, Flap, Links, Narrow, Partition, Slow, Stutter, Traffic,
};
use crate::scenario::format::values::nodes::Nodes;
use crate::scenario::format::values::times::Times;
use crate::scenario::format::values::units::{Share, Span};

/// The number of values on each scale.
pub(super) const LEVELS: usize = 10;

const DELAY_MS: [u64; LEVELS] = [10, 20, 50, 100, 200, 300, 500, 1_000, 2_000, 5_000];
const PERIOD_MS: [u64; LEVELS] = [
    100, 200, 500, 1_000, 1_500, 2_000, 3_000, 5_000, 10_000, 20_000,
];
const LOSS: [f64; LEVELS] = [0.05, 0.1, 0.2, 0.3, 0.4, 0.5, 0.6, 0.7, 0.8, 0.9];
const MTU: [usize; LEVELS] = [1_300, 1_200, 1_000, 800, 600, 500, 400, 300, 200, 100];
const BYTES: [u64; LEVELS] = [
    1_000_000, 250_000, 64_000, 32_000, 16_000, 8_000, 4_000, 2_000, 1_000, 500,
];
const DRIFT_PPM: [i32; LEVELS] = [
    -900_000, -500_000, -200_000, -100_000, -10_000, 10_000, 100_000, 200_000, 500_000, 1_000_000,
];

/// The smallest queue, which holds a few full datagrams.
const LEAST_QUEUE: u64 = 4_000;

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Kind {
    Latency,
    Jitter,
    Loss,
    SmallMtu,
    Flapping,
    Bottleneck,
    Partition,
    Crash,
    PowerOff,
    Leave,
    Pause,
    Stutter,
    Stalls,
    Slow,
    Drift,
    Narrow,
}

impl Kind {
    /// The kinds that strike a link, or the links of members.
    pub(super) const OF_LINKS: [Self; 7] = [
        Self::Latency,
        Self::Jitter,
        Self::Loss,
        Self::SmallMtu,
        Self::Flapping,
        Self::Bottleneck,
        Self::Partition,
    ];

    /// The kinds that strike a process or its host.
    pub(super) const OF_HOSTS: [Self; 9] = [
        Self::Crash,
        Self::PowerOff,
        Self::Leave,
        Self::Pause,
        Self::Stutter,
        Self::Stalls,
        Self::Slow,
        Self::Drift,
        Self::Narrow,
    ];
}

/// The direction in which a link is faulty, as its first side sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Both,
    Outgoing,
    Incoming,
}

/// A fault without its nodes and times.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Ailment {
    pub(super) kind: Kind,
    /// The place of each value on its scale. Most kinds have only one value.
    pub(super) levels: [usize; 2],
    /// Only the kinds of links have a direction and a kind of traffic.
    pub(super) direction: Direction,
    pub(super) traffic: Traffic,
}

fn millis(millis: u64) -> Span {
    Span(Duration::from_millis(millis))
}

impl Ailment {
    /// Returns the fault of `nodes`, or of their links to `other`, which defaults to all other nodes.
    pub(super) fn fault(&self, nodes: Nodes, other: Option<Nodes>) -> Fault {
        let [first, second] = self.levels;
        let delay = millis(DELAY_MS[first]);
        let (down, up) = (millis(PERIOD_MS[first]), millis(PERIOD_MS[second]));
        let queue = BYTES[second].max(LEAST_QUEUE);
        let affected = Some(Affected {
            nodes: nodes.clone(),
        });
        let mut links = self.links(nodes.clone(), other);
        let mut fault = Fault::default();
        match self.kind {
            Kind::Latency => links.latency = Some(Times::Constant(delay)),
            Kind::Jitter => {
                let (from, to) = (millis(1), delay);
                links.latency = Some(Times::Uniform { from, to });
            }
            Kind::Loss => links.loss = Some(Share(LOSS[first])),
            Kind::SmallMtu => links.mtu = Some(MTU[first]),
            Kind::Flapping => {
                links.loss = Some(Share(1.0));
                links.flap = Some(Flap { down, up });
            }
            Kind::Bottleneck => {
                links.bytes_per_second = Some(BYTES[first]);
                links.queue = Some(queue);
            }
            Kind::Partition => {
                fault.partition = Some(Partition {
                    side: links.side.clone(),
                    other: links.other.clone(),
                    one_way: links.one_way,
                    traffic: links.traffic,
                    refuse: false,
                });
            }
            Kind::Crash => {
                let back = Back::default();
                fault.crash = Some(Crash { nodes, back });
            }
            Kind::PowerOff => fault.power_off = affected,
            Kind::Leave => fault.leave = affected,
            Kind::Pause => fault.pause = affected,
            Kind::Stutter => {
                let (stops, runs) = (down, up);
                fault.stutter = Some(Stutter { nodes, stops, runs });
            }
            Kind::Stalls => {
                let lasts = Times::Constant(down);
                fault.pause = affected;
                fault.recur = Some(Recurrence { every: up, lasts });
            }
            Kind::Slow => {
                let per_input = Span(delay.0 / 10);
                fault.slow = Some(Slow { nodes, per_input });
            }
            Kind::Drift => {
                let ppm = DRIFT_PPM[first];
                fault.drift = Some(Drift { nodes, ppm });
            }
            Kind::Narrow => {
                fault.narrow = Some(Narrow {
                    nodes,
                    bytes_per_second: BYTES[first],
                    queue,
                });
            }
        }
        if Kind::OF_LINKS.contains(&self.kind) && self.kind != Kind::Partition {
            fault.link = Some(links);
        }
        fault
    }

    fn links(&self, nodes: Nodes, other: Option<Nodes>) -> Links {
        let (side, other) = match self.direction {
            Direction::Both | Direction::Outgoing => (nodes, other),
            Direction::Incoming => (other.unwrap_or(Nodes::All), Some(nodes)),
        };
        Links {
            other,
            one_way: self.direction != Direction::Both,
            traffic: self.traffic,
            ..Links::new(side)
        }
    }
}
