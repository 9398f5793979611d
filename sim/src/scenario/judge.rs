//! The expectations that are judged at the end of a run.

use std::time::Duration;

use serf_core::Outcome;

use super::run::WRONG_VIEWS;
use super::{Report, Span, Standard, Trial, quantile};
use crate::Failure;
use crate::check::Freshness;
use crate::world::{Truth, World};

pub(super) const ONE_CLUSTER: &str = "nodes that can reach each other are one cluster in the end";

/// For how long a node that has just started may still be alone.
const JOINING: Duration = Duration::from_secs(30);

impl Trial {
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
            let named: Vec<String> = nodes.iter().take(5).map(usize::to_string).collect();
            let more = if nodes.len() > 5 { ", ..." } else { "" };
            format!("{} of node {}{more}", nodes.len(), named.join(", "))
        };
        let count = groups.len();
        let listed = Vec::from_iter(groups.iter().take(5).map(summary)).join("; ");
        let applies = count > 0 && !self.expect.unchecked.contains(&Standard::Agreement);
        applies
            .then(|| format!("there are {count} clusters with no address of each other: {listed}"))
    }

    pub(super) fn judge(&self, world: &World, report: &Report) -> Result<(), Failure> {
        let (expect, count) = (&self.expect, |what| report.tally(what).unwrap_or(0));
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
            return fail(&expected, format!("it sent {sent:.0} on average"));
        }
        let down = world.len() - world.running().count();
        if let Some(expected) = expect.down_at_end.filter(|&it| it != down) {
            let expected = format!("{expected} nodes do not run at the end");
            return fail(&expected, format!("{down} do not"));
        }
        let taken = count("running nodes taken for failed");
        if let Some(most) = self.taken_for_failed.filter(|&it| taken > it) {
            let expected = format!("at most {most} running nodes are taken for failed");
            return fail(&expected, format!("{taken} were"));
        }
        let slowest = Duration::from_secs_f64(quantile(&report.noticed_last, 1.0).unwrap_or(0.0));
        if let Some(bound) = expect.detected_within.filter(|it| slowest > it.0) {
            let expected = format!("crashes are noticed within {bound}");
            return fail(&expected, format!("one took {slowest:?}"));
        }
        let mut key_operations = 0;
        for (_, outcome) in world.hosts.iter().flat_map(|host| &host.outcomes) {
            if let (true, Outcome::Keys(it)) = (expect.keys_done_by_all, outcome) {
                key_operations += 1;
                if !it.is_complete() {
                    return fail("key operations are done by all members", format!("{it:?}"));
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
        } else if lacks(self.state_visible_within, Freshness::JUDGED) {
            "key-value writes"
        } else {
            return Ok(());
        };
        let found = "none could be judged: that needs healthy, connected nodes, an unchanged network, \
                     and a deadline before the end of the run";
        fail(&format!("there are {subject}"), found.to_owned())
    }
}
