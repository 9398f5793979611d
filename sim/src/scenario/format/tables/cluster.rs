//! The nodes of a scenario.

use serde::{Deserialize, Serialize};

use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::is_default;
use crate::scenario::format::values::keys;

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
    /// Whether nodes start with a `region` tag that names or numbers their region.
    #[serde(default, skip_serializing_if = "is_default")]
    pub region_tags: bool,
}

impl Cluster {
    /// The maximum number of nodes.
    pub const MOST: usize = 100_000;

    /// The largest cluster whose joins are simulated by default. A few thousand joins take minutes.
    pub const MOST_JOINING: usize = 1_000;

    /// Returns `true` if the nodes start as a converged cluster.
    #[must_use]
    pub fn knows_itself(&self) -> bool {
        let many = self.nodes > Self::MOST_JOINING && !self.cold;
        self.joined.unwrap_or(many)
    }

    pub(in crate::scenario) fn validate(&self) -> Result<(), Invalid> {
        if !(1..=Self::MOST).contains(&self.nodes) {
            return Err(Invalid::new("cluster.nodes", self.nodes, "1 to 100000"));
        }
        if self.late >= self.nodes {
            let accepted = format!("less than the {} nodes", self.nodes);
            return Err(Invalid::new("cluster.late", self.late, &accepted));
        }
        if !self.keys.is_empty() {
            keys::validate_ring("cluster.keys", &self.keys)?;
        }
        Ok(())
    }
}
