//! `query`: each selected node sends one query.

use super::{Case, Course, Kind};
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::nodes::Nodes;
use crate::scenario::format::work::query::Query;

impl Kind for Query {
    const COURSE: Course = Course::Once;
    const COUNTED: &'static [&'static str] = &[];

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        vec![&mut self.nodes]
    }

    fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
        case.runs(&self.nodes)
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        for node in plan.pick(&self.nodes) {
            self.ask(plan.world, plan.at, node, "query".to_owned());
        }
    }
}
