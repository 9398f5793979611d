//! The expectations that are judged at the end of a run.

use std::time::Duration;

use serf_core::{KeyReport, Outcome};

use super::detection::Detection;
use super::marked::Marked;
use super::model::Model;
use super::report::WRONG_VIEWS;
use super::{Report, Span, Standard, quantile};
use crate::Failure;
use crate::check::Freshness;
use crate::hosts::State;
use crate::world::{Truth, World};

pub(super) const ONE_CLUSTER: &str = "nodes that can reach each other are one cluster in the end";

/// For how long a node that has just started may still be alone.
const JOINING: Duration = Duration::from_secs(30);

impl Model {
    /// Describes the groups of connected nodes that have no address of each other, if there are any.
    pub(super) fn split(&self, world: &World) -> Option<String> {
        let mut groups = Truth::by_knowledge(world, |_, _, _| true).clusters();
        groups.retain(|it| {
            it.iter()
                .any(|&node| world.hosts[node].disturbed + JOINING <= world.now())
        });
        groups.sort();
        let network = Truth::of(world);
        let firsts = Vec::from_iter(groups.iter().map(|it| it[0]));
        let connects = |one, other| one != other && network.connects(one, other);
        groups.retain(|it| firsts.iter().any(|&other| connects(other, it[0])));
        let summary = |nodes: &Vec<usize>| {
            let first = nodes.iter().take(5);
            let named = Vec::from_iter(first.map(|&node| world.name(node).as_str()));
            let more = if nodes.len() > 5 { ", ..." } else { "" };
            format!("{} of {}{more}", nodes.len(), named.join(", "))
        };
        let count = groups.len();
        let listed = Vec::from_iter(groups.iter().take(5).map(summary)).join("; ");
        let applies = count > 0 && !self.expect.unchecked.contains(&Standard::Agreement);
        applies
            .then(|| format!("there are {count} clusters with no address of each other: {listed}"))
    }

    /// Returns the first violation of an expectation that lets the run go on.
    fn first_violation(&self, world: &World, report: &Report) -> Option<Failure> {
        let marked = self.expect.taken_for_failed.and_then(|most| {
            let (at, found) = world.find_check::<Marked>()?.violation()?;
            let expected = format!("at most {most} running nodes are taken for failed");
            let failure = world.failure(&expected, found);
            Some(Failure { at, ..failure })
        });
        let late = self.expect.detected_within.and_then(|bound| {
            let (at, mut found) = world.find_check::<Detection>()?.violation()?;
            let slowest = quantile(&report.noticed_last, 1.0);
            if let Some(slowest) = slowest.filter(|&it| it > bound.0.as_secs_f64()) {
                found += &format!("; the slowest detection took {slowest:.3} s");
            }
            let failure = world.failure(&format!("crashes are noticed within {bound}"), found);
            Some(Failure { at, ..failure })
        });
        marked.into_iter().chain(late).min_by_key(|it| it.at)
    }

    pub(super) fn judge(&self, world: &World, report: &Report) -> Result<(), Failure> {
        self.first_violation(world, report).map_or(Ok(()), Err)?;
        let expect = &self.expect;
        let count = |what| report.tally(what).unwrap_or(0);
        let fail = |expected: &str, found: String| Err(world.failure(expected, found));
        if count(WRONG_VIEWS) > 0
            && let Some(split) = self.split(world)
        {
            return fail(ONE_CLUSTER, split);
        }
        // On lossy links, or next to an unhealthy node, a view can be wrong at any moment.
        let healthy = world.hosts.iter().all(|it| it.is_healthy() || !it.is_up());
        let reliable = world.network.is_usable(&world.params) && world.network.is_lossless();
        if expect.converged_within.is_some() && count(WRONG_VIEWS) > 0 && healthy && reliable {
            return fail(
                "all views still agree at the end",
                world.views().to_string(),
            );
        }
        let sent = report.bytes_per_node_per_second;
        if let Some(limit) = expect.most_bytes(report.nodes).filter(|&it| sent > it) {
            let expected = format!("a node sends {limit:.0} bytes per second at most");
            let busiest = (0..world.len()).max_by_key(|&it| world.usage(it).bytes_sent());
            let busiest = world.name(busiest.unwrap_or(0));
            let found = format!("it sent {sent:.0} on average, and {busiest} sent the most");
            return fail(&expected, found);
        }
        let down = world.len() - world.running().count();
        if let Some(expected) = expect.down_at_end.filter(|&it| it != down) {
            let expected = format!("{expected} nodes do not run at the end");
            let stopped = (0..world.len()).filter(|&it| world.state(it) != State::Running);
            let names = listed(stopped.map(|it| world.name(it)));
            return fail(&expected, format!("{down} do not: {names}"));
        }
        let mut key_operations = 0;
        for node in (0..world.len()).filter(|_| expect.keys_done_by_all) {
            for (_, outcome) in &world.hosts[node].outcomes {
                let Outcome::Keys(it) = outcome else { continue };
                key_operations += 1;
                if !it.is_complete() {
                    let found = format!("{} began one: {}", world.name(node), incomplete(it));
                    return fail("key operations are done by all members", found);
                }
            }
        }
        // These failures differ from a missed deadline, so that shrinking does not turn one into the other.
        let lacks = |bound: Option<Span>, tally| bound.is_some() && count(tally) == 0;
        let subject = if expect.keys_done_by_all && key_operations == 0 {
            "key operations"
        } else if lacks(expect.caught_up_within, "events told to those who returned") {
            "returning nodes that receive the events that they missed"
        } else if lacks(
            expect.delivered_to_all_within,
            "events held to the deadline",
        ) {
            "user events that must reach all nodes"
        } else if lacks(expect.answered_by_all_within, "queries judged") {
            "queries that all nodes must answer"
        } else if lacks(expect.detected_within, "crashes noticed") {
            "detected crashes"
        } else if lacks(self.expect.state_visible_within, Freshness::JUDGED) {
            "key-value writes"
        } else {
            return Ok(());
        };
        let found = "none could be judged: that needs healthy, connected nodes, an unchanged network, \
                     and a deadline before the end of the run";
        fail(&format!("there are {subject}"), found.to_owned())
    }
}

/// Describes why a key operation is incomplete.
fn incomplete(report: &KeyReport) -> String {
    let errors = report.failed.iter();
    let errors = errors.map(|(name, error)| format!("{name} ({error})"));
    format!(
        "{} of {} members answered; it failed at {}; silent: {}",
        report.responses,
        report.expected,
        listed(errors),
        listed(report.silent.iter())
    )
}

/// Names the first few items.
fn listed(mut items: impl Iterator<Item: ToString>) -> String {
    let named = Vec::from_iter(items.by_ref().take(5).map(|it| it.to_string()));
    match items.count() {
        _ if named.is_empty() => "none".to_owned(),
        0 => named.join(", "),
        more => format!("{}, and {more} more", named.join(", ")),
    }
}
