//! `move`: nodes crash, and restart under the same names at new addresses.

use super::{Affected, Course, Kind};
use crate::Op;
use crate::scenario::Nodes;
use crate::scenario::plan::Plan;

pub(super) enum Move {}

impl Kind<Move> for Affected {
    const COURSE: Course = Course::Replaced;
    const COUNTED: &'static [&'static str] = &["moves"];

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        vec![&mut self.nodes]
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        for node in plan.pick(&self.nodes) {
            plan.replace(node, Op::Relocate(node));
        }
    }
}
