//! `firewall`: lets only one side open connections.

use serde::{Deserialize, Serialize};

use super::partition::Traffic;
use super::sides::Sides;
use super::{Case, Course, Kind};
use crate::Op;
use crate::network::Cut;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::is_default;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::nodes::Nodes;

/// Lets only one side dial; see [`Cut::firewall`].
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Firewall {
    /// The nodes behind the firewall, which can dial but not be dialled.
    pub side: Nodes,
    /// The other side; by default all remaining nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub other: Option<Nodes>,
    /// The traffic that it filters. Unless that is only streams, no datagram passes in either direction.
    #[serde(default, skip_serializing_if = "is_default")]
    pub traffic: Traffic,
    /// Whether the dials of the other side are refused instead of timing out.
    #[serde(default, skip_serializing_if = "is_default")]
    pub refuse: bool,
}

impl Kind for Firewall {
    const COURSE: Course = Course::Lasting;
    const COUNTED: &'static [&'static str] =
        &["cut_datagrams", "stalled_segments", "rejected_streams"];
    const DIVIDES: bool = true;

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        std::iter::once(&mut self.side)
            .chain(&mut self.other)
            .collect()
    }

    fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
        if self.traffic == Traffic::Datagrams {
            let accepted = "all or streams, because a `partition` blocks only datagrams";
            return case.refuse(".traffic", "datagrams", accepted);
        }
        self.sides().accept(case)
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        let (inside, outside) = self.sides().pick(plan);
        let mut cut = Cut::firewall(inside, outside).only(self.traffic.on_network());
        if self.refuse {
            cut = cut.refusing();
        }
        plan.once(match plan.lasts() {
            Some(lasts) => Op::CutFor(cut, lasts),
            None => Op::Cut(cut),
        });
    }
}

impl Firewall {
    fn sides(&self) -> Sides<'_> {
        Sides {
            side: &self.side,
            other: self.other.as_ref(),
        }
    }
}
