//! `force_leave`: a node forces other members to leave.

use serde::{Deserialize, Serialize};

use super::{Course, Kind};
use crate::Op;
use crate::scenario::format::is_default;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::nodes::{Node, Nodes};

/// Makes a node force other members to leave.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ForceLeave {
    /// The node that runs the command.
    pub by: Node,
    /// The members to remove.
    pub nodes: Nodes,
    /// Whether to remove the member from the member list entirely.
    #[serde(default, skip_serializing_if = "is_default")]
    pub prune: bool,
}

impl Kind for ForceLeave {
    const COURSE: Course = Course::Once;
    const COUNTED: &'static [&'static str] = &[];

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        vec![&mut self.nodes]
    }

    fn singles_mut(&mut self) -> Vec<(&'static str, &mut Node)> {
        vec![("by", &mut self.by)]
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        let Some(node) = plan.index(self.by) else {
            return;
        };
        for member in plan.pick(&self.nodes) {
            let member = plan.world.directory.first_name(member);
            plan.once(Op::ForceLeave {
                node,
                member,
                prune: self.prune,
            });
        }
    }
}
