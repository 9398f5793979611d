//! `partition`: blocks traffic between two sets of nodes.

use serde::{Deserialize, Serialize};

use super::sides::Sides;
use super::{Case, Course, Kind};
use crate::Op;
use crate::network::{self, Cut};
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::is_default;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::nodes::Nodes;

/// Blocks traffic between two sets of nodes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Partition {
    /// The nodes of one side.
    pub side: Nodes,
    /// The other side; by default all remaining nodes.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub other: Option<Nodes>,
    /// Whether only traffic from `side` is blocked.
    #[serde(default, skip_serializing_if = "is_default")]
    pub one_way: bool,
    /// The kind of traffic that is blocked.
    #[serde(default, skip_serializing_if = "is_default")]
    pub traffic: Traffic,
    /// Whether new connections are refused instead of timing out.
    #[serde(default, skip_serializing_if = "is_default")]
    pub refuse: bool,
}

/// A kind of traffic.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Traffic {
    /// Datagrams and streams.
    #[default]
    All,
    /// Datagrams.
    Datagrams,
    /// Streams.
    Streams,
}

impl Traffic {
    pub(super) fn on_network(self) -> network::Traffic {
        match self {
            Self::All => network::Traffic::All,
            Self::Datagrams => network::Traffic::Datagrams,
            Self::Streams => network::Traffic::Streams,
        }
    }
}

impl Kind for Partition {
    const COURSE: Course = Course::Lasting;
    const COUNTED: &'static [&'static str] =
        &["cut_datagrams", "stalled_segments", "refused_streams"];
    const DIVIDES: bool = true;

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        std::iter::once(&mut self.side)
            .chain(&mut self.other)
            .collect()
    }

    fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
        if self.refuse && self.traffic == Traffic::Datagrams {
            let accepted = "false for datagrams, because only streams can be refused";
            return case.refuse(".refuse", true, accepted);
        }
        self.sides().accept(case)
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        let (side, other) = self.sides().pick(plan);
        let cut = match self.one_way {
            true => Cut::one_way(side, other),
            false => Cut::between(side, other),
        };
        let cut = cut.only(self.traffic.on_network());
        let cut = match self.refuse {
            true => cut.refusing(),
            false => cut,
        };
        plan.once(match plan.lasts() {
            Some(lasts) => Op::CutFor(cut, lasts),
            None => Op::Cut(cut),
        });
    }
}

impl Partition {
    fn sides(&self) -> Sides<'_> {
        Sides {
            side: &self.side,
            other: self.other.as_ref(),
        }
    }
}
