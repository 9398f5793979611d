//! `link`: degrades the links between two sets of nodes, such as regions.

use serde::{Deserialize, Serialize};

use super::sides::Sides;
use super::{Case, Course, Kind};
use crate::Op;
use crate::network::Route;
use crate::scenario::model::Network;
use crate::scenario::plan::Plan;
use crate::scenario::{BurstLoss, Invalid, Nodes, Share, Span, Times};

/// The maximum number of cycles of a flapping link, because all are scheduled in advance.
const MAX_FLAPS: u32 = 10_000;

/// Changes the links between two sets of nodes. Unset properties come from the scenario's
/// `network`.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
#[non_exhaustive]
pub struct Links {
    /// The nodes of one side.
    pub side: Nodes,
    /// The other side; by default all remaining nodes. Repeat `side` for the links within it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub other: Option<Nodes>,
    /// Whether only the links from `side` to the other side change.
    #[serde(default, skip_serializing_if = "crate::scenario::is_default")]
    pub one_way: bool,
    /// The one-way latency, in addition to that between regions.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latency: Option<Times>,
    /// The probability of packet loss.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub loss: Option<Share>,
    /// Bursts of loss.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub burst: Option<BurstLoss>,
    /// Makes the fault intermittent. With a `loss` of 1, the links go down and up.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub flap: Option<Flap>,
}

/// One cycle of an intermittent [`Links`] fault.
#[derive(Debug, Clone, Copy, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Flap {
    /// How long the fault applies.
    pub down: Span,
    /// How long the links then work normally.
    pub up: Span,
}

impl Links {
    /// Selects the links between `side` and all other nodes, without changing them yet.
    #[must_use]
    pub fn new(side: Nodes) -> Self {
        Self {
            side,
            other: None,
            one_way: false,
            latency: None,
            loss: None,
            burst: None,
            flap: None,
        }
    }

    /// Returns `base` with these link properties applied.
    fn within(&self, base: &Network) -> Network {
        Network {
            latency: self.latency.or(base.latency),
            loss: self.loss.unwrap_or(base.loss),
            burst: self.burst.or(base.burst),
            ..base.clone()
        }
    }

    fn sides(&self) -> Sides<'_> {
        Sides {
            side: &self.side,
            other: self.other.as_ref(),
        }
    }
}

impl Kind for Links {
    const COURSE: Course = Course::Lasting;
    const COUNTED: &'static [&'static str] = &["link_fault_datagrams"];
    const DIVIDES: bool = true;

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        std::iter::once(&mut self.side)
            .chain(&mut self.other)
            .collect()
    }

    fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
        let base = &case.liveness.scenario.network;
        let network = self.within(base);
        network.validate(&case.key)?;
        if let Some(Flap { down, up }) = self.flap {
            let longest = down.0.saturating_add(up.0).saturating_mul(MAX_FLAPS);
            let bounded = case.fault.lasts.is_some_and(|lasts| lasts.0 <= longest);
            if down.0.is_zero() || up.0.is_zero() || !bounded {
                let expected =
                    format!("times longer than zero, with a `for` of at most {MAX_FLAPS} cycles");
                return case.refuse(".flap", format!("{down} and {up}"), &expected);
            }
        }
        match network == *base {
            true => case.refuse(
                "",
                "identical to the scenario's network",
                "another latency, loss or burst",
            ),
            false => self.sides().accept(case),
        }
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        let link = self.within(plan.base).link();
        let (side, other) = self.sides().pick(plan);
        let route = match self.one_way {
            true => Route::one_way(side, other, link),
            false => Route::between(side, other, link),
        };
        if let (Some(Flap { down, up }), Some(end)) = (self.flap, plan.end) {
            let mut at = plan.at;
            while at < end {
                plan.world
                    .schedule(at, Op::RouteFor(route.clone(), down.0.min(end - at)));
                at = at.saturating_add(down.0).saturating_add(up.0);
            }
            return;
        }
        plan.once(match plan.lasts() {
            Some(lasts) => Op::RouteFor(route, lasts),
            None => Op::AddRoute(route),
        });
    }
}
