//! `rotate`: a node runs a cluster-wide key operation.

use serde::{Deserialize, Serialize};
use serf_core::KeyOperation;

use super::{Case, Course, Kind};
use crate::Op;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::keys::key;
use crate::scenario::format::values::nodes::{Node, Nodes};

/// A cluster-wide key operation. Exactly one of the three must be set.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RotateKey {
    /// The node that runs the command.
    pub by: Node,
    /// The key to be installed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub install: Option<String>,
    /// The key to make primary.
    #[serde(rename = "use", skip_serializing_if = "Option::is_none")]
    pub use_key: Option<String>,
    /// The key to remove.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub remove: Option<String>,
}

impl RotateKey {
    fn operation(&self) -> Result<KeyOperation, &'static str> {
        match (&self.install, &self.use_key, &self.remove) {
            (Some(word), None, None) => Ok(KeyOperation::Install(key(word))),
            (None, Some(word), None) => Ok(KeyOperation::Use(key(word))),
            (None, None, Some(word)) => Ok(KeyOperation::Remove(key(word))),
            (None, None, None) => Err("nothing"),
            _ => Err("several of them"),
        }
    }
}

impl Kind for RotateKey {
    const COURSE: Course = Course::Once;
    const COUNTED: &'static [&'static str] = &[];
    const DIVIDES: bool = true;

    fn nodes_mut(&mut self) -> Vec<&mut Nodes> {
        Vec::new()
    }

    fn singles_mut(&mut self) -> Vec<(&'static str, &mut Node)> {
        vec![("by", &mut self.by)]
    }

    fn accept(&self, case: &Case<'_>) -> Result<(), Invalid> {
        if let Err(value) = self.operation() {
            return case.refuse("", value, "one of install, use, remove");
        }
        let accepted = "`cluster.keys` to be set";
        match case.liveness.has_keys() {
            true => Ok(()),
            false => case.refuse("", "a key operation in an unencrypted cluster", accepted),
        }
    }

    fn plan(&self, plan: &mut Plan<'_>) {
        if let (Ok(operation), Some(node)) = (self.operation(), plan.index(self.by)) {
            plan.once(Op::Keys { node, operation });
        }
    }

    /// Returns the operation in the scenario's terms, such as "install k2".
    fn details(&self) -> Option<String> {
        let done = [
            ("install", &self.install),
            ("use", &self.use_key),
            ("remove", &self.remove),
        ];
        let labels = done.iter().filter_map(|(what, key)| {
            let key = key.as_ref()?;
            Some(format!("{what} {key}"))
        });
        Some(labels.collect::<Vec<_>>().join(", "))
    }
}
