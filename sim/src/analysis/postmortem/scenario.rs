//! Builds a scenario with the cluster's size, settings and network, and the inferred faults.

use std::collections::BTreeSet;
use std::time::Duration;

use super::Postmortem;
use super::outage::{Kind, Outage, Streams};
use crate::scenario::{
    Affected, Back, Cluster, Crash, Expect, Fault, Network, Nodes, Partition, Scenario, Settings,
    Share, Span, Times, Traffic,
};

/// Seconds before the first fault.
const LEAD: f64 = 10.0;

/// Seconds after the last fault or failure.
const AFTER: f64 = 120.0;

impl Postmortem {
    /// Returns a scenario that models the incident. [`Postmortem::reproduce`] also tests it.
    ///
    /// Nodes are numbered in name order, and `about` names those with faults. A failure that no
    /// partition, crash, power loss or pause explains gets no fault.
    #[must_use]
    pub fn scenario(&self) -> Scenario {
        let zero = self.scenario_start();
        let ends = self.outages.iter().map(|it| it.until.unwrap_or(it.from));
        let failures = self.cases.iter().map(|it| it.failed_at);
        let last = ends.chain(failures).fold(zero, f64::max);
        let config = self.witnesses.first().map(|it| Settings::of(&it.config));
        Scenario {
            about: self.about(),
            seed: 0,
            lasts: rounded((last - zero + AFTER).ceil()),
            cluster: Cluster {
                nodes: self.names.len().max(1),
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
            faults: self.outages.iter().map(|it| fault(it, zero)).collect(),
            work: Vec::new(),
            expect: Expect::default(),
        }
    }

    /// Returns the time of the records at which the [scenario](Self::scenario) starts.
    #[must_use]
    pub fn scenario_start(&self) -> f64 {
        let faults = self.outages.iter().map(|it| it.from);
        let starts = faults.chain(self.cases.iter().map(|it| it.accused_at));
        starts.min_by(f64::total_cmp).unwrap_or_default() - LEAD
    }

    /// Describes each fault of the [scenario](Self::scenario), with the names and times of the
    /// records.
    #[must_use]
    pub fn faults(&self) -> Vec<String> {
        self.outages.iter().map(|it| self.describe(it)).collect()
    }

    fn describe(&self, outage: &Outage) -> String {
        let names = outage.nodes.iter().map(|node| self.names[*node].as_str());
        let names = names.collect::<Vec<_>>().join(", ");
        let what = match outage.kind {
            Kind::Pause => format!("pause of {names}"),
            Kind::Stop => format!("crash or power loss of {names}"),
            Kind::Crash => format!("crash of {names}"),
            Kind::PowerOff => format!("power loss of {names}"),
            Kind::Partition { one_way, streams } => {
                let effect = match streams {
                    Streams::Dropped => "drops traffic",
                    Streams::Rejected => "rejects traffic",
                    Streams::HalfOpen | Streams::Open => "drops datagrams",
                };
                let unmodelled = match streams {
                    Streams::HalfOpen => {
                        ", and connections from one side (the scenario blocks those from both)"
                    }
                    _ => "",
                };
                match one_way {
                    true => format!("partition that {effect} from {names} to the others"),
                    false => {
                        format!(
                            "partition that {effect} between {names} and the others{unmodelled}"
                        )
                    }
                }
            }
        };
        let until = outage
            .until
            .map_or("the end".to_owned(), |at| format!("{at:.2} s"));
        let guessed = match outage.guessed {
            true => " (a guess: the unreachable members left no record)",
            false => "",
        };
        format!("{:.2} s to {until}: {what}{guessed}", outage.from)
    }

    fn about(&self) -> String {
        let sources: BTreeSet<&str> = self.witnesses.iter().map(|it| it.name.as_str()).collect();
        let sources: Vec<&str> = sources.into_iter().collect();
        let affected: BTreeSet<&usize> = self.outages.iter().flat_map(|it| &it.nodes).collect();
        let named: Vec<String> = affected
            .into_iter()
            .map(|node| format!("node {node} is {}", self.names[*node]))
            .collect();
        let from = format!("Reconstructed from the records of {}", sources.join(", "));
        match named.is_empty() {
            true => from,
            false => format!("{from}: {}", named.join(", ")),
        }
    }
}

fn fault(outage: &Outage, zero: f64) -> Fault {
    let nodes = Nodes::these(&outage.nodes.iter().copied().collect::<Vec<_>>());
    let mut fault = Fault {
        at: rounded(outage.from - zero),
        lasts: outage
            .until
            .map(|until| rounded((until - outage.from).max(0.001))),
        ..Fault::default()
    };
    match outage.kind {
        Kind::Pause => fault.pause = Some(Affected { nodes }),
        Kind::PowerOff => fault.power_off = Some(Affected { nodes }),
        Kind::Crash | Kind::Stop => {
            fault.crash = Some(Crash {
                nodes,
                back: Back::default(),
            });
        }
        Kind::Partition { one_way, streams } => {
            fault.partition = Some(Partition {
                side: nodes,
                other: None,
                one_way,
                traffic: match streams {
                    Streams::Open => Traffic::Datagrams,
                    _ => Traffic::All,
                },
                refuse: streams == Streams::Rejected,
            });
        }
    }
    fault
}

/// Rounds to milliseconds, or to microseconds below 10 ms.
fn rounded(seconds: f64) -> Span {
    let unit = if seconds < 0.01 { 1e6 } else { 1e3 };
    Span(Duration::from_secs_f64(
        (seconds.max(0.0) * unit).round() / unit,
    ))
}
