//! Puts the names of a scenario's members into texts that are written in terms of indices.

use super::fault::Fault;
use super::model::Model;
use super::parse::selector::Census;
use super::tables::roster::Member;
use super::values::nodes::Nodes;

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

    /// Describes the nodes of a fault as its file selects them, or else by their names. Returns
    /// `None` if the scenario has neither names nor regions, or if the seed chooses the nodes.
    #[must_use]
    pub fn targets(&self, fault: &Fault) -> Option<String> {
        if !self.has_names() && self.network.regions.is_none() {
            return None;
        }
        let census = self.census();
        let index = self.faults.iter().position(|own| own == fault);
        let mut fault = fault.clone();
        let selections = fault.nodes_mut().into_iter();
        let described = selections.map(|nodes| {
            let written = index.and_then(|index| self.wording.of_fault(index, nodes));
            describe(&census, nodes, written)
        });
        let described = described.collect::<Option<Vec<_>>>()?;
        (!described.is_empty()).then(|| described.join("; "))
    }

    /// Returns the zone of each node, which is empty if the scenario has neither such tags nor regions.
    #[must_use]
    pub fn zones(&self) -> Vec<String> {
        let census = self.census();
        let zones = census.nodes.iter().enumerate().map(|(node, listed)| {
            let tagged = listed
                .member
                .map(Member::zone)
                .filter(|zone| !zone.is_empty());
            tagged
                .or_else(|| census.value(node, "region").map(str::to_owned))
                .unwrap_or_default()
        });
        zones.collect()
    }

    pub(in crate::scenario) fn census(&self) -> Census<'_> {
        let roster = &self.roster;
        let count = self.cluster.nodes;
        Census::new(roster, count, &self.network)
    }

    /// Replaces each `node 7` and `nodes 3 and 7` in a text with names, if the scenario has any.
    pub(in crate::scenario) fn with_names(&self, text: &str) -> String {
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

fn describe(census: &Census<'_>, selection: &Nodes, written: Option<&str>) -> Option<String> {
    let count = census.nodes.len();
    let nodes = selection.fixed(count)?;
    if let Some(written) = written {
        return Some(match nodes[..] {
            [only] if census.nodes[only].name == written => written.to_owned(),
            [only] => format!("{written} ({})", census.nodes[only].name),
            _ => format!("{written} ({} nodes)", nodes.len()),
        });
    }
    if nodes.len() == count {
        return Some("all nodes".to_owned());
    }
    let named = nodes.iter().take(NAMED);
    let named = Vec::from_iter(named.map(|&node| census.nodes[node].name.as_str())).join(", ");
    Some(match nodes.len().saturating_sub(NAMED) {
        0 => named,
        more => format!("{named} and {more} more"),
    })
}
