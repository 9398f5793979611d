//! The network of a scenario.

use serde::{Deserialize, Serialize};

use super::cluster::Cluster;
use crate::network::Regions;
use crate::network::{Bottleneck, Burst, Latency, Link};
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::is_default;
use crate::scenario::format::values::nodes::Part;
use crate::scenario::format::values::times::Times;
use crate::scenario::format::values::units::{Share, Span};

/// Burst loss; see [`Burst`].
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BurstLoss {
    /// The mean time between bursts.
    pub every: Span,
    /// The mean duration of a burst.
    pub lasts: Span,
    /// The probability of packet loss during a burst.
    pub loss: Share,
}

/// Regions and the latency between them; see [`Regions`].
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Distances {
    /// The name of each region. By default they are numbered.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub names: Vec<String>,
    /// The size of each region, as a count or a percentage. Remaining nodes are in the first
    /// region.
    pub nodes: Vec<Part>,
    /// The matrix of one-way latencies, with one row per region.
    pub distances: Vec<Vec<Span>>,
    /// The maximum extra delay, as a fraction of the distance.
    #[serde(default)]
    pub jitter: f64,
    /// The bandwidth that each pair of regions shares, in each direction; see [`Bottleneck`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_per_second: Option<u64>,
    /// The bytes that can wait for that bandwidth. Default: 65,536.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub queue: Option<u64>,
}

/// A scenario's network. Unset properties come from [`Link::lan`].
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Network {
    /// The one-way latency.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency: Option<Times>,
    /// The probability of packet loss.
    #[serde(default, skip_serializing_if = "is_default")]
    pub loss: Share,
    /// Bursts of loss.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub burst: Option<BurstLoss>,
    /// The probability that a datagram is duplicated. Each copy has its own latency.
    #[serde(default, skip_serializing_if = "is_default")]
    pub duplicate: Share,
    /// The probability that a datagram is delayed, so that later ones overtake it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub reorder: Share,
    /// The maximum extra delay of a reordered datagram.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reorder_by: Option<Span>,
    /// The probability that one to eight bits of a datagram are flipped.
    #[serde(default, skip_serializing_if = "is_default")]
    pub flip: Share,
    /// The probability that a datagram is truncated.
    #[serde(default, skip_serializing_if = "is_default")]
    pub truncate: Share,
    /// The probability that sending a datagram also replays an old one from any link.
    #[serde(default, skip_serializing_if = "is_default")]
    pub replay: Share,
    /// The probability that a connection breaks in the middle of a segment.
    #[serde(default, skip_serializing_if = "is_default")]
    pub sever: Share,
    /// The largest datagram payload in bytes. Larger datagrams are dropped.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mtu: Option<usize>,
    /// The maximum size of one stream read.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub stream_chunk: Option<usize>,
    /// Regions and the latency between them; see [`Regions`].
    #[serde(skip_serializing_if = "Option::is_none")]
    pub regions: Option<Distances>,
    /// In the file of a fault: whether the keys that it leaves out have their defaults, and not the values of the
    /// scenario's network. A parsed fault has all its values, and never sets this.
    #[serde(default, skip_serializing_if = "is_default")]
    pub reset: bool,
}

/// Defines the operations on each key that a fault can change for a link.
macro_rules! link_keys {
    ($($key:ident),*) => {
        impl Network {
            /// Returns the keys of a link in which two networks differ.
            pub(in crate::scenario) fn differences(&self, other: &Self) -> Vec<&'static str> {
                let all = [$((stringify!($key), self.$key != other.$key)),*];
                all.into_iter().filter_map(|(key, differs)| differs.then_some(key)).collect()
            }

            /// Copies those keys from another network.
            pub(in crate::scenario) fn copy(&mut self, keys: &[&str], from: &Self) {
                $(if keys.contains(&stringify!($key)) {
                    self.$key = from.$key;
                })*
            }
        }
    };
}

link_keys!(
    latency, loss, burst, duplicate, reorder, reorder_by, flip, truncate, replay, sever, mtu
);

impl Network {
    pub(in crate::scenario) fn link(&self) -> Link {
        let lan = Link::lan();
        Link {
            latency: self.latency.map_or(lan.latency, |times| match times {
                Times::Constant(time) => Latency::Constant(time.0),
                Times::Uniform { from, to } => Latency::Uniform(from.0, to.0),
                Times::LogNormal { median, sigma } => Latency::LogNormal {
                    median: median.0,
                    sigma,
                },
            }),
            loss: self.loss.ratio(),
            burst: self.burst.map(|burst| Burst {
                every: burst.every.0,
                lasts: burst.lasts.0,
                loss: burst.loss.ratio(),
            }),
            duplicate: self.duplicate.ratio(),
            reorder: self.reorder.ratio(),
            reorder_by: self.reorder_by.map_or(lan.reorder_by, |time| time.0),
            flip: self.flip.ratio(),
            truncate: self.truncate.ratio(),
            replay: self.replay.ratio(),
            sever: self.sever.ratio(),
            mtu: self.mtu.unwrap_or(lan.mtu),
        }
    }

    pub(in crate::scenario) fn stream_chunk(&self) -> usize {
        self.stream_chunk.unwrap_or(16_384)
    }

    pub(in crate::scenario) fn regions(&self, count: usize) -> Option<Regions> {
        let places = self.regions.as_ref()?;
        let of = (0u16..)
            .zip(&places.nodes)
            .flat_map(|(region, part)| std::iter::repeat_n(region, part.of(count)))
            .take(Cluster::MOST)
            .collect();
        let rows = places.distances.iter();
        let distances: Vec<Vec<_>> = rows
            .map(|row| row.iter().map(|time| time.0).collect())
            .collect();
        Some(Regions::new(of, &distances, places.jitter))
    }

    /// Returns the link between each pair of regions, if their bandwidth is limited.
    pub(in crate::scenario) fn bottlenecks(&self, count: usize) -> Option<Vec<Bottleneck>> {
        let places = self.regions.as_ref()?;
        let bytes_per_second = places.bytes_per_second?;
        let queue = places.queue.unwrap_or(Bottleneck::DEFAULT_QUEUE);
        let regions = &self.regions(count)?;
        let nodes_of = |region| (0..count).filter(move |&node| regions.of(node) == region);
        let mut links = Vec::new();
        for one in 0..places.distances.len() {
            for other in 0..one {
                let link = Bottleneck::between(nodes_of(one), nodes_of(other), bytes_per_second);
                links.push(link.queue(queue).healthy());
            }
        }
        Some(links)
    }

    pub(in crate::scenario) fn validate(&self, key: &str) -> Result<(), Invalid> {
        let wrong = |field: &str, value: String, accepted: &str| {
            Err(Invalid::new(&format!("{key}.{field}"), value, accepted))
        };
        if self.reset {
            return wrong("reset", true.to_string(), "none outside a fault");
        }
        if let (Some(by), true) = (self.reorder_by, self.reorder == Share::default()) {
            return wrong("reorder_by", by.to_string(), "none without `reorder`");
        }
        if let Some(burst) = self.burst
            && (burst.loss == Share::default() || burst.lasts.0.is_zero())
        {
            let value = format!("{} of all packets for {}", burst.loss.0, burst.lasts);
            return wrong("burst", value, "a share and a time above zero");
        }
        if self.stream_chunk == Some(0) {
            return wrong("stream_chunk", "0".to_owned(), "1 or more");
        }
        if let Some(latency) = self.latency {
            latency.validate(&format!("{key}.latency"))?;
        }
        if let Some(places) = &self.regions {
            validate_bandwidth(
                &format!("{key}.regions"),
                places.bytes_per_second,
                places.queue,
            )?;
            let count = places.distances.len();
            let square = places.distances.iter().all(|row| row.len() == count);
            if !square || count == 0 || places.nodes.len() > count {
                let regions = places.nodes.len();
                return Err(Invalid::new(
                    &format!("{key}.regions.distances"),
                    format!("{count} rows for {regions} regions"),
                    "a row for each region with a time for each region",
                ));
            }
            if !places.names.is_empty() && places.names.len() != count {
                let accepted = format!("one for each of the {count} regions");
                return wrong(
                    "regions.names",
                    format!("{} names", places.names.len()),
                    &accepted,
                );
            }
        }
        Ok(())
    }
}

/// Checks the keys of a shared link in the table `key`.
pub(in crate::scenario) fn validate_bandwidth(
    key: &str,
    bytes_per_second: Option<u64>,
    queue: Option<u64>,
) -> Result<(), Invalid> {
    match (bytes_per_second, queue) {
        (Some(0), _) => Err(Invalid::new(
            &format!("{key}.bytes_per_second"),
            0,
            "1 or more, such as 125000 for 1 Mbit/s",
        )),
        (None, Some(queue)) => Err(Invalid::new(
            &format!("{key}.queue"),
            queue,
            "none without `bytes_per_second`",
        )),
        _ => Ok(()),
    }
}
