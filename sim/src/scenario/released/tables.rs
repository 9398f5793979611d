//! `[cluster]`, `[network]` and `[expect]`.

use serde::{Deserialize, Serialize};

use super::subset::{Subset, subset};
use crate::scenario::format::is_default;
use crate::scenario::format::tables::expect::Standard;
use crate::scenario::format::tables::network::BurstLoss;
use crate::scenario::format::tables::{cluster, expect, network};
use crate::scenario::format::values::nodes::Part;
use crate::scenario::format::values::times::Times;
use crate::scenario::format::values::units::{Share, Span};

/// The nodes of a scenario.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Cluster {
    /// The number of nodes. They join through node 0, one per millisecond.
    pub nodes: usize,
    /// How many of the last nodes stay down until a fault or work starts them.
    #[serde(default, skip_serializing_if = "is_default")]
    pub late: usize,
    /// Whether times count from the start of the nodes rather than from when all have joined.
    #[serde(default, skip_serializing_if = "is_default")]
    pub cold: bool,
    /// Whether the nodes start as a converged cluster, which takes about a second for 10,000 nodes.
    /// By default they do above [`MOST_JOINING`](Self::MOST_JOINING) nodes, unless `cold` is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub joined: Option<bool>,
    /// The keyring, as arbitrary words. The first is the primary key. An empty list disables
    /// encryption.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub keys: Vec<String>,
}

subset! {
    Cluster => cluster::Cluster;
    same: nodes, late, cold, joined, keys;
}

impl Cluster {
    /// The maximum number of nodes.
    pub const MOST: usize = cluster::Cluster::MOST;

    /// The largest cluster whose joins are simulated by default. A few thousand joins take minutes.
    pub const MOST_JOINING: usize = cluster::Cluster::MOST_JOINING;

    /// Returns `true` if the nodes start as a converged cluster.
    #[must_use]
    pub fn knows_itself(&self) -> bool {
        self.whole().knows_itself()
    }
}

/// Regions and the latency between them; see [`Regions`](crate::Regions).
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Distances {
    /// The size of each region, as a count or a percentage. Remaining nodes are in the first
    /// region.
    pub nodes: Vec<Part>,
    /// The matrix of one-way latencies, with one row per region.
    pub distances: Vec<Vec<Span>>,
    /// The maximum extra delay, as a fraction of the distance.
    #[serde(default)]
    pub jitter: f64,
}

subset! {
    Distances => network::Distances;
    same: nodes, distances, jitter;
}

/// A scenario's network. Unset properties come from [`Link::lan`](crate::Link::lan).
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
    /// Regions and the latency between them; see [`Regions`](crate::Regions).
    #[serde(skip_serializing_if = "Option::is_none")]
    pub regions: Option<Distances>,
}

subset! {
    Network => network::Network;
    same: latency, loss, burst, duplicate, reorder, reorder_by, flip, truncate, replay, sever, mtu,
        stream_chunk;
    nested: regions;
}

/// Expectations in addition to the standard [checks](crate::check).
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Expect {
    /// All views are correct within this time after the last fault ends and uplink queues drain. In an
    /// audit with a heal step, it counts from the last moment within it at which a node was saturated.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub converged_within: Option<Span>,
    /// No healthy node marks a healthy, reachable node as failed.
    #[serde(default, skip_serializing_if = "is_default")]
    pub no_false_failure: bool,
    /// User events reach all healthy, connected nodes within this time. At least one must be
    /// judged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub delivered_to_all_within: Option<Span>,
    /// Nodes that restore a snapshot or join with replay deliver or report all missed events within
    /// this time. At least one event must be delivered.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub caught_up_within: Option<Span>,
    /// All healthy, connected nodes answer each query within this time. At least one must be
    /// judged.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub answered_by_all_within: Option<Span>,
    /// Each key operation succeeds on all members that were alive when it began. At least one must
    /// complete.
    #[serde(default, skip_serializing_if = "is_default")]
    pub keys_done_by_all: bool,
    /// The number of nodes that are not running at the end.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub down_at_end: Option<usize>,
    /// Every node that detects a crash does so within this time. At least one crash must be
    /// detected.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub detected_within: Option<Span>,
    /// The limit on a node's mean traffic after joining, in datagrams and streams.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_per_node_per_second: Option<u64>,
    /// An additional traffic allowance per cluster member, since push/pull grows with the cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes_per_member_per_second: Option<f64>,
    /// Checks that are switched off.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unchecked: Vec<Standard>,
}

subset! {
    Expect => expect::Expect;
    same: converged_within, no_false_failure, delivered_to_all_within, caught_up_within,
        answered_by_all_within, keys_done_by_all, down_at_end, detected_within,
        bytes_per_node_per_second, bytes_per_member_per_second, unchecked;
}
