//! Selects nodes by name, tag or region, such as `"web-*"` or `"last 25% of zone=b"`.
//!
//! These selections become indices before a file is read, so the rest of a scenario knows only those.

use std::collections::BTreeSet;

use serde::Deserialize;
use toml::Spanned;
use toml::de::{DeValue, ValueDeserializer};

use super::wording::Selection;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::tables::cluster::Cluster;
use crate::scenario::format::tables::network::{Distances, Network};
use crate::scenario::format::tables::roster::{Listed, Roster};
use crate::scenario::format::values::nodes::{Part, text};

/// The tables that contain selections.
const TABLES: [&str; 7] = [
    "expect",
    "fault",
    "work",
    "group",
    "variant",
    "deployment",
    "admission",
];

/// The keys whose value is a node, or a selection of nodes.
const KEYS: [&str; 12] = [
    "nodes",
    "side",
    "other",
    "by",
    "of",
    "through",
    "about",
    "seeds",
    "snapshots",
    "refuse",
    "filter_nodes",
    "except",
];

/// How many names or values an error suggests.
const SUGGESTED: usize = 8;

/// The latency of links whose ends have coordinates, which already include the whole round trip.
const NEGLIGIBLE_LATENCY: &str = r#"{ from = "5us", to = "25us" }"#;

/// The nodes of a scenario, with all that can select them.
pub(in crate::scenario) struct Census<'a> {
    pub(in crate::scenario) nodes: Vec<Listed<'a>>,
    /// The name or else the number of each node's region, or nothing if there are no regions.
    regions: Vec<String>,
}

impl<'a> Census<'a> {
    pub(in crate::scenario) fn new(roster: &'a Roster, count: usize, network: &Network) -> Self {
        let names = network
            .regions
            .as_ref()
            .map_or(&[][..], |regions| &regions.names);
        let name = |region: usize| {
            names
                .get(region)
                .cloned()
                .unwrap_or_else(|| region.to_string())
        };
        let regions = match network.regions(count) {
            Some(regions) => (0..count).map(|node| name(regions.of(node))).collect(),
            None => Vec::new(),
        };
        let nodes = roster.list(count);
        Self { nodes, regions }
    }

    /// Returns a node's tag. Its region stands in for a tag `region`.
    pub(in crate::scenario) fn value(&self, node: usize, key: &str) -> Option<&str> {
        let region = self.regions.get(node).filter(|_| key == "region");
        self.nodes[node].tag(key).or(region.map(String::as_str))
    }

    /// Returns the keys of a node's tags, and `region` if it has one.
    pub(in crate::scenario) fn keys(&self, node: usize) -> impl Iterator<Item = &str> {
        let tags = self.nodes[node].member.iter().flat_map(|it| it.tags.keys());
        let region = self.regions.get(node).map(|_| "region");
        tags.map(String::as_str).chain(region)
    }

    /// Returns the selected nodes in order, or what was expected instead. There is at least one.
    fn select(&self, selection: &str) -> Result<Vec<usize>, String> {
        if let Some(node) = self.nodes.iter().position(|it| it.name == selection) {
            return Ok(vec![node]);
        }
        let selection = selection.trim();
        if let Some((end @ ("first" | "last"), rest)) = selection.split_once(' ') {
            return self.select_end(end, rest);
        }
        if selection.contains(" of ") {
            return Err("a part such as \"first 3 of zone=b\" or \"last 25% of web-*\"".to_owned());
        }
        let mut nodes = Vec::from_iter(0..self.nodes.len());
        for condition in selection.split(',').map(str::trim) {
            nodes.retain(|&node| self.meets(node, condition));
            if nodes.is_empty() {
                return Err(self.expected(condition));
            }
        }
        Ok(nodes)
    }

    /// Selects the `"first"` or `"last"` nodes of a selection, given as `"3 of zone=b"` or `"25%"`.
    fn select_end(&self, end: &str, rest: &str) -> Result<Vec<usize>, String> {
        let (part, among) = rest.split_once(" of ").unwrap_or((rest, "all"));
        let mut nodes = self.select(among)?;
        let wanted = match text::percent(part.trim()) {
            Some(percent) => Part::Percent(percent).of(nodes.len()).max(1),
            None => part.trim().parse().unwrap_or(0),
        };
        if !(1..=nodes.len()).contains(&wanted) {
            return Err(format!(
                "a percentage or 1 to {} after `{end}`",
                nodes.len()
            ));
        }
        match end {
            "first" => nodes.truncate(wanted),
            _ => drop(nodes.drain(..nodes.len() - wanted)),
        }
        Ok(nodes)
    }

    fn meets(&self, node: usize, condition: &str) -> bool {
        let name = &self.nodes[node].name;
        if let Some((key, value)) = condition.split_once('=') {
            self.value(node, key.trim()) == Some(value.trim())
        } else if let Some(prefix) = condition.strip_suffix('*') {
            name.starts_with(prefix)
        } else {
            condition == "all" || name == condition
        }
    }

    /// Says what would have selected a node, in place of a condition that selects none.
    fn expected(&self, condition: &str) -> String {
        let all = 0..self.nodes.len();
        if all.clone().any(|node| self.meets(node, condition)) {
            return "conditions that some node meets together".to_owned();
        }
        let Some((key, _)) = condition.split_once('=') else {
            let names = listed(self.nodes.iter().map(|it| it.name.as_str()).take(3));
            return format!(
                "{}. Names such as {names} and tags such as \"zone=b\" select nodes too",
                text::ACCEPTED
            );
        };
        let key = key.trim();
        let values = BTreeSet::from_iter(all.clone().filter_map(|node| self.value(node, key)));
        let keys = BTreeSet::from_iter(all.flat_map(|node| self.keys(node)));
        if !values.is_empty() {
            format!("a value that `{key}` has: {}", listed(values.into_iter()))
        } else if !keys.is_empty() {
            format!("a tag that a member has: {}", listed(keys.into_iter()))
        } else {
            "no tag, because the scenario has neither [[member]] tags nor regions".to_owned()
        }
    }
}

fn listed<'a>(mut words: impl Iterator<Item = &'a str>) -> String {
    let first = words.by_ref().take(SUGGESTED).map(|it| format!("{it:?}"));
    let first = Vec::from_iter(first).join(", ");
    first + words.next().map_or("", |_| " and more")
}

/// Returns the overrides that replace names, tags and regions in a file with indices, and that add
/// the defaults which its members imply. It leaves other mistakes for the parser to report.
/// `selections` receives them as they were written.
pub(super) fn resolve(
    root: &DeValue<'_>,
    selections: &mut Vec<Selection>,
) -> Result<Vec<(String, String)>, Invalid> {
    let roster: Roster = match root.get("member") {
        None => Roster::default(),
        Some(members) => match read(members) {
            Some(roster) => roster,
            None => return Ok(Vec::new()),
        },
    };
    let mut overrides = Vec::new();
    let mut count = at(root, &["cluster", "nodes"]).and_then(read);
    if at(root, &["cluster", "nodes"]).is_none() && !roster.is_empty() {
        count = Some(roster.total());
        overrides.push(("cluster.nodes".to_owned(), roster.total().to_string()));
    }
    if roster.has_coordinates() && at(root, &["network", "latency"]).is_none() {
        overrides.push(("network.latency".to_owned(), NEGLIGIBLE_LATENCY.to_owned()));
    }
    let found = find_all(root);
    let Some(count) = count.filter(|_| !found.is_empty()) else {
        return Ok(overrides);
    };
    let cluster = Cluster {
        nodes: count,
        ..Cluster::default()
    };
    cluster.validate()?;
    roster.validate(count)?;
    let network = regions_of(root);
    network.validate("network")?;
    let census = Census::new(&roster, count, &network);
    for (key, value) in found {
        let nodes = indices(&census, &key, value)?;
        if let Some(nodes) = DeValue::parse(&nodes).ok().as_ref().and_then(read) {
            selections.push(Selection {
                key: key.clone(),
                written: words(value).join(", "),
                nodes,
            });
        }
        overrides.push((key, nodes));
    }
    Ok(overrides)
}

/// Returns the list of members for a cluster of another size, if the file names each of them.
pub(super) fn scaled_members(root: &DeValue<'_>) -> Option<String> {
    let roster: Roster = read(root.get("member")?)?;
    let nodes = read(at(root, &["cluster", "nodes"])?)?;
    let named = find_all(root)
        .into_iter()
        .flat_map(|(_, value)| words(value));
    let scaled = roster.scaled(nodes, &named.collect())?;
    Some(toml::Value::try_from(scaled).ok()?.to_string())
}

fn find_all<'a, 'i>(root: &'a DeValue<'i>) -> Vec<(String, &'a DeValue<'i>)> {
    let mut found = Vec::new();
    for table in TABLES {
        if let Some(value) = root.get(table) {
            find(value.get_ref(), table.to_owned(), &mut found);
        }
    }
    found
}

/// Returns the parts of a selection as they were written.
fn words(value: &DeValue<'_>) -> Vec<String> {
    match value {
        DeValue::Array(items) => items
            .iter()
            .flat_map(|item| words(item.get_ref()))
            .collect(),
        DeValue::String(word) => vec![word.to_string()],
        DeValue::Integer(index) => vec![index.to_string()],
        _ => Vec::new(),
    }
}

fn at<'a, 'i>(root: &'a DeValue<'i>, path: &[&str]) -> Option<&'a Spanned<DeValue<'i>>> {
    let (first, rest) = path.split_first()?;
    let value = root.get(*first)?;
    match rest {
        [] => Some(value),
        _ => at(value.get_ref(), rest),
    }
}

fn read<'i, T: Deserialize<'i>>(value: &Spanned<DeValue<'i>>) -> Option<T> {
    T::deserialize(ValueDeserializer::from(value.clone())).ok()
}

/// Returns a network that has only the file's regions.
fn regions_of(root: &DeValue<'_>) -> Network {
    Network {
        regions: at(root, &["network", "regions"]).and_then(read::<Distances>),
        ..Network::default()
    }
}

/// Collects the selections below `path` that are not in terms of indices, with their keys.
fn find<'a, 'i>(value: &'a DeValue<'i>, path: String, found: &mut Vec<(String, &'a DeValue<'i>)>) {
    let key = path.rsplit('.').next().unwrap_or_default();
    let is_selection = KEYS.contains(&key);
    match value {
        DeValue::String(selection) if is_selection && text::parse(selection).is_none() => {
            found.push((path, value));
        }
        DeValue::Array(items) if is_selection && items.iter().any(|it| it.get_ref().is_str()) => {
            found.push((path, value));
        }
        DeValue::Array(items) => {
            for (nth, item) in items.iter().enumerate() {
                find(item.get_ref(), format!("{path}.{nth}"), found);
            }
        }
        DeValue::Table(table) if !has_free_keys(&path) => {
            for (key, item) in table {
                find(item.get_ref(), format!("{path}.{key}"), found);
            }
        }
        _ => {}
    }
}

/// Returns `true` for the tables in which a key such as `nodes` means something else.
fn has_free_keys(path: &str) -> bool {
    let endings = [".regions", ".restart.tags", ".filter_tags"];
    endings.iter().any(|it| path.ends_with(it))
}

/// Returns a selection, or a list of selections and indices, as TOML that has only indices.
fn indices(census: &Census<'_>, key: &str, value: &DeValue<'_>) -> Result<String, Invalid> {
    let items = match value {
        DeValue::Array(items) => items.iter().map(Spanned::get_ref).collect(),
        single => vec![single],
    };
    let mut nodes = BTreeSet::new();
    for item in items {
        if let Some(selection) = item.as_str() {
            let refuse = |accepted: String| Invalid::new(key, format!("{selection:?}"), &accepted);
            let selected = census.select(selection).map_err(refuse)?;
            nodes.extend(selected.into_iter().map(|node| node as i64));
        } else {
            let index = read::<i64>(&Spanned::new(0..0, item.clone()));
            let refuse = || Invalid::new(key, "a mixed list", "only names, tags and indices");
            nodes.insert(index.ok_or_else(refuse)?);
        }
    }
    let nodes = Vec::from_iter(nodes);
    Ok(match nodes[..] {
        [only] => only.to_string(),
        [first, .., last] if first >= 0 && last - first == nodes.len() as i64 - 1 => {
            format!("\"{first}..{}\"", last.saturating_add(1))
        }
        _ => format!("{nodes:?}"),
    })
}
