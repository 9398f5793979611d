//! Copies the results of a run from its world into its report.

use std::time::Duration;

use crate::check::{Check, Queries};
use crate::hosts::Usage;
use crate::scenario::format::fault::AtCall;
use crate::scenario::report::reach::Reach;
use crate::scenario::report::{Report, WRONG_VIEWS, count};
use crate::world::{Truth, World};

/// Records the mean traffic since all nodes had joined.
fn measure(report: &mut Report, after: Usage, before: Usage) {
    let seconds = (report.simulated - report.began_at).max(1e-9);
    let per = |total: u64| total as f64 / seconds / report.nodes as f64;
    report.bytes_per_node_per_second = per(after.bytes_sent() - before.bytes_sent());
    report.datagrams_per_node_per_second = per(after.datagrams_sent - before.datagrams_sent);
}

/// Records the share of the traffic that an application's own sockets have sent, if any.
fn count_own_sockets(report: &mut Report, world: &World) {
    let mut usage = Usage::default();
    for host in world.hosts.iter() {
        usage += host.tenant.usage;
    }
    if usage != Usage::default() {
        let counts = [
            ("connections of services", usage.streams_opened),
            ("datagrams of services", usage.datagrams_sent),
            ("bytes of services", usage.bytes_sent()),
        ];
        let counts = counts.map(|(what, count)| (what.to_owned(), count));
        let name = "the services' own sockets".to_owned();
        report.checks.insert(name, counts.into());
    }
}

/// Copies the world's counters into the report.
pub(super) fn fill(report: &mut Report, world: &World, joining: Usage) {
    let seconds = |times: Vec<Duration>| times.iter().map(Duration::as_secs_f64).collect();
    report.trace = world.trace_hash().to_string();
    report.simulated = world.now().as_nanos() as f64 / 1e9;
    report.occurrences = world.occurrences();
    measure(report, world.total_usage(), joining);
    let struck_calls = world.hosts.iter().map(|it| it.tenant.struck_calls).sum();
    let faults = world
        .faults()
        .iter()
        .chain([(AtCall::COUNTER, struck_calls)]);
    let faults = faults.filter(|(_, count)| *count > 0);
    report.faults = faults.map(|(name, n)| (name.to_owned(), n)).collect();
    for (check, tally) in world.tallies() {
        let tally = tally.into_iter().map(|(what, n)| (what.to_owned(), n));
        report.checks.insert(check.to_owned(), tally.collect());
    }
    count_own_sockets(report, world);
    report.add_mechanisms();
    report.add_detections(world);
    if let Some(reach) = world.find_check::<Reach>() {
        let (times, short) = reach.times(world);
        report.delivered_after = seconds(times);
        if short > 0 || !report.delivered_after.is_empty() {
            let counted = report.checks.entry(reach.name().to_owned()).or_default();
            counted.insert("events that did not reach everybody".to_owned(), short);
        }
    }
    *count(report, WRONG_VIEWS) = Truth::of(world).wrong(world).count() as u64;
    if let Some(queries) = world.find_check::<Queries>() {
        report.answered_after = seconds(queries.latencies().to_vec());
    }
    report.add_fates(world);
    report.add_worst_side(world);
}
