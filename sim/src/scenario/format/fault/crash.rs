//! `crash`: kills nodes, and restarts them when the fault ends.

use serde::{Deserialize, Serialize};

use super::{Case, Course, Kind};
use crate::Op;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::is_default;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::nodes::Nodes;

/// Kills the processes of nodes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Crash {
    /// The affected nodes.
    pub nodes: Nodes,
    /// How they come back.
    #[serde(default, skip_serializing_if = "is_default")]
    pub back: Back,
}

/// How a node comes back after a crash.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Back {
    /// It joins through some of its former peers.
    #[default]
    Remembering,
    /// It restores its snapshot.
    Snapshot,
    /// It starts without state and joins through a node that stayed up.
    Empty,
}

impl Kind for Crash {
    const COURSE: Course = Course::Away;
    const COUNTED: &'static [&'static str] = &["crashes"];

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        vec![&mut self.nodes]
    }

    fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
        if case.lasts().is_some() {
            return Ok(());
        }
        if self.back != Back::default() {
            let back = format!("{:?}", self.back).to_lowercase();
            let accepted = "no value: without `for`, the nodes never restart";
            return case.refuse(".back", back, accepted);
        }
        case.runs(&self.nodes)
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        for node in plan.pick(&self.nodes) {
            let away = plan.begin(Op::Crash(node));
            match self.back {
                Back::Remembering | Back::Snapshot => plan.finish(away, Op::Restore(node)),
                Back::Empty => plan.finish(
                    away,
                    Op::ComeBack {
                        node,
                        replay: false,
                    },
                ),
            }
        }
    }

    fn snapshot_nodes(&self) -> Option<&Nodes> {
        (self.back == Back::Snapshot).then_some(&self.nodes)
    }
}
