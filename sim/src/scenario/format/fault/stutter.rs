//! `stutter`: pauses and resumes nodes repeatedly, in unison.

use serde::{Deserialize, Serialize};

use super::{Case, Course, Kind};
use crate::Op;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::nodes::Nodes;
use crate::scenario::format::values::units::Span;

/// Pauses and resumes nodes repeatedly, all in the same instants. A `pause` with `recur` is independent
/// per node.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Stutter {
    /// The affected nodes.
    pub nodes: Nodes,
    /// How long they stop.
    pub stops: Span,
    /// How long they run in between.
    pub runs: Span,
}

impl Kind for Stutter {
    const COURSE: Course = Course::Lasting;
    const COUNTED: &'static [&'static str] = &["pauses"];

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        vec![&mut self.nodes]
    }

    fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
        if self.stops.0.is_zero() || self.runs.0.is_zero() || case.lasts().is_none() {
            let value = format!("{} and {}", self.stops, self.runs);
            return case.refuse("", value, "times longer than zero, with a `for`");
        }
        case.runs(&self.nodes)
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        let (from, until) = (plan.at, plan.end.unwrap_or(plan.at));
        for node in plan.pick(&self.nodes) {
            let mut at = from;
            while at < until {
                let stop = plan.world.schedule_begin(at, Op::Pause(node));
                let goes_on = (at + self.stops.0).min(until);
                plan.world.schedule_end(goes_on, stop, Op::Resume(node));
                at += self.stops.0 + self.runs.0;
            }
        }
    }
}
