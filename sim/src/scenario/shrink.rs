//! Minimises a failing scenario.

use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;
use toml::Spanned;
use toml::de::{DeTable, DeValue, ValueDeserializer};

use super::model::{Fault, Model};
use super::{Nodes, Span};

impl Model {
    /// Minimises a failing scenario, calling `fails` at most `limit` times. Returns the smallest one
    /// that was found, and the number of candidates that were tried.
    ///
    /// It removes faults, work, nodes, time and settings. It keeps the causes of the failure: if the
    /// original passes without one of its settings or network properties, without its groups or without its
    /// faults, then so does the result. It also avoids candidates that would fail trivially: expectations
    /// keep enough time, leaves can complete, and moved nodes can reclaim their names.
    pub fn shrink(&self, limit: usize, fails: &mut dyn FnMut(&Self) -> bool) -> (Self, usize) {
        let mut tries = Tries {
            fails,
            tried: 0,
            limit,
        };
        let mut best = self.clone();
        let mut causes = Cause::all(self);
        causes.retain(|cause| tries.fails(&cause.removed_from(self)) == Some(false));
        while let Some(smaller) = candidates(&best)
            .into_iter()
            .find(|candidate| tries.fails_because(candidate, &causes))
        {
            best = smaller;
        }
        (best, tries.tried)
    }
}

/// Runs candidates, up to a limit.
struct Tries<'a> {
    fails: &'a mut dyn FnMut(&Model) -> bool,
    tried: usize,
    limit: usize,
}

impl Tries<'_> {
    /// Returns `None` if the scenario is invalid, or no try is left.
    fn fails(&mut self, scenario: &Model) -> Option<bool> {
        if self.tried >= self.limit {
            return None;
        }
        self.tried += 1;
        scenario.validate().ok().map(|()| (self.fails)(scenario))
    }

    /// Returns `true` if the scenario fails, and needs each of the causes for that.
    fn fails_because(&mut self, scenario: &Model, causes: &[Cause]) -> bool {
        let mut others = causes.iter().map(|it| it.removed_from(scenario));
        others.clone().all(|it| it != *scenario)
            && self.fails(scenario) == Some(true)
            && others.all(|it| it.validate().is_err() || self.fails(&it) == Some(false))
    }
}

/// A part of a scenario that a failure can depend on.
enum Cause {
    Setting(String),
    Network(String),
    Groups,
    Faults,
}

impl Cause {
    fn all(scenario: &Model) -> Vec<Self> {
        let settings = keys(&scenario.config).into_iter().map(Self::Setting);
        let network = keys(&scenario.network).into_iter().map(Self::Network);
        let groups = (!scenario.groups.is_empty()).then_some(Self::Groups);
        let faults = (!scenario.faults.is_empty()).then_some(Self::Faults);
        settings
            .chain(network)
            .chain(groups)
            .chain(faults)
            .collect()
    }

    fn removed_from(&self, scenario: &Model) -> Model {
        let mut less = scenario.clone();
        match self {
            Self::Setting(key) => less.config = without(&scenario.config, key),
            Self::Network(key) => less.network = without(&scenario.network, key),
            Self::Groups => less.groups.clear(),
            Self::Faults => less.faults.clear(),
        }
        less
    }
}

/// Returns smaller candidates, with the largest reductions first.
fn candidates(from: &Model) -> Vec<Model> {
    let mut out = Vec::new();
    let mut offer = |change: &dyn Fn(&mut Model)| {
        let mut smaller = from.clone();
        change(&mut smaller);
        if smaller != *from {
            out.push(smaller);
        }
    };
    let faults = from.faults.len();
    let work = from.work.len();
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
    for cause in Cause::all(from) {
        offer(&|it| *it = cause.removed_from(from));
    }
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
type Offer<'a> = dyn FnMut(&dyn Fn(&mut Model)) + 'a;

/// Returns the keys that are set in a table of the scenario.
fn keys(part: &impl Serialize) -> Vec<String> {
    let text = toml::to_string(part).expect("every part is representable in TOML");
    let table = DeTable::parse(&text).expect("it was just written");
    table.get_ref().keys().map(ToString::to_string).collect()
}

/// Returns a table of the scenario with one key reset to its default.
fn without<T: Serialize + DeserializeOwned>(part: &T, key: &str) -> T {
    let text = toml::to_string(part).expect("every part is representable in TOML");
    let mut table = DeTable::parse(&text).expect("it was just written");
    table.get_mut().remove(key);
    // Each kind of deserialiser compiles its own copy of `T`'s code, so this is the parser's kind.
    let less = Spanned::new(table.span(), DeValue::Table(table.into_inner()));
    T::deserialize(ValueDeserializer::from(less)).expect("every key has a default")
}

/// Offers to remove one node from one selection of a fault.
fn fewer(from: &Model, offer: &mut Offer<'_>, fault: usize, set: usize) {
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
fn with_nodes(scenario: &mut Model, nodes: usize) {
    scenario.cluster.nodes = nodes;
    scenario.cluster.late = scenario.cluster.late.min(nodes - 1);
    let keep = |set: &mut Nodes| set.keep(nodes);
    scenario.groups.retain_mut(|it| keep(&mut it.nodes));
    let there = |it: &mut Fault| {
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
