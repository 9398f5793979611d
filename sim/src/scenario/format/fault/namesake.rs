//! `namesake`: starts nodes under the name of another node, which may be running.

use serde::{Deserialize, Serialize};

use super::{Case, Course, Kind};
use crate::Op;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::nodes::{Node, Nodes};

/// Starts stopped nodes under another node's name, and joins them.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Namesake {
    /// The nodes to start, which must be down.
    pub nodes: Nodes,
    /// The node whose name they take.
    pub of: Node,
    /// The seed node. By default, an available node of their cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub through: Option<Node>,
}

impl Kind for Namesake {
    const COURSE: Course = Course::Start;
    const COUNTED: &'static [&'static str] = &["shared_names"];

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        vec![&mut self.nodes]
    }

    fn singles_mut(&mut self) -> Vec<(&'static str, &mut Node)> {
        let through = self.through.iter_mut().map(|node| ("through", node));
        std::iter::once(("of", &mut self.of))
            .chain(through)
            .collect()
    }

    fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
        case.liveness.can_start(&case.key, &self.nodes, case.time.0)
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        let Some(with) = plan.index(self.of) else {
            return;
        };
        let through = self.through.and_then(|node| plan.index(node));
        for node in plan.pick(&self.nodes) {
            plan.once(Op::ShareName { node, with });
            plan.start_and_join(node, through, false);
        }
    }
}
