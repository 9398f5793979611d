//! The expectations that are judged at the end of a run.

use std::time::Duration;

use super::convergence::Convergence;
use super::evidence::{Evidence, convergence, listed};
use crate::Failure;
use crate::hosts::State;
use crate::scenario::format::model::Model;
use crate::scenario::format::tables::expect::Standard;
use crate::scenario::report::{Report, WRONG_VIEWS};
use crate::world::{Truth, World};

pub(super) const ONE_CLUSTER: &str = "nodes that can reach each other are one cluster in the end";

/// Its key among the verdicts.
pub(super) const AGREEMENT: &str = "agreement";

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

    /// Returns the evidence for `converged_within`. `unconverged` is the violation that the phases have found.
    pub(super) fn convergence_evidence(
        &self,
        world: &World,
        report: &Report,
        unconverged: Option<Failure>,
        is_complete: bool,
    ) -> Option<Evidence> {
        const KEY: &str = "converged_within";
        let bound = self.expect.converged_within?.0;
        let mut evidence = Evidence::new(KEY, convergence(bound), "views to compare");
        // On lossy links, or next to an unhealthy node, a view can be wrong at any moment.
        let healthy = world.hosts.iter().all(|it| it.is_healthy() || !it.is_up());
        let network = world.network.significant();
        let reliable = network.is_usable(&world.params) && network.is_lossless();
        let is_wrong = report.tally(WRONG_VIEWS) > Some(0) && healthy && reliable;
        let has_views = world.hosts.iter().any(|host| host.is_responsive());
        // Until the run is complete, a later fault may yet turn out to have changed a view.
        let earlier = world.find_check::<Convergence>().filter(|_| is_complete);
        let earlier = earlier.and_then(|check| check.account.violation.clone());
        if let Some(Failure { at, found, .. }) = unconverged {
            evidence.account.add_unmet(at, at, found, None);
        } else if earlier.is_some() {
            evidence.account.violation = earlier;
        } else if is_complete && is_wrong && self.split(world).is_none() {
            let expected = "all views still agree at the end".to_owned();
            evidence = Evidence::once(world, KEY, expected, Some(world.views().to_string()));
        } else if self.network.loss.0 >= 1.0 && world.len() > 1 {
            let why = "the scenario's network passes nothing, so convergence is undecided";
            evidence.why_untested = Some(why.to_owned());
        // An audit draws its own faults and deadline, so it may end without any view to judge.
        } else if !has_views && !self.expect.audit {
            let why =
                "all nodes are down, paused or blocked at the end, so convergence is undecided";
            evidence.why_untested = Some(why.to_owned());
        } else {
            evidence.account.met = 1;
        }
        Some(evidence)
    }

    /// Returns the evidence for the expectations about the end of a complete run.
    pub(super) fn final_evidence(&self, world: &World, report: &Report) -> Vec<Evidence> {
        let expect = &self.expect;
        let split = (report.tally(WRONG_VIEWS) > Some(0)).then(|| self.split(world));
        let mut all = vec![Evidence::once(
            world,
            AGREEMENT,
            ONE_CLUSTER.to_owned(),
            split.flatten(),
        )];
        if let Some(limit) = expect.most_bytes(report.nodes) {
            let sent = report.bytes_per_node_per_second;
            let expected = format!("a node sends {limit:.0} bytes per second at most");
            let busiest = (0..world.len()).max_by_key(|&it| world.host_usage(it).bytes_sent());
            let busiest = world.name(busiest.unwrap_or(0));
            let found = format!("it sent {sent:.0} on average, and {busiest} sent the most");
            let found = (sent > limit).then_some(found);
            all.push(Evidence::once(
                world,
                "bytes_per_node_per_second",
                expected,
                found,
            ));
        }
        if let Some(expected) = expect.down_at_end {
            let stopped = (0..world.len()).filter(|&it| world.state(it) != State::Running);
            let down = stopped.clone().count();
            let names = listed(stopped.map(|it| world.name(it)));
            let found = (down != expected).then(|| format!("{down} do not: {names}"));
            let expected = format!("{expected} nodes do not run at the end");
            all.push(Evidence::once(world, "down_at_end", expected, found));
        }
        all
    }
}
