//! What can only be said of a run when it is over.

use serf_core::Outcome;

use super::run::WRONG_VIEWS;
use super::{Recorder, Report, Scenario, Standard};
use crate::Failure;
use crate::check::{Delivery, Queries, Truth};
use crate::world::World;

impl Scenario {
    /// What is wrong if nodes that could reach each other form several clusters for ever.
    pub(super) fn strangers(&self, world: &World) -> Option<String> {
        if self.expect.unchecked.contains(&Standard::Agreement) {
            return None;
        }
        let clusters = Truth::of(world).strangers(world);
        let some = |nodes: &Vec<usize>| {
            let named: Vec<String> = nodes.iter().take(5).map(usize::to_string).collect();
            let more = if nodes.len() > 5 { ", ..." } else { "" };
            format!("{} of node {}{more}", nodes.len(), named.join(", "))
        };
        let listed: Vec<String> = clusters.iter().take(5).map(some).collect();
        (!clusters.is_empty()).then(|| {
            format!(
                "there are {} clusters that know nothing of each other: {}",
                clusters.len(),
                listed.join("; ")
            )
        })
    }

    /// What can only be said at the end.
    pub(super) fn judge(&self, world: &World, report: &Report) -> Result<(), Failure> {
        if report.tally(WRONG_VIEWS) != Some(0)
            && let Some(clusters) = self.strangers(world)
        {
            let expected = "nodes that can reach each other are one cluster in the end";
            return Err(world.failure(expected, clusters));
        }
        if let Some(limit) = self.expect.most_bytes(self.cluster.nodes) {
            let sent = report.bytes_per_node_per_second;
            if sent > limit {
                let expected = format!("a node sends {limit:.0} bytes per second at most");
                return Err(world.failure(&expected, format!("it sent {sent:.0} on average")));
            }
        }
        if let Some(expected) = self.expect.down_at_end {
            let found = world.len() - world.running().count();
            if found != expected {
                let expected = format!("{expected} nodes do not run at the end");
                return Err(world.failure(&expected, format!("{found} do not")));
            }
        }
        if self.expect.keys_done_by_all {
            judge_keys(world)?;
        }
        let caught_up = world.find_check::<Delivery>().map(Delivery::caught_up);
        let (returns, told, _) = caught_up.unwrap_or_default();
        if self.expect.caught_up_within.is_some() && told == 0 {
            let expected = "there are nodes that come back and are told of events that they missed";
            let found = format!("{returns} nodes were judged, and none caught up on any event");
            return Err(world.failure(expected, found));
        }
        let events = world.find_check::<Delivery>().map(Delivery::latencies);
        if self.expect.delivered_to_all_within.is_some() && events.is_none_or(<[_]>::is_empty) {
            return Err(nothing_to_judge(world, "user events that all have to get"));
        }
        let queries = world.find_check::<Queries>().map(Queries::latencies);
        if self.expect.answered_by_all_within.is_some() && queries.is_none_or(<[_]>::is_empty) {
            return Err(nothing_to_judge(world, "queries that all have to answer"));
        }
        if let Some(bound) = self.expect.detected_within {
            let detections = world.find_check::<Recorder>().into_iter();
            let slowest = detections
                .flat_map(Recorder::detections)
                .max_by_key(|it| it.1);
            let expected = format!("crashes are noticed within {}", bound);
            match slowest {
                Some((_, last)) if last > bound.0 => {
                    return Err(world.failure(&expected, format!("one took {last:?}")));
                }
                // Another failure than a late notice: to shrink one must not end in the other.
                None => {
                    let expected = "there are crashes, and they are noticed";
                    return Err(world.failure(expected, "no crash was detected".to_owned()));
                }
                Some(_) => {}
            }
        }
        Ok(())
    }
}

/// Another failure than that something came too late: to shrink one must not end in the other.
fn nothing_to_judge(world: &World, what: &str) -> Failure {
    let found = "none could be judged: that needs a healthy, connected sender, an unchanged network, and \
     a deadline before the end of the run";
    world.failure(&format!("there are {what}"), found.to_owned())
}

fn judge_keys(world: &World) -> Result<(), Failure> {
    let outcomes = world.hosts.iter().flat_map(|host| &host.outcomes);
    let reports = outcomes.filter_map(|(_, outcome)| match outcome {
        Outcome::Keys(report) => Some(report),
        _ => None,
    });
    let mut reports = reports.peekable();
    if reports.peek().is_none() {
        return Err(world.failure("there are key operations", "none has ended".to_owned()));
    }
    match reports.find(|report| !report.is_complete()) {
        Some(report) => {
            let expected = "key operations are done by all members";
            Err(world.failure(expected, format!("{report:?}")))
        }
        None => Ok(()),
    }
}
