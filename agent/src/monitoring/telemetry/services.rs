//! Metrics of service discovery.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serf_core::{Name, Status};

use super::{MAX_MEMBERS, MAX_NAMES, Reading, Value, counter, gauge};
use crate::cluster::catalogue::{Instance, Snapshot, State};

/// The totals of all probes of one instance.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct ProbeStats {
    count: u64,
    failures: u64,
    total: Duration,
}

impl ProbeStats {
    pub(crate) fn record(&mut self, took: Duration, failed: bool) {
        self.count += 1;
        self.failures += u64::from(failed);
        self.total += took;
    }
}

/// Returns the metrics of an instance's probes, or none if it has had no probe.
pub(crate) fn of_probes(id: &str, stats: ProbeStats) -> Vec<Reading> {
    let ProbeStats { count, total, .. } = stats;
    if count == 0 {
        return Vec::new();
    }
    let label = Some(("id", id));
    vec![
        Reading::new("service_check", label, Value::Sample { count, total }),
        counter("service_check_failures", label, stats.failures),
    ]
}

/// Returns the gauges of this agent's `own` instances and of flapping members.
pub(crate) fn of_services(own: &[Instance], flapping: &BTreeSet<Name>) -> Vec<Reading> {
    let mut readings = Vec::new();
    for it in own {
        for (name, state) in [("service_up", State::Up), ("service_out", State::Out)] {
            readings.push(gauge(name, Some(("id", &it.id)), it.state == state));
        }
    }
    readings.push(gauge("members_flapping", None, flapping.len()));
    let flapping = flapping.iter().take(MAX_MEMBERS);
    readings.extend(flapping.map(|name| gauge("member_flapping", Some(("member", name)), true)));
    readings
}

/// Returns the gauges of the cluster's services.
pub(crate) fn of_catalogue(snapshot: &Snapshot) -> Vec<Reading> {
    let hosts = snapshot.directory.hosts.iter();
    let preserved = hosts.clone().filter(|host| host.is_preserved()).count();
    let mut totals: BTreeMap<&str, usize> = BTreeMap::new();
    for host in hosts.filter(|host| host.status != Status::Left) {
        for instance in &host.instances {
            *totals.entry(&instance.service).or_default() += 1;
        }
    }
    let mut readings = vec![gauge("members_preserved", None, preserved)];
    for (name, service) in snapshot.directory.services.iter().take(MAX_NAMES) {
        let label = Some(("service", &**name));
        let total = totals.get(&**name).copied();
        readings.push(gauge("service_instances", label, total.unwrap_or(0)));
        readings.push(gauge("service_instances_up", label, service.usable.len()));
    }
    readings
}
