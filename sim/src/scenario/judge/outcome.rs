//! The expectations that are judged at the end of a run.

use std::time::Duration;

use super::evidence::{first_violation, listed};
use crate::Failure;
use crate::hosts::State;
use crate::scenario::format::model::Model;
use crate::scenario::format::tables::expect::Standard;
use crate::scenario::report::{Report, WRONG_VIEWS};
use crate::world::{Truth, World};

pub(super) const ONE_CLUSTER: &str = "nodes that can reach each other are one cluster in the end";

/// For how long a node that has just started may still be alone.
const JOINING: Duration = Duration::from_secs(30);

impl Model {
    /// Describes the groups of connected nodes that have no address of each other, if there are any.
    pub(in crate::scenario) fn split(&self, world: &World) -> Option<String> {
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

    pub(in crate::scenario) fn judge(&self, world: &World, report: &Report) -> Result<(), Failure> {
        let evidence = self.evidence(world, report);
        first_violation(world, &evidence).map_or(Ok(()), Err)?;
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
        let has_views = world.hosts.iter().any(|host| host.is_reading());
        // An audit has drawn its faults and its deadline, so that is no user's expectation.
        if expect.converged_within.is_some() && !expect.audit && !has_views {
            let found =
                "all nodes are down, paused or blocked at the end, so convergence is undecided";
            return fail("there are views to compare", found.to_owned());
        }
        self.require_evidence(world, &evidence)
    }
}
