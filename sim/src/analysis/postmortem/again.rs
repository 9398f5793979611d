//! A scenario that begins as the incident did: as many nodes, with the same settings, over a network
//! like theirs, and what was wrong with members that were taken for failed.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serf_core::Name;

use super::{Case, Condition, Postmortem};
use crate::scenario::{
    Back, Cluster, Crash, Expect, Fault, Network, Nodes, Partition, Scenario, Settings, Share,
    Span, Times, Whom,
};

/// Seconds before the first fault.
const LEAD: f64 = 10.0;

/// What began within so many seconds of each other, and is of one kind, happened together.
const TOGETHER: f64 = 5.0;

/// How long the scenario goes on after the last fault.
const AFTER: Duration = Duration::from_secs(120);

/// What was wrong with some members, from when until when.
struct Trouble {
    kind: &'static str,
    from: f64,
    until: Option<f64>,
    nodes: BTreeSet<usize>,
}

impl Postmortem {
    /// Returns a scenario that models the start of the incident.
    ///
    /// Nodes are numbered in name order, and `about` names those with faults. Members that were
    /// healthy when marked as failed get no fault; the network is assumed to be the cause.
    #[must_use]
    pub fn scenario(&self) -> Scenario {
        let names = self.witnesses.iter().flat_map(|it| &it.members);
        let names: BTreeSet<&Name> = names.collect();
        let index: BTreeMap<&Name, usize> = names.into_iter().zip(0..).collect();
        let troubles = self.troubles(&index);
        let first = troubles.iter().map(|it| it.from).min_by(f64::total_cmp);
        let zero = first.unwrap_or_default() - LEAD;
        let faults: Vec<Fault> = troubles.iter().map(|it| it.fault(zero)).collect();
        let end = |fault: &Fault| fault.at.0 + fault.lasts.unwrap_or_default().0;
        let last = faults.iter().map(end).max().unwrap_or_default();
        let config = self.witnesses.first().map(|it| Settings::of(&it.config));
        Scenario {
            about: self.about(&troubles, &index),
            seed: 0,
            lasts: Span(last + AFTER),
            cluster: Cluster {
                nodes: index.len().max(1),
                joined: Some(true),
                ..Cluster::default()
            },
            groups: Vec::new(),
            config: config.unwrap_or_default(),
            network: Network {
                latency: self
                    .latency()
                    .map(|it| Times::Constant(rounded(it.as_secs_f64()))),
                loss: Share((self.loss().unwrap_or_default() * 1_000.0).round() / 1_000.0),
                ..Network::default()
            },
            faults,
            work: Vec::new(),
            expect: Expect::default(),
        }
    }

    fn troubles(&self, index: &BTreeMap<&Name, usize>) -> Vec<Trouble> {
        let mut all: Vec<Trouble> = Vec::new();
        for case in self.cases.iter().filter(|case| self.counts(case)) {
            let Some((kind, from, until)) = trouble(case) else {
                continue;
            };
            let Some(&node) = index.get(&case.member) else {
                continue;
            };
            let same = |it: &&mut Trouble| {
                let ends = match (it.until, until) {
                    (Some(one), Some(other)) => (one - other).abs() < TOGETHER,
                    (one, other) => one.is_none() && other.is_none(),
                };
                it.kind == kind && (it.from - from).abs() < TOGETHER && ends
            };
            match all.iter_mut().find(same) {
                Some(it) => {
                    it.nodes.insert(node);
                    it.from = it.from.min(from);
                    it.until = it.until.zip(until).map(|(one, other)| one.max(other));
                }
                None => all.push(Trouble {
                    kind,
                    from,
                    until,
                    nodes: BTreeSet::from([node]),
                }),
            }
        }
        all
    }

    /// Whether a case is about a member of the side that was in trouble. Those who were cut off take all
    /// others for failed, too.
    fn counts(&self, case: &Case) -> bool {
        let took = |name: &Name| {
            let cases = self.cases.iter().filter(|it| it.by.contains(name));
            cases.map(|it| &it.member).collect::<BTreeSet<_>>()
        };
        let sides = self.witnesses.iter().map(|it| took(&it.name));
        let sides = sides.filter(|side| !side.is_empty());
        let side = sides.min_by_key(BTreeSet::len).unwrap_or_default();
        case.by.iter().any(|name| !side.contains(name))
    }

    fn about(&self, troubles: &[Trouble], index: &BTreeMap<&Name, usize>) -> String {
        let journals: BTreeSet<&str> = self.witnesses.iter().map(|it| it.name.as_str()).collect();
        let journals: Vec<&str> = journals.into_iter().collect();
        let troubled: BTreeSet<usize> = troubles.iter().flat_map(|it| it.nodes.clone()).collect();
        let named = index.iter().filter(|(_, node)| troubled.contains(node));
        let named: Vec<String> = named
            .map(|(name, node)| format!("node {node} is {name}"))
            .collect();
        let from = format!("Reconstructed from the records of {}", journals.join(", "));
        match named.is_empty() {
            true => from,
            false => format!("{from}: {}", named.join(", ")),
        }
    }
}

/// What was wrong with the member of a case.
fn trouble(case: &Case) -> Option<(&'static str, f64, Option<f64>)> {
    match case.condition {
        Condition::Well => None,
        Condition::StoodStill(from, until) => Some(("pause", from, Some(until))),
        Condition::HeardNobody(from, until) | Condition::CutOff(from, until) => {
            Some(("partition", from, Some(until)))
        }
        Condition::Ended(at) => Some(("crash", at, case.over_at)),
        // The others need about a second to notice.
        Condition::Silent(from, Some(until)) => Some(("pause", from - 1.0, Some(until))),
        Condition::Silent(..) | Condition::Unknown => {
            Some(("crash", case.accused_at - 1.0, case.over_at))
        }
    }
}

impl Trouble {
    fn fault(&self, zero: f64) -> Fault {
        let nodes = Nodes::these(&self.nodes.iter().copied().collect::<Vec<_>>());
        let mut fault = Fault {
            at: rounded(self.from - zero),
            lasts: self
                .until
                .map(|until| rounded((until - self.from).max(0.001))),
            ..Fault::default()
        };
        match self.kind {
            "pause" => fault.pause = Some(Whom { nodes }),
            "partition" => {
                fault.partition = Some(Partition {
                    side: nodes,
                    other: None,
                    one_way: false,
                    traffic: crate::scenario::Traffic::All,
                    refuse: false,
                });
            }
            _ => {
                fault.crash = Some(Crash {
                    nodes,
                    back: Back::default(),
                });
            }
        }
        fault
    }
}

/// To the millisecond, or below that to the microsecond.
fn rounded(seconds: f64) -> Span {
    let unit = if seconds < 0.01 { 1e6 } else { 1e3 };
    Span(Duration::from_secs_f64(
        (seconds.max(0.0) * unit).round() / unit,
    ))
}
