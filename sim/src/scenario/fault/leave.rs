//! `leave`: nodes leave gracefully, and rejoin when the fault ends.

use super::{Affected, Case, Course, Kind};
use crate::Op;
use crate::scenario::plan::Plan;
use crate::scenario::{Invalid, Nodes};

pub(super) enum Leave {}

impl Kind<Leave> for Affected {
    const COURSE: Course = Course::Away;
    const COUNTED: &'static [&'static str] = &[];

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        vec![&mut self.nodes]
    }

    fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
        case.may_go(&self.nodes)
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        for node in plan.pick(&self.nodes) {
            let away = plan.begin(Op::Leave(node));
            plan.finish(
                away,
                Op::ComeBack {
                    node,
                    replay: false,
                },
            );
        }
    }
}
