//! `drift`: changes the clock rate of nodes.

use serde::{Deserialize, Serialize};

use super::{Case, Course, Kind};
use crate::Op;
use crate::hosts::clock::Clock;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::nodes::Nodes;

/// Makes clocks run fast or slow.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Drift {
    /// The affected nodes.
    pub nodes: Nodes,
    /// The drift in parts per million. Negative values are slow.
    pub ppm: i32,
}

impl Kind for Drift {
    const COURSE: Course = Course::Lasting;
    const COUNTED: &'static [&'static str] = &["clock_drifts"];

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        vec![&mut self.nodes]
    }

    fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
        let (slowest, fastest) = Clock::LIMITS;
        if !(slowest..=fastest).contains(&self.ppm) {
            return case.refuse(".ppm", self.ppm, &format!("{slowest} to {fastest}"));
        }
        match self.ppm {
            0 => case.refuse(".ppm", 0, "any other number"),
            _ => Ok(()),
        }
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        for node in plan.pick(&self.nodes) {
            let rate = |ppm| Op::SetClockRate { node, ppm };
            plan.during(rate(self.ppm), rate(0));
        }
    }
}
