//! `wall_clock`: sets the wall clocks of nodes forward or back.

use serde::{Deserialize, Serialize};

use super::{Case, Course, Kind};
use crate::Op;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::nodes::Nodes;
use crate::scenario::format::values::units::Span;

/// Sets wall clocks forward or back.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct WallClock {
    /// The affected nodes.
    pub nodes: Nodes,
    /// How far their clocks are ahead. Either this or `behind` must be set.
    pub ahead: Option<Span>,
    /// How far their clocks are behind.
    pub behind: Option<Span>,
}

impl Kind for WallClock {
    const COURSE: Course = Course::Lasting;
    const COUNTED: &'static [&'static str] = &["wrong_wall_clocks"];

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        vec![&mut self.nodes]
    }

    fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
        match (self.ahead, self.behind) {
            (Some(offset), None) | (None, Some(offset)) if offset.0.as_millis() > 0 => {
                case.runs(&self.nodes)
            }
            _ => Err(Invalid(format!(
                "{} needs either `ahead` or `behind`, of at least 1ms",
                case.key
            ))),
        }
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        let millis = |span: Option<Span>| span.unwrap_or_default().0.as_millis() as i64;
        for node in plan.pick(&self.nodes) {
            let offset = |millis| Op::SetWallClockOffset { node, millis };
            plan.during(offset(millis(self.ahead) - millis(self.behind)), offset(0));
        }
    }
}
