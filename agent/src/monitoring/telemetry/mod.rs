//! The metrics of the agent and its node.
//!
//! - `status`, `services`, `handlers`, `dns`: the metrics of one part each; `help`: their descriptions
//! - `prometheus`, `sink`: the formats of Prometheus, and of statsd and statsite

mod dns;
mod handlers;
mod help;
mod prometheus;
mod services;
mod sink;
mod status;

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, OnceLock};
use std::time::Duration;

use serf_core::Status;
use serf_tokio::Stats;
use serf_tokio::files::Store;

use crate::cluster::catalogue::Host;
use crate::system::sync::lock;
pub(crate) use dns::DnsCounters;
pub(crate) use handlers::{HandlerStats, of_handler};
pub(crate) use prometheus::render;
pub(crate) use services::{ProbeStats, of_catalogue, of_probes, of_services};
pub(crate) use sink::{Sinks, push};
pub(crate) use status::{StateUsage, of_health, of_process, of_rollout};

/// How many remote names, such as those of events, get a series of their own.
const MAX_NAMES: usize = 512;

/// How many members get a series of their own. Failed ones come first.
const MAX_MEMBERS: usize = 1024;

/// The gauge that shows whether a template is failing.
const TEMPLATE: &str = "template_failing";

/// The metrics that the agent records itself.
#[derive(Debug, Default)]
pub(crate) struct Telemetry {
    own: Mutex<BTreeMap<Key, Value>>,
    dns: OnceLock<Arc<DnsCounters>>,
    state: OnceLock<StateUsage>,
}

/// Identifies a series.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    /// HashiCorp Serf's name if it has the metric, such as `serf.events`.
    name: &'static str,
    /// The name of the label and its value.
    label: Option<(&'static str, String)>,
}

#[derive(Debug, Clone, Copy, PartialEq)]
enum Value {
    /// Only grows.
    Counter(u64),
    /// Goes up and down.
    Gauge(f64),
    /// The number and the sum of some durations.
    Sample { count: u64, total: Duration },
}

/// The current value of a series.
#[derive(Debug, Clone, PartialEq)]
pub(crate) struct Reading {
    key: Key,
    value: Value,
}

/// The name and value of a label, if there is one.
type Label<'a> = Option<(&'static str, &'a str)>;

impl Reading {
    fn new(name: &'static str, label: Label<'_>, value: Value) -> Self {
        let key = Key::new(name, label);
        Self { key, value }
    }

    pub(crate) fn name(&self) -> &'static str {
        self.key.name
    }
}

impl Key {
    fn new(name: &'static str, label: Label<'_>) -> Self {
        let label = label.map(|(label, value)| (label, value.to_owned()));
        Self { name, label }
    }
}

fn gauge(name: &'static str, label: Label<'_>, value: impl Into<usize>) -> Reading {
    Reading::new(name, label, Value::Gauge(value.into() as f64))
}

fn counter(name: &'static str, label: Label<'_>, count: u64) -> Reading {
    Reading::new(name, label, Value::Counter(count))
}

impl Telemetry {
    /// Returns the counters of the DNS server, which are reported from this call on.
    pub(crate) fn dns(&self) -> Arc<DnsCounters> {
        Arc::clone(self.dns.get_or_init(Arc::default))
    }

    /// Reports the usage of the key-value state from now on.
    pub(crate) fn watch_state(&self, usage: StateUsage) {
        self.state.get_or_init(|| usage);
    }

    /// Increments a counter.
    pub(crate) fn count(&self, name: &'static str) {
        self.update(Key { name, label: None }, Value::Counter(0), add_one);
    }

    /// Increments a counter whose label is remote input. Beyond [`MAX_NAMES`], new values are ignored.
    pub(crate) fn count_one_of(&self, name: &'static str, label: &'static str, value: &str) {
        let key = Key::new(name, Some((label, value)));
        let own = &mut *lock(&self.own);
        if let Some(count) = own.get_mut(&key) {
            return add_one(count);
        }
        let named = |(key, value): &(&Key, &Value)| {
            key.label.is_some() && matches!(value, Value::Counter(_))
        };
        if own.iter().filter(named).count() < MAX_NAMES {
            own.insert(key, Value::Counter(1));
        }
    }

    /// Records a duration. The label must come from the configuration, which bounds its values.
    pub(crate) fn measure(
        &self,
        name: &'static str,
        label: &'static str,
        value: &str,
        took: Duration,
    ) {
        let first = Value::Sample {
            count: 0,
            total: Duration::ZERO,
        };
        self.update(Key::new(name, Some((label, value))), first, |value| {
            if let Value::Sample { count, total } = value {
                *count += 1;
                *total += took;
            }
        });
    }

    /// Replaces the known templates, and marks none as failing.
    pub(crate) fn set_templates<'t>(&self, destinations: impl Iterator<Item = &'t str>) {
        let mut own = lock(&self.own);
        own.retain(|key, _| key.name != TEMPLATE);
        drop(own);
        destinations.for_each(|it| self.set_template(it, false));
    }

    /// Returns the destinations of the templates that fail.
    pub(crate) fn failing_templates(&self) -> Vec<String> {
        let own = lock(&self.own);
        own.iter()
            .filter(|(key, value)| key.name == TEMPLATE && matches!(value, Value::Gauge(1.0)))
            .filter_map(|(key, _)| Some(key.label.as_ref()?.1.clone()))
            .collect()
    }

    /// Records whether a template is failing.
    pub(crate) fn set_template(&self, destination: &str, fails: bool) {
        let key = Key::new(TEMPLATE, Some(("destination", destination)));
        let now = Value::Gauge(f64::from(u8::from(fails)));
        self.update(key, now, |value| *value = now);
    }

    fn update(&self, key: Key, first: Value, change: impl FnOnce(&mut Value)) {
        let mut own = lock(&self.own);
        change(own.entry(key).or_insert(first));
    }

    /// Returns these metrics and the node's. `key_used` is the used fraction of the key's lifetime.
    pub(crate) fn read(&self, node: &Stats, key_used: Option<f64>) -> Vec<Reading> {
        let mut readings = Vec::with_capacity(96);
        let mut add = |name, value| readings.push(Reading::new(name, None, value));
        for (name, count) in node.counters.iter() {
            // The two counters of round trips are reported as one sample below.
            if !name.starts_with("round_trip") {
                add(name, Value::Counter(count));
            }
        }
        let round_trips = Value::Sample {
            count: node.counters.round_trips,
            total: Duration::from_micros(node.counters.round_trip_micros),
        };
        add("round_trip", round_trips);
        let sockets = &node.sockets;
        for (name, count) in [
            ("wakes", sockets.wakes),
            ("send_errors", sockets.send_errors),
            ("send_buffer_full", sockets.send_buffer_full),
            ("receive_errors", sockets.receive_errors),
            ("streams_dialled", sockets.streams_dialled),
            ("streams_accepted", sockets.streams_accepted),
            ("accept_errors", sockets.accept_errors),
            ("refused_connections", sockets.refused_connections),
            ("overflowed_streams", sockets.overflowed_streams),
            ("coordinate_resets", u64::from(node.coordinate_resets)),
        ] {
            add(name, Value::Counter(count));
        }
        if let Some(snapshot) = &node.snapshot {
            let store_failures = node.store.as_ref().map_or(0, |store| store.failures);
            for (name, count) in [
                ("snapshot_dropped", snapshot.dropped),
                ("snapshot_failures", snapshot.failures + store_failures),
                ("snapshot_compactions", snapshot.compactions),
            ] {
                add(name, Value::Counter(count));
            }
        }
        for (name, count) in [
            ("health_score", node.health_score.into()),
            ("members", node.members),
            ("members_alive", node.alive),
            ("members_failed", node.failed),
            ("members_left", node.left),
            ("subscribers", node.subscribers),
            ("cannot_decrypt", node.cannot_decrypt.into()),
        ] {
            add(name, Value::Gauge(count as f64));
        }
        if let Some(used) = key_used {
            add("key_used_ratio", Value::Gauge(used));
        }
        for (queue, stats) in [
            ("members", node.queues.members),
            ("intents", node.queues.intents),
            ("queries", node.queues.queries),
            ("events", node.queues.events),
        ] {
            let label = Some(("queue", queue));
            let age = stats.age.as_secs_f64();
            readings.extend([
                gauge("queue_depth", label, stats.depth),
                Reading::new("queue_age_seconds", label, Value::Gauge(age)),
                counter("queue_displaced", label, stats.displaced),
            ]);
        }
        readings.extend(status::of_dissemination(&node.dissemination));
        readings.extend(self.dns.get().into_iter().flat_map(|it| it.read()));
        readings.extend(self.state.get().into_iter().flat_map(StateUsage::read));
        let own = lock(&self.own);
        readings.extend(own.iter().map(|(key, value)| Reading {
            key: key.clone(),
            value: *value,
        }));
        readings
    }
}

/// Returns a gauge for each live or failed member, so that an alert can name it.
pub(crate) fn of_members(members: &[Arc<Host>]) -> impl Iterator<Item = Reading> {
    let with = |status| members.iter().filter(move |it| it.status == status);
    let all = with(Status::Failed).chain(with(Status::Alive));
    all.take(MAX_MEMBERS).map(|it| {
        let is_up = it.status == Status::Alive;
        gauge("member_up", Some(("member", &it.name)), is_up)
    })
}

/// Returns the number of live members that run each version.
pub(crate) fn of_versions(members: &[Arc<Host>]) -> Vec<Reading> {
    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
    for member in members.iter().filter(|it| it.status == Status::Alive) {
        *counts.entry(&member.version).or_default() += 1;
    }
    let reading = |(version, count)| gauge("members_by_version", Some(("version", version)), count);
    counts.into_iter().take(MAX_NAMES).map(reading).collect()
}

/// Returns the number of lossy members, and a gauge that names each.
pub(crate) fn of_lossy(members: &[serf_core::Name]) -> impl Iterator<Item = Reading> {
    let each = members.iter();
    let each = each.map(|name| gauge("member_lossy", Some(("member", name)), true));
    each.chain([gauge("members_lossy", None, members.len())])
}

/// Returns a gauge for each member that is slow or stalls, and their number.
pub(crate) fn of_slow(members: &[serf_core::Name]) -> impl Iterator<Item = Reading> {
    let each = members.iter();
    let each = each.map(|name| gauge("member_slow", Some(("member", name)), true));
    each.chain([gauge("members_slow", None, members.len())])
}

fn add_one(value: &mut Value) {
    if let Value::Counter(count) = value {
        *count += 1;
    }
}

/// Formats the dump for SIGUSR1: a line for each series, with totals since the start.
pub(crate) fn dump(readings: &[Reading]) -> String {
    use std::fmt::Write as _;

    let time = jiff::ZonedDateTime::now().strftime("%Y-%m-%d %H:%M:%S %z");
    let mut text = String::new();
    for Reading { key, value } in readings {
        let name = sink::dotted(key);
        // Writing to a string cannot fail.
        let _ = match value {
            Value::Counter(count) => writeln!(text, "[{time}][C] '{name}': Count: {count}"),
            Value::Gauge(value) => writeln!(text, "[{time}][G] '{name}': {value:.3}"),
            Value::Sample { count, total } => writeln!(
                text,
                "[{time}][S] '{name}': Count: {count} Sum: {:.3}",
                total.as_secs_f64() * 1000.0
            ),
        };
    }
    text
}

/// Returns the metrics of a store.
pub(crate) fn of_store(store: &Store) -> [Reading; 2] {
    let status = store.status();
    let failing = gauge("store_failing", None, status.trouble.is_some());
    [counter("store_failures", None, status.failures), failing]
}

#[cfg(test)]
mod tests {
    use super::*;

    pub(super) fn readings(telemetry: &Telemetry) -> Vec<Reading> {
        let own = telemetry.own.lock().unwrap();
        let reading = |(key, value): (&Key, &Value)| Reading {
            key: key.clone(),
            value: *value,
        };
        own.iter().map(reading).collect()
    }

    #[test]
    fn remote_names_are_bounded_and_displace_no_other_series() {
        let telemetry = Telemetry::default();
        for n in 0..MAX_NAMES + 10 {
            telemetry.count_one_of("serf.events", "name", &n.to_string());
        }
        telemetry.count_one_of("serf.events", "name", "0");
        assert_eq!(readings(&telemetry).len(), MAX_NAMES);
        assert_eq!(readings(&telemetry)[0].value, Value::Counter(2));
        telemetry.count("serf.member.failed");
        telemetry.measure("agent.invoke", "script", "x", Duration::ZERO);
        assert_eq!(readings(&telemetry).len(), MAX_NAMES + 2);
    }

    #[test]
    fn the_dump_has_a_line_for_each_series() {
        let telemetry = Telemetry::default();
        telemetry.count("agent.ipc.accept");
        let took = Duration::from_millis(1500);
        telemetry.measure("agent.invoke", "script", "a b", took);
        let text = dump(&readings(&telemetry));
        let lines: Vec<&str> = text.lines().collect();
        assert!(lines[0].ends_with("][S] 'serf-agent.agent.invoke.a_b': Count: 1 Sum: 1500.000"));
        assert!(lines[1].ends_with("][C] 'serf-agent.agent.ipc.accept': Count: 1"));
    }
}
