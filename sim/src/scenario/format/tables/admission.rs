//! `[admission]`: nodes with a rule that refuses some newcomers.

use serde::{Deserialize, Serialize};

use super::cluster::Cluster;
use crate::World;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::plan::draws;
use crate::scenario::format::values::nodes::Nodes;
use crate::scenario::format::work::{all, is_all};

/// An admission rule.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Rule {
    /// The nodes that have the rule.
    #[serde(default = "all", skip_serializing_if = "is_all")]
    pub nodes: Nodes,
    /// The nodes that it refuses. It admits all others.
    pub refuse: Option<Nodes>,
}

impl Rule {
    pub(in crate::scenario) fn validate(&self, cluster: &Cluster) -> Result<(), Invalid> {
        self.nodes.validate("admission.nodes", cluster.nodes)?;
        let Some(refuse) = &self.refuse else {
            return Ok(());
        };
        refuse.validate("admission.refuse", cluster.nodes)?;
        // The initial nodes have to form a cluster before the scenario begins.
        let is_late = |node: &usize| *node >= cluster.nodes - cluster.late;
        match refuse.fixed(cluster.nodes) {
            Some(nodes) if nodes.iter().all(is_late) => Ok(()),
            _ => Err(Invalid::new(
                "admission.refuse",
                refuse,
                "a fixed set of nodes that start late (`cluster.late`)",
            )),
        }
    }

    /// Configures a world whose nodes have not started.
    pub(in crate::scenario) fn apply(&self, world: &mut World, seed: u64) {
        let count = world.len();
        let rng = &mut draws(seed, self);
        for node in self.nodes.pick(count, rng) {
            world.set_admission_rule(node);
        }
        for node in self.refuse.iter().flat_map(|it| it.pick(count, rng)) {
            world.refuse(node);
        }
    }
}
