//! Whether a member was reachable throughout the time before it was declared failed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use serf_core::{Event, Instant, Wire};

use crate::check::{NetworkChange, Observation, Operation, What};
use crate::network::Network;
use crate::world::{Duty, Excuse, World};

/// Network states remembered. A verdict that would need older ones is not judged.
const MAX_HISTORY: usize = 64;

/// The recent history of the network and of each node's health.
#[derive(Debug, Clone, Default)]
pub(super) struct Reachability {
    /// Each state of the network with its start, oldest first.
    history: VecDeque<(Instant, Network)>,
    /// When each node's health or keys last changed.
    changed: BTreeMap<usize, Instant>,
    /// Nodes that have had a narrow uplink, whose queue outlasts the fault.
    narrowed: BTreeSet<usize>,
    /// Results of `majority_since` since the last operation, by member and the size of its cluster.
    majorities: BTreeMap<(usize, u32), Instant>,
}

impl Reachability {
    pub(super) fn observe(&mut self, seen: &Observation<'_>) {
        use Operation::*;

        match seen.what {
            // A caller may set n² links in a row: copy them once, at the next sample.
            What::Network(NetworkChange::SetLink) => self.history.clear(),
            What::Network(NetworkChange::Forge) => {}
            What::Network(_) => self.record_network(seen.world),
            What::Started { .. }
            | What::Event(Event::KeyringChanged)
            | What::Done(Resume | Unblock | SetCpu | SetClockRate | SetKeyring) => {
                self.changed.insert(seen.node, seen.at);
            }
            What::Done(_) | What::Waits { until: None, .. } => {}
            _ => return,
        }
        self.majorities.clear();
    }

    pub(super) fn sample(&mut self, world: &World) {
        if self.history.is_empty() {
            self.record_network(world);
            self.majorities.clear();
        }
    }

    fn record_network(&mut self, world: &World) {
        if self.history.len() == MAX_HISTORY {
            self.history.pop_front();
        }
        self.history
            .push_back((world.now(), world.network.topology()));
        self.narrowed.extend(world.network.narrow_nodes());
    }

    /// Returns for how long a member has at least been reachable without loss, from `observer` and
    /// from most of its cluster, if that is long enough to rule out a failure.
    pub(super) fn throughout(
        &mut self,
        world: &World,
        observer: usize,
        subject: usize,
    ) -> Option<Duration> {
        let params = &world.hosts[observer].params;
        // The time that a node needs to verify a suspicion, plus the second between samples.
        let window = params.probe_interval + 2 * params.probe_timeout + Duration::from_secs(1);
        let excuse = self.excuse(world, observer, subject, world.now() - window);
        (!world.excuses(Duty::Guarantee, excuse)).then_some(window)
    }

    /// Returns why the guarantee does not cover the time since `start`.
    fn excuse(
        &mut self,
        world: &World,
        observer: usize,
        subject: usize,
        start: Instant,
    ) -> Option<Excuse> {
        // Plain SWIM promises nothing.
        if !world.hosts[observer].params.lifeguard.suspicion {
            return Some(Excuse::Uncovered);
        }
        if self
            .history
            .front()
            .is_none_or(|(oldest, _)| *oldest >= start)
        {
            return Some(Excuse::NetworkChanged);
        }
        if self
            .since(world, observer, subject)
            .is_none_or(|since| since >= start)
        {
            let are_healthy =
                world.hosts[observer].is_healthy() && world.hosts[subject].is_healthy();
            return Some(if are_healthy {
                Excuse::PoorPath
            } else {
                Excuse::Unhealthy
            });
        }
        // After a partition, thousands of nodes can judge one member. A violation is computed anew.
        let key = (subject, world.hosts.clusters.size(subject).0);
        if self.majorities.get(&key).is_none_or(|&it| it < start) {
            let since = self.majority_since(world, subject);
            self.majorities.insert(key, since);
        }
        (self.majorities[&key] >= start).then_some(Excuse::Minority)
    }

    /// Returns since when most of its cluster has reached a node, or the far future if it does not.
    fn majority_since(&self, world: &World, subject: usize) -> Instant {
        let is_peer = |&node: &usize| world.cluster_of(node) == world.cluster_of(subject);
        let peers = world.running().filter(is_peer);
        let since = |node| self.since(world, node, subject);
        let mut times = Vec::from_iter(peers.map(|it| since(it).unwrap_or(Instant::FAR_FUTURE)));
        times.sort_unstable();
        *times.get(times.len() / 2).unwrap_or(&Instant::FAR_FUTURE)
    }

    /// Returns since when two nodes have reached each other without loss, if they do.
    fn since(&self, world: &World, one: usize, other: usize) -> Option<Instant> {
        let (a, b) = (&world.hosts[one], &world.hosts[other]);
        let connects = |(_, it): &&(Instant, Network)| {
            it.is_reliable(one, other, &a.params) && it.is_reliable(other, one, &a.params)
        };
        let connected = self.history.iter().rev().take_while(connects).last()?.0;
        let healthy = |node: usize| {
            let busy = self.narrowed.get(&node).map(|_| world.network.busy_until());
            let changed = self.changed.get(&node).copied().max(busy);
            (world.hosts[node].is_healthy() && !world.is_contested(node))
                .then_some(changed.unwrap_or_default())
        };
        let shared = |wire| a.params.wires.include(wire) && b.params.wires.include(wire);
        let key = |node| Some(world.node(node)?.keyring()?.primary());
        let compatible = (a.identity.label == b.identity.label && key(one) == key(other))
            && (shared(Wire::Native) || shared(Wire::Memberlist));
        compatible.then_some(connected.max(healthy(one)?).max(healthy(other)?))
    }
}
