//! How far a roll-out has come, as it is stored in the cluster's keys and as a sentence.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::messages::{Stage, Status};
use super::schedule::Host;
use crate::text::list;

/// The names in each list, and the length of each cause. The header must fit in one write of a key. The verdicts
/// beyond these are known only to their hosts.
const MAX_NAMES: usize = 32;
const MAX_DETAIL_CHARS: usize = 200;

/// What the coordinator last saw.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Tally {
    /// The hosts that have succeeded, and are not in their watch.
    pub(super) succeeded: usize,
    pub(super) failures: usize,
    /// The first of those failures. Verdicts come first.
    pub(super) failed: Vec<Failure>,
    /// The first hosts that are in their turn or watch.
    pub(super) active: Vec<String>,
    pub(super) stuck: Vec<String>,
}

#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Failure {
    pub(super) name: String,
    pub(super) state: Stage,
    pub(super) detail: String,
}

impl Tally {
    pub(super) fn of(hosts: &[Host]) -> Self {
        let names = |test: fn(&Status) -> bool| {
            let hosts = hosts.iter().filter(|host| test(&host.status));
            hosts.take(MAX_NAMES).map(|it| it.name.clone()).collect()
        };
        let mut failed = Vec::from_iter(hosts.iter().filter(|it| it.status.stage.is_failure()));
        failed.sort_by_key(|host| !host.status.stage.is_verdict());
        let failure = |host: &&Host| Failure {
            name: host.name.clone(),
            state: host.status.stage,
            detail: host.status.detail.chars().take(MAX_DETAIL_CHARS).collect(),
        };
        let is_done = |host: &&Host| host.status.stage == Stage::Succeeded && !host.status.watching;
        Self {
            succeeded: hosts.iter().filter(is_done).count(),
            failures: failed.len(),
            failed: failed.iter().take(MAX_NAMES).map(failure).collect(),
            active: names(Status::is_open),
            stuck: names(|status| status.stuck),
        }
    }

    pub(super) fn verdicts(&self) -> impl Iterator<Item = &Failure> {
        self.failed.iter().filter(|it| it.state.is_verdict())
    }
}

impl Failure {
    /// Returns the unhealthy hosts of a [`summary`]. Version 0.1.6 has kept those that became so after their turn
    /// nowhere else.
    pub(super) fn from_summary(summary: &str) -> Vec<Self> {
        let names = summary.split_once(" unhealthy (").map(|(_, rest)| rest);
        let names = names.and_then(|rest| rest.split(')').next()?.split(" and ").next());
        let failure = |name: &str| Self {
            name: name.to_owned(),
            state: Stage::Unhealthy,
            detail: "an earlier attempt has found it so".to_owned(),
        };
        names
            .iter()
            .flat_map(|it| it.split(", "))
            .map(failure)
            .collect()
    }
}

/// Gives hosts their stored verdicts, whatever they report now.
pub(super) fn apply_verdicts(hosts: &mut [Host], verdicts: &[Failure]) {
    for host in hosts.iter_mut().filter(|it| !it.status.stage.is_verdict()) {
        if let Some(verdict) = verdicts.iter().find(|it| it.name == host.name) {
            host.status.fail(verdict.state, &verdict.detail);
        }
    }
}

/// Counts the hosts at each stage, and names those that have not succeeded.
pub(super) fn summary(hosts: &[Host]) -> String {
    let mut by_stage: BTreeMap<&str, Vec<&String>> = BTreeMap::new();
    for host in hosts {
        let names = by_stage.entry(host.status.stage.as_str()).or_default();
        names.push(&host.name);
    }
    let succeeded = by_stage
        .remove(Stage::Succeeded.as_str())
        .unwrap_or_default();
    let waiting = by_stage.remove(Stage::Waiting.as_str());
    let mut parts = vec![format!("{} of {} succeeded", succeeded.len(), hosts.len())];
    for (stage, names) in by_stage
        .into_iter()
        .chain(waiting.map(|it| ("not started", it)))
    {
        parts.push(format!("{} {stage} ({})", names.len(), list(&names)));
    }
    parts.join(", ")
}
