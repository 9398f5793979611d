//! `[[expect.sides]]`: limits on the figures of each side of a network fault.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::scenario::format::fault::Fault;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::is_default;
use crate::scenario::format::model::Model;
use crate::scenario::format::values::nodes::Nodes;
use crate::scenario::format::values::units::{Share, Span};

/// Limits that each side must keep in one period of each network fault; see [`Figures`](crate::scenario::report::impact::Figures).
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct SideBounds {
    /// The period.
    #[serde(skip_serializing_if = "is_default")]
    pub when: Period,
    /// The nodes of each side that count; by default all.
    pub nodes: Option<Nodes>,
    /// The most flaps per node and minute.
    pub flaps: Option<f64>,
    /// The most reachable members that are marked as failed, per node.
    pub failures: Option<f64>,
    /// The longest time until no member without a path is listed as alive.
    pub noticed_within: Option<Span>,
    /// The least share of nodes that receive a query.
    pub asked: Option<Share>,
    /// The least share of nodes whose response arrives.
    pub replied: Option<Share>,
    /// The longest time until the last node has an event.
    pub events_within: Option<Span>,
    /// The longest time until the last node has a write.
    pub writes_within: Option<Span>,
    /// The longest time until a direct message is acknowledged.
    pub messages_within: Option<Span>,
    /// The share of events, writes and messages that must meet those times; by default all.
    pub quantile: Option<Share>,
}

/// A time relative to a fault. The time between two faults is after the first and before the second.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Period {
    /// Since the previous fault, or the start.
    Before,
    /// While the fault lasts.
    #[default]
    During,
    /// Until the next fault, or the end.
    After,
}

impl fmt::Display for Period {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.serialize(f)
    }
}

impl SideBounds {
    pub(in crate::scenario) fn validate(&self, key: &str, model: &Model) -> Result<(), Invalid> {
        if !model.faults.iter().any(Fault::divides) {
            return Err(Invalid(format!(
                "{key} requires a `partition`, `link` or `network` fault"
            )));
        }
        if !self.has_limit() {
            let accepted = "at least one of flaps, failures, noticed_within, asked, replied, \
                            events_within, writes_within, messages_within";
            return Err(Invalid::new(key, "without a limit", accepted));
        }
        for (field, count) in [("flaps", self.flaps), ("failures", self.failures)] {
            if let Some(count) = count.filter(|count| !(0.0..f64::INFINITY).contains(count)) {
                return Err(Invalid::new(
                    &format!("{key}.{field}"),
                    count,
                    "a number from 0 up",
                ));
            }
        }
        let latency = self
            .events_within
            .or(self.writes_within)
            .or(self.messages_within);
        if self.quantile.is_some() && latency.is_none() {
            return Err(Invalid(format!(
                "{key}.quantile requires events_within, writes_within or messages_within"
            )));
        }
        let key = format!("{key}.nodes");
        match &self.nodes {
            Some(nodes) if nodes.is_drawn() => {
                Err(Invalid::new(&key, nodes, "a fixed set of nodes"))
            }
            Some(nodes) => nodes.validate(&key, model.cluster.nodes),
            None => Ok(()),
        }
    }

    fn has_limit(&self) -> bool {
        // The pattern is exhaustive, so that a new limit cannot be left out.
        let Self {
            when: _,
            nodes: _,
            quantile: _,
            flaps,
            failures,
            noticed_within,
            asked,
            replied,
            events_within,
            writes_within,
            messages_within,
        } = *self;
        let counts = [flaps, failures];
        let shares = [asked, replied];
        let times = [
            noticed_within,
            events_within,
            writes_within,
            messages_within,
        ];
        counts.iter().any(Option::is_some)
            || shares.iter().any(Option::is_some)
            || times.iter().any(Option::is_some)
    }
}
