//! Divides a run into episodes of network faults, and the nodes into the sides of each.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::scenario::format::fault::Fault;
use crate::scenario::format::model::Model;
use crate::scenario::format::parse::selector::Census;
use crate::scenario::format::plan::draws;

/// Network faults that overlap in time.
#[derive(Debug, Clone)]
pub(super) struct Episode {
    pub(super) from: Duration,
    /// `Duration::MAX` if it never ends.
    pub(super) until: Duration,
    /// The nodes that all of its faults treat alike, with their description.
    pub(super) sides: Vec<(String, Vec<usize>)>,
}

impl Episode {
    /// Returns the episodes of a run, in order.
    pub(super) fn all(model: &Model, seed: u64) -> Vec<Self> {
        let mut faults = Vec::from_iter(model.faults.iter().filter(|fault| fault.divides()));
        // A negligible fault must not move the periods of a real one.
        if faults.iter().any(|fault| !model.is_negligible(fault)) {
            faults.retain(|fault| !model.is_negligible(fault));
        }
        faults.sort_by_key(|fault| fault.at);
        let end = |fault: &Fault| fault.end(model.cluster.nodes).unwrap_or(Duration::MAX);
        let mut episodes = Vec::new();
        let mut faults = faults.into_iter().peekable();
        while let Some(first) = faults.next() {
            let mut until = end(first);
            let mut overlapping = vec![first];
            while let Some(next) = faults.next_if(|next| next.at.0 < until) {
                until = until.max(end(next));
                overlapping.push(next);
            }
            episodes.push(Self {
                from: first.at.0,
                until,
                sides: sides(model, &overlapping, seed),
            });
        }
        episodes
    }
}

fn sides(model: &Model, faults: &[&Fault], seed: u64) -> Vec<(String, Vec<usize>)> {
    let count = model.cluster.nodes;
    let selections = faults
        .iter()
        .flat_map(|fault| fault.sides(count, &mut draws(seed, fault)));
    let selections = Vec::from_iter(selections);
    let mut alike = BTreeMap::<Vec<bool>, Vec<usize>>::new();
    for node in 0..count {
        let memberships = selections
            .iter()
            .map(|nodes| nodes.binary_search(&node).is_ok());
        alike.entry(memberships.collect()).or_default().push(node);
    }
    let mut sides = Vec::from_iter(alike.into_values());
    sides.sort();
    let census = model.census();
    let named = |nodes: Vec<usize>| {
        let written = as_written(model, faults, &nodes);
        (written.unwrap_or_else(|| describe(&census, &nodes)), nodes)
    };
    sides.into_iter().map(named).collect()
}

/// Describes a side by the words with which a fault selects it, or all other nodes.
fn as_written(model: &Model, faults: &[&Fault], side: &[usize]) -> Option<String> {
    let count = model.cluster.nodes;
    let rest = Vec::from_iter((0..count).filter(|node| side.binary_search(node).is_err()));
    let words_for = |nodes: &[usize]| {
        faults.iter().find_map(|&fault| {
            let index = model.faults.iter().position(|own| own == fault)?;
            let mut fault = fault.clone();
            let mut selections = fault.nodes_mut().into_iter();
            let equal =
                selections.find(|selection| selection.fixed(count).as_deref() == Some(nodes))?;
            model.wording.of_fault(index, equal)
        })
    };
    match words_for(side) {
        Some(words) => Some(words.to_owned()),
        None => words_for(&rest).map(|words| format!("all but {words}")),
    }
}

/// Describes a side by a tag that only its nodes have, or else by its first node.
fn describe(census: &Census<'_>, nodes: &[usize]) -> String {
    let first = nodes[0];
    let name = &census.nodes[first].name;
    let own_tag = |key: &str| {
        let value = census.value(first, key)?;
        let holders =
            (0..census.nodes.len()).filter(|&node| census.value(node, key) == Some(value));
        holders
            .eq(nodes.iter().copied())
            .then(|| format!("{key}={value}"))
    };
    match nodes.len() {
        1 => name.clone(),
        count if count == census.nodes.len() => "all nodes".to_owned(),
        count => census
            .keys(first)
            .find_map(own_tag)
            .unwrap_or_else(|| format!("{name} and {} more", count - 1)),
    }
}
