//! `translate`: a NAT changes the source port of a node's datagrams.

use super::{Affected, Course, Kind};
use crate::Op;
use crate::scenario::Nodes;
use crate::scenario::plan::Plan;

pub(super) enum Translate {}

impl Kind<Translate> for Affected {
    const COURSE: Course = Course::Lasting;
    const COUNTED: &'static [&'static str] = &["translations"];

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        vec![&mut self.nodes]
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        for node in plan.pick(&self.nodes) {
            let behind = |translated| Op::SetTranslated { node, translated };
            plan.during(behind(true), behind(false));
        }
    }
}
