//! `keys`: replaces keyrings locally, as an operator would.

use serde::{Deserialize, Serialize};

use super::{Case, Course, Kind};
use crate::Op;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::keys::{ring, validate_ring};
use crate::scenario::format::values::nodes::Nodes;

/// Replaces the keyrings of nodes.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct GiveKeys {
    /// The affected nodes.
    pub nodes: Nodes,
    /// The keyring, as arbitrary words. The first is the primary key.
    pub ring: Vec<String>,
}

impl Kind for GiveKeys {
    const COURSE: Course = Course::Once;
    const COUNTED: &'static [&'static str] = &[];
    const DIVIDES: bool = true;

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        vec![&mut self.nodes]
    }

    fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
        validate_ring(&format!("{}.ring", case.key), &self.ring)
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        for node in plan.pick(&self.nodes) {
            if let Some(keys) = ring(&self.ring) {
                plan.once(Op::SetKeyring { node, keys });
            }
        }
    }

    fn details(&self) -> Option<String> {
        Some(self.ring.join(", "))
    }
}
