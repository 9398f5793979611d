//! `slow`: adds processing time to every input.

use serde::{Deserialize, Serialize};

use super::{Case, Course, Kind};
use crate::Op;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::nodes::Nodes;
use crate::scenario::format::values::units::Span;

/// Adds processing time to every input.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Slow {
    /// The affected nodes.
    pub nodes: Nodes,
    /// The processing time per input.
    pub per_input: Span,
}

impl Kind for Slow {
    const COURSE: Course = Course::Lasting;
    const COUNTED: &'static [&'static str] = &["slow_downs"];

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        vec![&mut self.nodes]
    }

    fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
        match self.per_input.0.is_zero() {
            true => case.refuse(".per_input", self.per_input, "a time longer than zero"),
            false => Ok(()),
        }
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        for node in plan.pick(&self.nodes) {
            let cpu = |per_input| Op::SetCpu { node, per_input };
            plan.during(cpu(Some(self.per_input.0)), cpu(None));
        }
    }
}
