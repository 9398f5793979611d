//! `poison`: forges messages with Lamport times far in the future.

use serde::{Deserialize, Serialize};

use super::{Course, Kind};
use crate::Op;
use crate::network::Forgery;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::nodes::{Node, Nodes};

/// Forges an event, a query and intents with Lamport times far in the future.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Poison {
    /// The apparent sender.
    pub by: Node,
    /// The recipients.
    pub nodes: Nodes,
    /// The Lamport time; by default the maximum.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<u64>,
}

impl Kind for Poison {
    const COURSE: Course = Course::Once;
    const COUNTED: &'static [&'static str] = &["forged_datagrams"];

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        vec![&mut self.nodes]
    }

    fn singles_mut(&mut self) -> Vec<(&'static str, &mut Node)> {
        vec![("by", &mut self.by)]
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        let forgery = Forgery::Time(self.time.unwrap_or(u64::MAX));
        let Some(by) = plan.index(self.by) else {
            return;
        };
        for to in plan.pick(&self.nodes) {
            plan.once(Op::Forge { by, to, forgery });
        }
    }
}
