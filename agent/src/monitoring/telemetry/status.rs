//! Metrics of the agent as a whole: its version, its health and its key-value state.

use std::collections::BTreeSet;
use std::time::{SystemTime, UNIX_EPOCH};

use serf_core::{ClusterState, Config, Dissemination, GossipReason, Name};
use serf_tokio::States;

use super::{Reading, Value, gauge};

/// Returns the version of this process and when it `started`.
pub(crate) fn of_process(started: SystemTime) -> [Reading; 2] {
    let version = Some(("version", env!("CARGO_PKG_VERSION")));
    let seconds = started.duration_since(UNIX_EPOCH).unwrap_or_default();
    [
        gauge("build_info", version, true),
        Reading::new(
            "start_time_seconds",
            None,
            Value::Gauge(seconds.as_secs_f64()),
        ),
    ]
}

/// Returns the state of the latest roll-out of a handler.
pub(crate) fn of_rollout(handler: &str, has_failed: bool, is_stuck: bool) -> [Reading; 2] {
    let label = Some(("handler", handler));
    [
        gauge("rollout_failed", label, has_failed),
        gauge("rollout_stuck", label, is_stuck),
    ]
}

/// Returns the root of a large cluster, or the reason why it has none.
pub(super) fn of_dissemination(dissemination: &Dissemination) -> Option<Reading> {
    match dissemination {
        Dissemination::Gossip(GossipReason::SmallCluster) => None,
        Dissemination::Gossip(reason) => Some(gauge(
            "gossip_fallback",
            Some(("reason", reason.as_str())),
            true,
        )),
        Dissemination::Batches { root } => Some(gauge("root_info", Some(("member", root)), true)),
        _ => None,
    }
}

/// Returns the readiness, and a gauge for each reason and warning of `/healthz`.
pub(crate) fn of_health(ready: bool, reasons: &[String], warnings: &[String]) -> Vec<Reading> {
    let mut readings = vec![gauge("ready", None, ready)];
    readings.extend(conditions("health_reason", "reason", REASONS, reasons));
    readings.extend(conditions("health_warning", "warning", WARNINGS, warnings));
    readings
}

/// The codes that have a series also while they do not apply. Any other has one while it does.
const REASONS: &[&str] = &[
    "address-lost",
    "alone",
    "banned",
    "cannot-decrypt",
    "cut-off",
    "doubt",
    "handler-late",
    "leaving",
    "minority",
    "slow",
    "udp-one-way",
];
const WARNINGS: &[&str] = &[
    "empty-secret",
    "even-split",
    "events-missed",
    "handler-failed",
    "handler-loss",
    "key-rotation",
    "large-packets",
    "lossy-members",
    "lossy-network",
    "missed-rotation",
    "no-signers",
    "no-tcp",
    "old-key",
    "partial-partition",
    "rollout-drain",
    "rollout-stuck",
    "set-aside",
    "slow-members",
    "snapshot",
    "store",
    "stuck-process",
    "template",
    "unreachable-backends",
    "unstable-members",
    "wrong-key",
];

/// Each of `messages` begins with its code and a colon.
fn conditions(
    name: &'static str,
    label: &'static str,
    known: &[&str],
    messages: &[String],
) -> Vec<Reading> {
    let codes = messages.iter().filter_map(|it| it.split(':').next());
    let present: BTreeSet<&str> = codes.collect();
    let mut all = present.clone();
    all.extend(known);
    let reading = |code: &str| gauge(name, Some((label, code)), present.contains(code));
    all.into_iter().map(reading).collect()
}

/// Measures the key-value state against its limits.
#[derive(Debug)]
pub(crate) struct StateUsage {
    states: States,
    local: Name,
    member_limit: usize,
    total_limit: usize,
}

impl StateUsage {
    pub(crate) fn new(states: States, local: Name, config: &Config) -> Self {
        Self {
            states,
            local,
            member_limit: config.state_size_limit,
            total_limit: config.state_total_limit,
        }
    }

    pub(crate) fn read(&self) -> Vec<Reading> {
        let members = self.states.all();
        let local = members.get(&self.local);
        // Copies of cluster keys make way for other keys, so they are no reason for an alert.
        let local = local.map_or(0, |it| it.size_without_copies());
        let total = members.values().map(|it| it.size()).sum();
        let cluster = self.states.cluster().size();
        let mut readings = Vec::new();
        for (scope, used, limit) in [
            ("local", local, self.member_limit),
            ("members", total, self.total_limit),
            ("cluster", cluster, ClusterState::SIZE_LIMIT),
        ] {
            readings.push(gauge("state_bytes", Some(("scope", scope)), used));
            readings.push(gauge("state_limit_bytes", Some(("scope", scope)), limit));
        }
        readings
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::monitoring::telemetry::render;

    #[test]
    fn each_condition_has_one_series_even_if_it_is_absent_repeated_or_new() {
        let reasons = ["handler-late: a", "handler-late: b", "new: c"].map(String::from);
        let text = render(&of_health(true, &reasons, &[]));
        for line in [
            "serf_health_reason{reason=\"handler-late\"} 1\n",
            "serf_health_reason{reason=\"new\"} 1\n",
            "serf_health_reason{reason=\"alone\"} 0\n",
            "serf_health_warning{warning=\"old-key\"} 0\n",
        ] {
            assert_eq!(text.matches(line).count(), 1, "{line} in {text}");
        }
    }
}
