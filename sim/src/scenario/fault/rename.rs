//! `rename`: nodes crash, and restart at the same addresses under new names.

use super::{Affected, Course, Kind};
use crate::Op;
use crate::scenario::Nodes;
use crate::scenario::plan::Plan;

pub(super) enum Rename {}

impl Kind<Rename> for Affected {
    const COURSE: Course = Course::Replaced;
    const COUNTED: &'static [&'static str] = &["renames"];

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        vec![&mut self.nodes]
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        for node in plan.pick(&self.nodes) {
            plan.replace(node, Op::Rename(node));
        }
    }
}
