//! Keeps parts of a scenario's file as the user wrote them, so that reports can quote them.

use crate::scenario::format::values::nodes::Nodes;

/// The first line of the comment with which `serf scenario` begins its file.
const EXPORTED: &str = "# Written by `serf scenario`. Not carried over:";

/// The parts of a file that have no effect on a run. Scenarios that differ only in them are equal.
#[derive(Debug, Clone, Default)]
pub struct Wording {
    /// What the export of a real cluster has left out.
    pub not_carried_over: Vec<String>,
    pub(in crate::scenario) selections: Vec<Selection>,
    /// The ways in which the file may not mean what its author thinks.
    pub(in crate::scenario) warnings: Vec<String>,
}

/// A selection by name, tag or region.
#[derive(Debug, Clone)]
pub(in crate::scenario) struct Selection {
    /// Its place, such as `fault.0.pause.nodes`.
    pub(in crate::scenario) key: String,
    pub(super) written: String,
    pub(in crate::scenario) nodes: Nodes,
}

impl PartialEq for Wording {
    fn eq(&self, _: &Self) -> bool {
        true
    }
}

impl Wording {
    pub(in crate::scenario) fn of(file: &str, selections: Vec<Selection>) -> Self {
        let comment = file.lines().skip_while(|line| *line != EXPORTED).skip(1);
        let items = comment.map_while(|line| line.strip_prefix("# - "));
        Self {
            not_carried_over: items.map(str::to_owned).collect(),
            selections,
            warnings: Vec::new(),
        }
    }

    /// Returns how the fault at this index selects these nodes.
    pub(in crate::scenario) fn of_fault(&self, index: usize, nodes: &Nodes) -> Option<&str> {
        let prefix = format!("fault.{index}.");
        let mut own = self
            .selections
            .iter()
            .filter(|selection| selection.key.starts_with(&prefix));
        own.find(|selection| selection.nodes == *nodes)
            .map(|selection| selection.written.as_str())
    }
}
