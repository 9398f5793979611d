//! Judges what the nodes of a calm cluster did between two samples.

use std::collections::BTreeMap;
use std::time::Duration;

use serf_core::{Counters, Instant, Node, Outcome};

use super::Conditions;
use crate::world::World;

/// On longer links, a first guess of the round-trip time can cause a retransmission.
const SHORT_LATENCY: Duration = Duration::from_millis(5);

/// The counters of all running nodes. No node starts or stops during a calm period.
#[derive(Debug, Clone)]
pub(super) struct Sample {
    at: Instant,
    counters: Vec<(usize, Counters)>,
    /// The number of commands that have ended, by node.
    outcomes: Vec<usize>,
}

type Counter = (&'static str, fn(&Counters) -> u64);

macro_rules! counters {
    ($($name:ident),*) => { &[$((stringify!($name), |it| it.$name)),*] };
}

/// Counters that stand still in any calm cluster.
const DETECTOR: &[Counter] = counters![
    failed_probes,
    probes_saved_by_helpers,
    probes_saved_by_stream,
    suspicions,
    refutations,
    dropped_coordinates,
    dropped_stale_acks,
    verification_pings
];

/// Counters that stand still if all nodes use the tree.
const TREE: &[Counter] = counters![events_missed, link_drops, failed_messages, reminders];

/// Counters that stand still if the links are also short.
const SHORT_LINKS: &[Counter] = counters![
    link_retransmits,
    relays_bypassed,
    messages_resent,
    duplicate_messages,
    duplicate_queries
];

/// Counters that stand still without work.
const IDLE: &[Counter] = counters![gossip_rounds, differences, repair_bytes_sent];

impl Sample {
    pub(super) fn of(world: &World) -> Self {
        let counters = nodes(world).map(|(index, node)| (index, *node.counters()));
        Self {
            at: world.now(),
            counters: counters.collect(),
            outcomes: world.hosts.iter().map(|it| it.outcomes.len()).collect(),
        }
    }

    /// Returns by how much a counter has grown at each node.
    fn growth<'a>(
        &'a self,
        now: &'a Self,
        counter: fn(&Counters) -> u64,
    ) -> impl Iterator<Item = (usize, u64)> + 'a {
        let pairs = self.counters.iter().zip(&now.counters);
        pairs.map(move |((node, before), (_, after))| (*node, counter(after) - counter(before)))
    }

    fn expect_unchanged(&self, now: &Self, counters: &[Counter]) -> Result<(), String> {
        for &(name, counter) in counters {
            if let Some((node, growth)) = self.growth(now, counter).find(|it| it.1 > 0) {
                return Err(format!("node {node} counted {growth} {name}"));
            }
        }
        Ok(())
    }

    fn expect_success(&self, world: &World) -> Result<(), String> {
        for (node, (host, &known)) in world.hosts.iter().zip(&self.outcomes).enumerate() {
            for (_, outcome) in host.outcomes.iter().skip(known) {
                let succeeded = match outcome {
                    Outcome::Spread { complete, .. } => *complete,
                    Outcome::Keys(report) => report.responses == report.expected,
                    _ => true,
                };
                if !succeeded {
                    return Err(format!("a command of node {node} ended with {outcome:?}"));
                }
            }
        }
        Ok(())
    }

    pub(super) fn judge_calm(
        &self,
        now: &Self,
        conditions: Conditions,
        world: &World,
    ) -> Result<(), String> {
        self.expect_unchanged(now, DETECTOR)?;
        if conditions.tree {
            self.expect_unchanged(now, TREE)?;
            self.expect_success(world)?;
            if conditions.latency <= SHORT_LATENCY {
                self.expect_unchanged(now, SHORT_LINKS)?;
            }
        }
        let elapsed = now.at.since(self.at);
        let expected = elapsed.div_duration_f64(world.params.probe_interval);
        for ((index, probes), (_, node)) in self.growth(now, |it| it.probes).zip(nodes(world)) {
            // A healthy clock may be off by a hundredth.
            if node.alive_count() > 1 && (probes as f64 - expected).abs() > 1.0 + expected / 50.0 {
                return Err(format!("node {index} sent {probes} probes in {elapsed:?}"));
            }
        }
        Ok(())
    }

    pub(super) fn judge_idle(
        &self,
        now: &Self,
        conditions: Conditions,
        world: &World,
    ) -> Result<(), String> {
        if !conditions.tree {
            // Legacy members can learn of an old update by push/pull, and gossip it.
            return Ok(());
        }
        self.expect_unchanged(now, IDLE)?;
        let total = |counter| self.growth(now, counter).map(|it| it.1).sum::<u64>();
        let (datagrams, probes) = (total(|it| it.datagrams_sent), total(|it| it.probes));
        // Each node may have had a ping in flight when the first sample was taken.
        if datagrams > 2 * probes + self.counters.len() as u64 {
            return Err(format!("{datagrams} datagrams carried {probes} probes"));
        }
        // Otherwise the address of a failed member may answer a reconnect.
        let faults = world.faults();
        if faults.restarts + faults.taken_addresses == 0
            && world.hosts.iter().all(|host| host.apart == 0)
        {
            self.expect_unchanged(now, counters![syncs_answered])?;
        }
        let mut first_of_cluster = BTreeMap::new();
        for (index, node) in nodes(world) {
            let first = first_of_cluster.entry(world.cluster_of(index));
            let (first, other) = *first.or_insert((index, node));
            let (own, listed) = (node.local(), other.member(world.name(index)));
            if node.members_digest() != other.members_digest()
                || listed.is_none_or(|it| it.profile().meta() != own.profile().meta())
            {
                return Err(format!("nodes {first} and {index} have different views"));
            }
        }
        Ok(())
    }
}

fn nodes(world: &World) -> impl Iterator<Item = (usize, &Node)> {
    world
        .running()
        .filter_map(|index| Some((index, world.node(index)?)))
}
