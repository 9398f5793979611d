//! Puts the names of a scenario's members into texts that are written in terms of indices.

use super::Nodes;
use super::model::{Fault, Model};
use super::selector::Census;

/// How many nodes a description names.
const NAMED: usize = 3;

impl Model {
    /// Returns the name that each node starts with.
    #[must_use]
    pub fn names(&self) -> Vec<String> {
        let list = self.roster.list(self.cluster.nodes);
        list.into_iter().map(|it| it.name).collect()
    }

    /// Returns `true` if the scenario gives its nodes names of their own.
    #[must_use]
    pub fn has_names(&self) -> bool {
        !self.roster.is_empty()
    }

    /// Describes the nodes of a fault by their names, or by the tag or region that they share. Returns
    /// `None` if the scenario has neither, or if the seed chooses the nodes.
    #[must_use]
    pub fn targets(&self, fault: &Fault) -> Option<String> {
        if !self.has_names() && self.network.regions.is_none() {
            return None;
        }
        let census = self.census();
        let mut fault = fault.clone();
        let selections = fault.nodes_mut().into_iter();
        let described = selections.map(|it| describe(&census, it));
        let described = described.collect::<Option<Vec<_>>>()?;
        (!described.is_empty()).then(|| described.join("; "))
    }

    pub(super) fn census(&self) -> Census<'_> {
        let roster = &self.roster;
        let count = self.cluster.nodes;
        Census::new(roster, count, &self.network)
    }

    /// Replaces each `node 7` and `nodes 3 and 7` in a text with names, if the scenario has any.
    pub(super) fn with_names(&self, text: &str) -> String {
        if !self.has_names() {
            return text.to_owned();
        }
        let names = self.names();
        let name = |index: &str| names.get(index.parse::<usize>().ok()?);
        let pattern = regex::Regex::new("nodes ([0-9]+) and ([0-9]+)|node ([0-9]+)");
        let pattern = pattern.expect("the pattern is valid");
        let replaced = pattern.replace_all(text, |found: &regex::Captures<'_>| {
            let indices = found.iter().skip(1).flatten();
            let named = indices.map(|it| name(it.as_str()).map(String::as_str));
            match named.collect::<Option<Vec<_>>>() {
                Some(named) => named.join(" and "),
                None => found[0].to_owned(),
            }
        });
        replaced.into_owned()
    }
}

fn describe(census: &Census<'_>, selection: &Nodes) -> Option<String> {
    let count = census.nodes.len();
    let nodes = selection.fixed(count)?;
    let first = *nodes.first()?;
    if nodes.len() == count {
        return Some("all nodes".to_owned());
    }
    for key in census.keys(first).filter(|_| nodes.len() > 1) {
        let value = census.value(first, key)?;
        let holders = (0..count).filter(|&node| census.value(node, key) == Some(value));
        if holders.eq(nodes.iter().copied()) {
            return Some(format!("{key}={value} ({} nodes)", nodes.len()));
        }
    }
    let named = nodes.iter().take(NAMED);
    let named = Vec::from_iter(named.map(|&node| census.nodes[node].name.as_str())).join(", ");
    Some(match nodes.len().saturating_sub(NAMED) {
        0 => named,
        more => format!("{named} and {more} more"),
    })
}
