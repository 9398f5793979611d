//! `block`: delays the messages of nodes in both directions, while their timers keep running.

use super::{Affected, Case, Course, Kind};
use crate::Op;
use crate::scenario::plan::Plan;
use crate::scenario::{Invalid, Nodes};

pub(super) enum Block {}

impl Kind<Block> for Affected {
    const COURSE: Course = Course::Lasting;
    const COUNTED: &'static [&'static str] = &["blocks"];

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        vec![&mut self.nodes]
    }

    fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
        case.runs(&self.nodes)
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        for node in plan.pick(&self.nodes) {
            plan.during(Op::Block(node), Op::Unblock(node));
        }
    }
}
