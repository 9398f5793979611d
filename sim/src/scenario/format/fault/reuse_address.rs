//! `reuse_address`: a node restarts at another node's address.

use serde::{Deserialize, Serialize};

use super::{Case, Course, Kind};
use crate::Op;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::nodes::{Node, Nodes};

/// Crashes two nodes. One stays down, and the other restarts at its address.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ReuseAddress {
    /// The node that comes back.
    pub by: Node,
    /// The node that had the address.
    pub of: Node,
}

impl Kind for ReuseAddress {
    const COURSE: Course = Course::Replaced;
    const COUNTED: &'static [&'static str] = &["taken_addresses"];

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        Vec::new()
    }

    fn singles_mut(&mut self) -> Vec<(&'static str, &mut Node)> {
        vec![("by", &mut self.by), ("of", &mut self.of)]
    }

    fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
        let count = case.count();
        match self.by.index(count) == self.of.index(count) {
            true => case.refuse("", "the same node twice", "two different nodes"),
            false => Ok(()),
        }
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        let (Some(by), Some(of)) = (plan.index(self.by), plan.index(self.of)) else {
            return;
        };
        let end = plan.end.unwrap_or(plan.at);
        let away = plan.begin(Op::Crash(by));
        plan.begin(Op::Crash(of));
        let world = &mut *plan.world;
        world.schedule(end, Op::TakeAddress { node: by, from: of });
        let replay = false;
        world.schedule_end(end, away, Op::ComeBack { node: by, replay });
    }
}
