//! `starve`: processes get the processor only for short slices, at random times.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Case, Course, Kind};
use crate::Op;
use crate::rng::unit;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::nodes::Nodes;
use crate::scenario::format::values::times::Times;
use crate::scenario::format::values::units::Span;

/// Lets each process run for a slice, and then deschedules it, independently of the others.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Starve {
    /// The affected nodes.
    pub nodes: Nodes,
    /// The length of a slice.
    #[serde(default = "usual_slice")]
    pub runs: Span,
    /// The times between two slices.
    #[serde(default = "usual_stops")]
    pub stops: Times,
    /// The processing time per input. It keeps a slice from clearing any backlog, which is most of the harm.
    #[serde(default = "usual_cost")]
    pub per_input: Span,
}

impl Starve {
    pub(in crate::scenario) fn new(nodes: Nodes) -> Self {
        Self {
            nodes,
            runs: usual_slice(),
            stops: usual_stops(),
            per_input: usual_cost(),
        }
    }
}

fn usual_slice() -> Span {
    Span(Duration::from_millis(3))
}

/// With this cost, simulated nodes delay their peers about as much as unoptimised, starved agents do.
fn usual_cost() -> Span {
    Span(Duration::from_micros(150))
}

fn usual_stops() -> Times {
    Times::Uniform {
        from: Span(Duration::from_millis(850)),
        to: Span(Duration::from_millis(1_550)),
    }
}

impl Kind for Starve {
    const COURSE: Course = Course::Lasting;
    const COUNTED: &'static [&'static str] = &["pauses"];

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        vec![&mut self.nodes]
    }

    fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
        self.stops.validate(&format!("{}.stops", case.key))?;
        if self.stops.mean().is_zero() {
            return case.refuse(".stops", "zero", "longer times");
        }
        for (field, time) in [(".runs", self.runs), (".per_input", self.per_input)] {
            if time.0.is_zero() {
                return case.refuse(field, time, "a time longer than zero");
            }
        }
        if case.lasts().is_none() {
            return case.refuse("", "without an end", "a `for`");
        }
        case.runs(&self.nodes)
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        let until = plan.end.unwrap_or(plan.at);
        for node in plan.pick(&self.nodes) {
            plan.world.hosts[node].is_starved = true;
            let cpu = |per_input| Op::SetCpu { node, per_input };
            plan.during(cpu(Some(self.per_input.0)), cpu(None));
            let mut at = plan.at;
            while at < until {
                let stop = plan.world.schedule_begin(at, Op::Pause(node));
                let goes_on = until.min(at + self.stops.exceeded_by(unit(plan.rng)));
                plan.world.schedule_end(goes_on, stop, Op::Resume(node));
                at = goes_on + self.runs.0;
            }
        }
    }
}
