//! `narrow`: limits the outgoing bandwidth of nodes.

use serde::{Deserialize, Serialize};

use super::{Course, Kind};
use crate::Op;
use crate::network::Uplink;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::nodes::Nodes;

/// Limits outgoing bandwidth.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Narrow {
    /// The affected nodes.
    pub nodes: Nodes,
    /// The bandwidth.
    pub bytes_per_second: u64,
    /// The queue size in bytes. When it is full, datagrams are dropped and streams wait.
    pub queue: u64,
}

impl Kind for Narrow {
    const COURSE: Course = Course::Lasting;
    const COUNTED: &'static [&'static str] = &["uplink_waits", "uplink_overflows"];

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        vec![&mut self.nodes]
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        let uplink = Uplink {
            bytes_per_second: self.bytes_per_second,
            queue: self.queue,
        };
        for node in plan.pick(&self.nodes) {
            let limit = |uplink| Op::SetUplink { node, uplink };
            plan.during(limit(Some(uplink)), limit(None));
        }
    }
}
