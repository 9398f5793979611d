//! Lists and reduces the faults of a service's failed run.
//!
//! A service's checks rely on the size of the cluster and on the time to settle, so unlike
//! [`shrink`](Model::shrink) this changes neither.

use std::time::Duration;

use crate::scenario::format::fault::{AtCall, Fault};
use crate::scenario::format::model::Model;
use crate::scenario::format::plan::draws;
use crate::scenario::format::values::nodes::Nodes;
use crate::scenario::format::values::units::Span;

/// How many nodes of one selection a line names.
const NAMED: usize = 8;

/// A fault is not shortened below this.
const SHORTEST: Duration = Duration::from_millis(500);

impl Model {
    /// Describes each fault in one line. `origin` is the simulated time from which the scenario counts.
    #[must_use]
    pub fn list_faults(&self, seed: u64, origin: Duration) -> Vec<String> {
        let names = self.names();
        let mut faults = Vec::from_iter(&self.faults);
        faults.sort_by_key(|fault| fault.at);
        let seconds = |time: Duration| format!("{:.3}s", (origin + time).as_secs_f64());
        let lines = faults.into_iter().map(|fault| {
            let from = seconds(fault.at.0);
            let period = match fault.end(names.len()) {
                Some(end) if end == fault.at.0 => format!("at {from}"),
                Some(end) => format!("{from} to {}", seconds(end)),
                None => format!("from {from}"),
            };
            format!(
                "{period}: {}{}{}",
                fault.kind(),
                victims(fault, seed, &names),
                options(fault)
            )
        });
        let cold = self
            .cluster
            .cold
            .then(|| "at 0.000s: cold start of the cluster".to_owned());
        cold.into_iter().chain(lines).collect()
    }

    /// Returns the valid scenarios that lack some of these faults, with the largest reductions first.
    #[must_use]
    pub fn with_fewer_faults(&self) -> Vec<Self> {
        let mut candidates = Vec::new();
        let count = self.faults.len();
        let mut size = count;
        while size > 0 {
            // Later faults go first, since those after the failure cannot be its cause.
            for first in (0..count).step_by(size).rev() {
                let mut smaller = self.clone();
                smaller.faults.drain(first..count.min(first + size));
                if smaller.joins() < self.joins() {
                    smaller.cluster.late = 0;
                }
                candidates.push(smaller);
            }
            size /= 2;
        }
        if self.cluster.cold {
            let mut joined = self.clone();
            joined.cluster.cold = false;
            joined.cluster.joined = Some(true);
            candidates.push(joined);
        }
        candidates.retain(|candidate| candidate.validate().is_ok());
        candidates
    }

    /// Returns the valid scenarios in which one fault has fewer nodes, is shorter, or strikes less often.
    #[must_use]
    pub fn with_milder_faults(&self) -> Vec<Self> {
        let mut candidates = Vec::new();
        for (index, fault) in self.faults.iter().enumerate() {
            for milder in milder(fault, self.cluster.nodes) {
                let mut smaller = self.clone();
                smaller.faults[index] = milder;
                candidates.push(smaller);
            }
        }
        candidates.retain(|candidate| candidate.validate().is_ok());
        candidates
    }

    fn joins(&self) -> usize {
        self.faults
            .iter()
            .filter(|fault| fault.join.is_some())
            .count()
    }
}

fn milder(fault: &Fault, count: usize) -> Vec<Fault> {
    let mut milder = Vec::new();
    // With fewer joins, the cluster would stay incomplete.
    if fault.join.is_some() {
        return milder;
    }
    for (index, selection) in fault.clone().nodes_mut().into_iter().enumerate() {
        let Some(nodes) = selection.fixed(count).filter(|nodes| nodes.len() > 1) else {
            continue;
        };
        for half in nodes.chunks(nodes.len().div_ceil(2)) {
            let mut narrower = fault.clone();
            *narrower.nodes_mut().swap_remove(index) = Nodes::these(half);
            milder.push(narrower);
        }
    }
    if let Some(at_call) = &fault.at_call {
        milder.extend(simpler(at_call).into_iter().map(|at_call| Fault {
            at_call: Some(at_call),
            ..fault.clone()
        }));
    }
    if let Some(Span(lasts)) = fault.lasts.filter(|lasts| lasts.0 >= 2 * SHORTEST) {
        let half = Duration::from_millis(lasts.as_millis() as u64 / 2);
        milder.push(Fault {
            lasts: Some(Span(half)),
            ..fault.clone()
        });
    }
    milder
}

/// Returns the variants of a fault at a call that strike less often, or lack an option.
fn simpler(fault: &AtCall) -> Vec<AtCall> {
    let changes: [fn(&mut AtCall); 5] = [
        |it| it.times = None,
        |it| {
            it.times = it
                .times
                .map(|times| times.min(16) / 2)
                .filter(|half| *half > 1)
        },
        |it| it.together = false,
        |it| it.chance = None,
        |it| it.skip = 0,
    ];
    let mut variants = Vec::from_iter(changes.map(|change| {
        let mut variant = fault.clone();
        change(&mut variant);
        variant
    }));
    variants.retain(|variant| variant != fault);
    variants
}

/// Names the nodes of a fault, as the end of a phrase that begins with its kind.
fn victims(fault: &Fault, seed: u64, names: &[String]) -> String {
    let list = |nodes: Vec<usize>| {
        let named = nodes.iter().take(NAMED).map(|&node| names[node].as_str());
        let named = Vec::from_iter(named).join(", ");
        match nodes.len().saturating_sub(NAMED) {
            0 => named,
            more => format!("{named} and {more} more"),
        }
    };
    let fixed = |nodes: &Nodes| {
        nodes
            .fixed(names.len())
            .map_or_else(|| nodes.to_string(), list)
    };
    match &fault.clone().nodes_mut()[..] {
        [] => String::new(),
        // A fault draws its nodes first, so a new generator repeats that choice.
        [only] => format!(
            " of {}",
            list(only.pick(names.len(), &mut draws(seed, fault)))
        ),
        [side, other, ..] => format!(" between {} and {}", fixed(side), fixed(other)),
    }
}

/// Returns the keys of a fault other than its times and nodes, in parentheses.
fn options(fault: &Fault) -> String {
    let text = toml::to_string(fault).expect("every fault is representable in TOML");
    let options = Vec::from_iter(text.lines().filter(|line| {
        line.split_once(" = ")
            .is_some_and(|(key, _)| !["at", "for", "nodes", "side", "other"].contains(&key))
    }));
    if options.is_empty() {
        return String::new();
    }
    format!(" ({})", options.join(", "))
}
