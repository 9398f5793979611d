//! `join`: starts nodes and joins them to the cluster.

use serde::{Deserialize, Serialize};

use super::{Case, Course, Kind};
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::is_default;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::nodes::{Node, Nodes};

/// Starts nodes and joins them to the cluster.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Join {
    /// The affected nodes.
    pub nodes: Nodes,
    /// Whether to replay earlier user events.
    #[serde(default, skip_serializing_if = "is_default")]
    pub replay: bool,
    /// The seed node. By default, an available node of their cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub through: Option<Node>,
}

impl Kind for Join {
    const COURSE: Course = Course::Start;
    const COUNTED: &'static [&'static str] = &[];

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        vec![&mut self.nodes]
    }

    fn singles_mut(&mut self) -> Vec<(&'static str, &mut Node)> {
        let through = self.through.iter_mut();
        through.map(|node| ("through", node)).collect()
    }

    fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
        // Joining through another cluster's node is a valid test of whether the two merge.
        if self.through.is_some() && !case.liveness.scenario.groups.is_empty() {
            return Ok(());
        }
        case.liveness.can_join(&case.key, &self.nodes, case.time.0)
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        let through = self.through.and_then(|node| plan.index(node));
        for node in plan.pick(&self.nodes) {
            plan.start_and_join(node, through, self.replay);
        }
    }
}
