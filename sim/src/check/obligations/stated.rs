//! The terms of a deadline that a scenario states. They follow from what two nodes really had.
//!
//! | Before the deadline | Effect |
//! |---|---|
//! | either node kept its inputs waiting, or the two had no path | the longest such time is added |
//! | that lasted for the whole bound, and for a probe interval at least | no obligation |
//! | that lasted for a probe interval, and began at most one after a query with a deadline | no obligation |
//! | either node stopped or began to leave | no obligation |
//!
//! Nothing else counts: neither loss, latency, load, a fault of a third node, nor a report of the loss.

use std::collections::BTreeMap;
use std::time::Duration;

use serf_core::Instant;

use super::{Claim, History, Standing, Terms};
use crate::check::{Graph, Observation, Operation, What, WorkKind};
use crate::hosts::Gap;
use crate::node_set::NodeSet;
use crate::world::{Excuse, World};

/// No probe interval is longer than this in practice.
const LONGEST_PROBE: Duration = Duration::from_secs(60);

/// A claim is decided within this many of its bounds, including the outage that it began in.
const BOUNDS_REMEMBERED: u32 = 6;

#[derive(Debug, Clone)]
pub(crate) struct Stated {
    except: NodeSet,
    paths: History<Graph>,
    /// When a node has stopped or started, if the graph does not show that yet.
    stale_since: Option<Instant>,
    /// When each node last began to leave.
    leaves: BTreeMap<usize, Instant>,
    /// Whether an outage of a probe interval ends a query that has just been sent, however long its bound is.
    outages_end_queries: bool,
}

impl Stated {
    /// Creates the terms for bounds up to `longest`, which do not cover the nodes in `except`.
    pub(crate) fn new(longest: Duration, except: NodeSet) -> Self {
        Self {
            except,
            paths: History::new(longest.max(LONGEST_PROBE).saturating_mul(BOUNDS_REMEMBERED)),
            stale_since: Some(Instant::ZERO),
            leaves: BTreeMap::new(),
            outages_end_queries: false,
        }
    }

    /// Makes the outage that excuses a query independent of its bound. A query is not repaired after an outage, so
    /// a bound above the length of that would otherwise fail where a stricter one passes.
    pub(crate) fn with_outages_ending_queries(mut self) -> Self {
        self.outages_end_queries = true;
        self
    }

    fn record_paths(&mut self, world: &World, since: Instant) {
        let graph = world.network.has_dead_links().then(|| Graph::of(world));
        self.paths.record(since, graph);
        self.stale_since = None;
    }

    /// Returns why a node has no obligation since this time, whatever its delays were.
    fn absence(&self, world: &World, node: usize, since: Instant) -> Option<Excuse> {
        let host = &world.hosts[node];
        let has_left = self.leaves.get(&node).is_some_and(|&at| at >= host.started);
        Excuse::first([
            (self.is_named(node), Excuse::Named),
            (
                !host.is_up() || host.started > since || has_left,
                Excuse::Stopped,
            ),
            (host.refused || world.is_contested(node), Excuse::NoMember),
        ])
    }

    /// Returns the gaps of the receiver, of the origin and of their path, each with what it would excuse.
    fn gaps(&self, world: &World, claim: Claim) -> [(Vec<Gap>, Excuse); 3] {
        let Claim {
            origin,
            node,
            since,
            ..
        } = claim;
        let holds = |end: usize| world.hosts[end].holds.after(since, world.now());
        // A write is kept until it has arrived, so its deadline also covers a partition.
        let is_cut = |graph: &Graph| claim.kind != WorkKind::Write && !graph.has_path(origin, node);
        [
            (holds(node).collect(), Excuse::Unresponsive),
            (
                holds(origin).filter(|_| origin != node).collect(),
                Excuse::Unresponsive,
            ),
            (
                self.paths.gaps(since, world.now(), is_cut).collect(),
                Excuse::NoPath,
            ),
        ]
    }
}

impl Terms for Stated {
    fn observe(&mut self, seen: &Observation<'_>) {
        match seen.what {
            What::Network(_) if !seen.world.is_negligible => self.record_paths(seen.world, seen.at),
            What::Done(Operation::Leave) => {
                self.leaves.insert(seen.node, seen.at);
            }
            // A node may be the only bridge between others.
            What::Done(Operation::Crash | Operation::Start) => {
                self.leaves.remove(&seen.node);
                self.stale_since.get_or_insert(seen.at);
            }
            _ => {}
        }
    }

    fn refresh(&mut self, world: &World) {
        if let Some(since) = self.stale_since.filter(|&since| since < world.now()) {
            self.record_paths(world, since);
        }
    }

    fn is_named(&self, node: usize) -> bool {
        self.except.contains(node)
    }

    fn standing(&self, world: &World, claim: Claim) -> Standing {
        let absence = |node| self.absence(world, node, claim.since);
        if let Some(excuse) = absence(claim.node).or_else(|| absence(claim.origin)) {
            return Standing::Excused(excuse);
        }
        let probe = world.params.probe_interval;
        let is_query = self.outages_end_queries && claim.kind == WorkKind::Response;
        let is_outage = |gap: &Gap| {
            let meets_query = is_query && gap.from <= claim.since + probe;
            gap.length()
                >= if meets_query {
                    probe
                } else {
                    claim.bound.max(probe)
                }
        };
        let sources = self.gaps(world, claim);
        let bare = claim.since + claim.bound;
        let mut due = bare;
        let mut lasting = None;
        // One gap can postpone the deadline into another.
        for _ in 0..sources.len() {
            let mut delays = Vec::new();
            for (gaps, excuse) in &sources {
                let mut longest = Gap::default();
                for gap in gaps.iter().filter(|gap| gap.from <= due) {
                    if is_outage(gap) {
                        return Standing::Excused(*excuse);
                    }
                    let delay = Gap {
                        from: gap.from.max(claim.since),
                        until: gap.until,
                    };
                    if delay.length() > longest.length() {
                        longest = delay;
                    }
                    if gap.until == world.now() {
                        lasting = Some(*excuse);
                    }
                }
                if !longest.length().is_zero() {
                    delays.push(longest);
                }
            }
            due = bare + covered_time(delays);
        }
        match lasting {
            Some(excuse) if due >= world.now() => Standing::Postponed(excuse),
            _ => Standing::Due(due),
        }
    }
}

/// Returns the time for which at least one of the gaps lasts. Work that waits for two of them at once waits only once.
fn covered_time(mut gaps: Vec<Gap>) -> Duration {
    gaps.sort_by_key(|gap| gap.from);
    let mut total = Duration::ZERO;
    let mut reached = Instant::ZERO;
    for gap in gaps {
        total += gap.until.since(gap.from.max(reached));
        reached = reached.max(gap.until);
    }
    total
}
