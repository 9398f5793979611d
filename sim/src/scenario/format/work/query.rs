//! Queries of a scenario. Every node answers with its name.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serf_core::QueryParams;

use super::{all, is_all};
use crate::Op;
use crate::scenario::format::is_default;
use crate::scenario::format::values::nodes::Nodes;
use crate::scenario::format::values::units::Span;
use crate::world::World;

/// Sends a query.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Query {
    /// The requesters; by default all nodes. Work picks one each time, and a fault uses all of
    /// them.
    #[serde(default = "all", skip_serializing_if = "is_all")]
    pub nodes: Nodes,
    /// Bytes of payload.
    #[serde(default)]
    pub payload: usize,
    /// The query timeout. The default grows with the cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub timeout: Option<Span>,
    /// The number of members that also relay each response.
    #[serde(default, skip_serializing_if = "is_default")]
    pub relays: u8,
}

impl Query {
    /// Schedules this query from `node`.
    pub(in crate::scenario) fn ask(
        &self,
        world: &mut World,
        at: Duration,
        node: usize,
        name: String,
    ) {
        world.schedule(at, self.op(node, name, QueryParams::default()));
    }

    /// Returns the operation that sends this query, with the filters and ack flag of `params`.
    pub(super) fn op(&self, node: usize, name: String, mut params: QueryParams) -> Op {
        params.timeout = self.timeout.map(|time| time.0);
        params.relay_factor = self.relays;
        Op::Query {
            node,
            name,
            payload: vec![b'x'; self.payload],
            params,
        }
    }
}
