//! Minimises a failing scenario.

use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use toml::Spanned;
use toml::de::{DeTable, DeValue, ValueDeserializer};

use super::{Nodes, Scenario, Span};

/// The result of [`shrink`].
#[derive(Debug, Clone, PartialEq)]
pub struct Shrunk {
    /// The smallest scenario found.
    pub scenario: Scenario,
    /// The number of candidates that were tried.
    pub tried: usize,
}

/// Minimises a failing scenario, calling `fails` at most `limit` times.
///
/// It removes faults, work, nodes, time and settings. It avoids candidates that would fail
/// trivially: expectations keep enough time, leaves can complete, and moved nodes can reclaim their
/// names.
pub fn shrink(
    scenario: &Scenario,
    limit: usize,
    fails: &mut dyn FnMut(&Scenario) -> bool,
) -> Shrunk {
    let mut best = scenario.clone();
    let mut tried = 0;
    loop {
        let mut smaller = None;
        for candidate in candidates(&best) {
            if tried >= limit {
                break;
            }
            tried += 1;
            if candidate.validate().is_ok() && fails(&candidate) {
                smaller = Some(candidate);
                break;
            }
        }
        match smaller {
            Some(found) => best = found,
            None => {
                return Shrunk {
                    scenario: best,
                    tried,
                };
            }
        }
    }
}

/// Returns smaller candidates, with the largest reductions first.
fn candidates(from: &Scenario) -> Vec<Scenario> {
    let mut out = Vec::new();
    let mut offer = |change: &dyn Fn(&mut Scenario)| {
        let mut smaller = from.clone();
        change(&mut smaller);
        if smaller != *from {
            out.push(smaller);
        }
    };
    let (faults, work) = (from.faults.len(), from.work.len());
    if faults > 1 {
        offer(&|it| drop(it.faults.drain(..faults / 2)));
        offer(&|it| it.faults.truncate(faults / 2));
    }
    (0..faults).for_each(|nth| offer(&|it| drop(it.faults.remove(nth))));
    (0..work).for_each(|nth| offer(&|it| drop(it.work.remove(nth))));
    (0..from.groups.len()).for_each(|nth| offer(&|it| drop(it.groups.remove(nth))));
    for nodes in [from.cluster.nodes / 2, from.cluster.nodes - 1] {
        if nodes >= 2 {
            offer(&|it| with_nodes(it, nodes));
        }
    }
    offer(&|it| it.network = Default::default());
    offer(&|it| it.config = Default::default());
    offer(&|it| it.cluster.cold = false);
    offer_defaults(from, &mut offer);
    for nth in 0..faults {
        offer(&|it| it.faults[nth].at = half(it.faults[nth].at));
        offer(&|it| it.faults[nth].lasts = it.faults[nth].lasts.map(half));
        let sets = from.faults[nth].clone().nodes_mut().len();
        for set in 0..sets {
            fewer(from, &mut offer, nth, set);
        }
    }
    let least = Span(from.least().min(from.lasts.0));
    for shorter in [least, half(from.lasts), less(from.lasts)] {
        offer(&|it| it.lasts = shorter.max(least));
    }
    (0..work).for_each(|nth| {
        offer(&|it| {
            let every = &mut it.work[nth].every.0;
            *every = (*every * 2).min(Duration::from_secs(60)).max(*every);
        });
    });
    out
}

/// A callback that receives each reduction.
type Offer<'a> = dyn FnMut(&dyn Fn(&mut Scenario)) + 'a;

/// Offers to reset each setting and each network property to its default.
fn offer_defaults(from: &Scenario, offer: &mut Offer<'_>) {
    for config in without_each(&from.config) {
        offer(&|it| it.config.clone_from(&config));
    }
    for network in without_each(&from.network) {
        offer(&|it| it.network.clone_from(&network));
    }
}

/// Returns one copy of `part` per key, with that key removed.
fn without_each<T: Serialize + DeserializeOwned>(part: &T) -> Vec<T> {
    let text = toml::to_string(part).expect("every part is representable in TOML");
    let table = DeTable::parse(&text).expect("it was just written");
    let (span, table) = (table.span(), table.into_inner());
    // Each kind of deserialiser compiles its own copy of `T`'s code, so this is the parser's kind.
    let without = |key| {
        let mut less = table.clone();
        less.remove(key);
        let less = Spanned::new(span.clone(), DeValue::Table(less));
        T::deserialize(ValueDeserializer::from(less)).ok()
    };
    table.keys().filter_map(without).collect()
}

/// Offers to remove one node from one selection of a fault.
fn fewer(from: &Scenario, offer: &mut Offer<'_>, fault: usize, set: usize) {
    let mut faults = from.faults.clone();
    let Some(Nodes::These(nodes)) = faults[fault].nodes_mut().into_iter().nth(set).cloned() else {
        return;
    };
    for place in 0..nodes.len().min(16) {
        let mut less = nodes.clone();
        less.remove(place);
        if less.is_empty() {
            return;
        }
        offer(&|it| {
            if let Some(nodes) = it.faults[fault].nodes_mut().into_iter().nth(set) {
                *nodes = Nodes::These(less.clone());
            }
        });
    }
}

/// Resizes the cluster, and drops references to the removed nodes.
fn with_nodes(scenario: &mut Scenario, nodes: usize) {
    scenario.cluster.nodes = nodes;
    scenario.cluster.late = scenario.cluster.late.min(nodes - 1);
    let keep = |set: &mut Nodes| set.keep(nodes);
    scenario.groups.retain_mut(|it| keep(&mut it.nodes));
    let there = |it: &mut super::Fault| {
        let mut singles = it.singles_mut().into_iter();
        singles.all(|(_, node)| node.index(nodes).is_some())
    };
    scenario
        .faults
        .retain_mut(|it| there(it) && it.nodes_mut().into_iter().all(keep));
    scenario.work.retain_mut(|it| it.nodes_mut().all(keep));
}

/// Shortens a duration by 30 seconds.
fn less(span: Span) -> Span {
    Span(span.0.saturating_sub(Duration::from_secs(30)))
}

/// Halves a duration, rounded to milliseconds.
fn half(span: Span) -> Span {
    Span(Duration::from_millis(span.0.as_millis() as u64 / 2))
}
