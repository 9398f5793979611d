//! Whether an outage explains that a running member was marked as failed.

use std::time::Duration;

use serf_core::Instant;

use crate::check::{History, Observation, What};
use crate::hosts::Gap;
use crate::network::Network;
use crate::world::{Excuse, World};

/// The longest time for which an outage that has ended explains a verdict.
const LONGEST_AFTERMATH: Duration = Duration::from_secs(60);

/// The shortest such time, in probe intervals. A verification can be in flight when the outage ends.
const SHORTEST_AFTERMATH_PROBES: u32 = 3;

/// Measures outages: times of a probe interval or more in which a node kept its inputs waiting, or in which neither
/// datagrams nor streams passed both ways between two nodes. A restart is one too.
///
/// An outage explains a verdict while it lasts, and afterwards for as long as it has lasted.
#[derive(Debug, Clone)]
pub(super) struct Outages(History<Network>);

impl Default for Outages {
    fn default() -> Self {
        Self(History::new(2 * LONGEST_AFTERMATH))
    }
}

impl Outages {
    pub(super) fn observe(&mut self, seen: &Observation<'_>) {
        if matches!(seen.what, What::Network(_)) && !seen.world.is_negligible {
            self.record(seen.world, seen.at);
        }
    }

    /// Records the network that a world has begun with.
    pub(super) fn sample(&mut self, world: &World) {
        if self.0.is_empty() {
            self.record(world, Instant::ZERO);
        }
    }

    fn record(&mut self, world: &World, since: Instant) {
        let network = &world.network;
        let state = network
            .has_dead_links()
            .then(|| network.significant_topology());
        self.0.record(since, state);
    }

    /// Returns why `observer` may mark `member` as failed now, although that runs.
    pub(super) fn excuse(&self, world: &World, observer: usize, member: usize) -> Option<Excuse> {
        let now = world.now();
        let probe = world.hosts[observer].params.probe_interval;
        let is_recent = |gap: Gap| {
            let aftermath = gap.length().min(LONGEST_AFTERMATH);
            now <= gap.until + aftermath.max(SHORTEST_AFTERMATH_PROBES * probe)
        };
        let explains = |gap: Gap| gap.length() >= probe && is_recent(gap);
        let since = now - LONGEST_AFTERMATH;
        let is_cut = |network: &Network| !network.are_neighbours(observer, member);
        if self.0.gaps(since, now, is_cut).any(explains) {
            return Some(Excuse::NoPath);
        }
        let of_node = |node: usize| {
            let host = &world.hosts[node];
            let downtime = Gap {
                from: host.ended,
                until: host.started,
            };
            Excuse::first([
                (
                    host.holds.after(since, now).any(explains),
                    Excuse::Unresponsive,
                ),
                (
                    host.leaving || host.starts > 1 && is_recent(downtime),
                    Excuse::Stopped,
                ),
                (host.refused || world.is_contested(node), Excuse::NoMember),
            ])
        };
        let lack_key = || !world.have_common_key(observer, member);
        of_node(member)
            .or_else(|| of_node(observer))
            .or_else(|| lack_key().then_some(Excuse::NoCommonKey))
    }
}
