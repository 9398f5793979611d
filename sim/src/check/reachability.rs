//! Whether a member was reachable throughout the time before it was declared failed.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::Duration;

use serf_core::keyring::Key;
use serf_core::{Event, Instant, Member, Params, Wire};

use super::{Deed, NetworkDeed, Observation, What};
use crate::network::{Network, PathQuality};
use crate::world::World;

/// Network states remembered. A verdict that would need older ones is not judged.
const MAX_HISTORY: usize = 64;

/// The recent history of the network and of each node's health.
#[derive(Debug, Clone, Default)]
pub(super) struct Reachability {
    /// Each state of the network with its start, oldest first.
    history: VecDeque<(Instant, Network)>,
    /// When each node's health or keys last changed.
    changed: BTreeMap<usize, Instant>,
    primary_keys: BTreeMap<usize, Key>,
    /// Nodes that have had a narrow uplink, whose queue outlasts the fault.
    narrowed: BTreeSet<usize>,
}

impl Reachability {
    pub(super) fn observe(&mut self, seen: &Observation<'_>) {
        match seen.what {
            // A caller may set n² links in a row: copy them once, at the next glance.
            What::Network(NetworkDeed::SetLink) => self.history.clear(),
            What::Network(NetworkDeed::Forge) => {}
            What::Network(_) => self.record_network(seen.world),
            What::Started { .. }
            | What::Event(Event::KeyringChanged)
            | What::Done(
                Deed::Resume | Deed::Unblock | Deed::SetCpu | Deed::SetClockRate | Deed::SetKeyring,
            ) => {
                self.changed.insert(seen.node, seen.at);
            }
            _ => {}
        }
    }

    pub(super) fn glance(&mut self, world: &World) {
        if self.history.is_empty() {
            self.record_network(world);
        }
        for node in (0..world.len()).filter(|&node| world.hosts[node].keyring.is_some()) {
            if let Some(keyring) = world.node(node).and_then(|it| it.keyring()) {
                self.primary_keys.insert(node, keyring.primary().clone());
            }
        }
    }

    fn record_network(&mut self, world: &World) {
        if self.history.len() == MAX_HISTORY {
            self.history.pop_front();
        }
        self.history
            .push_back((world.now(), world.network().topology()));
        self.narrowed.extend(world.network().narrow_nodes());
    }

    /// Returns for how long `member`, which runs as node `subject`, has at least been reachable from
    /// `observer` and from most of its cluster, if that is long enough to rule out a failure.
    pub(super) fn throughout(
        &self,
        world: &World,
        observer: usize,
        subject: usize,
        member: &Member,
    ) -> Option<Duration> {
        let params = &world.hosts[observer].params;
        let identity = &world.hosts[subject].identity;
        // Plain SWIM promises nothing, and a former name or address has really failed.
        if !params.lifeguard.suspicion
            || identity.addr != member.addr()
            || identity.name != *member.name()
        {
            return None;
        }
        let holds = |&(quality, window): &(PathQuality, Duration)| {
            let reaches = |&node: &usize| self.reaches(world, node, subject, quality, window);
            let cluster = world.cluster_of(subject);
            let peers = || {
                world
                    .running()
                    .filter(|&node| world.cluster_of(node) == cluster)
            };
            reaches(&observer) && 2 * peers().filter(reaches).count() > peers().count()
        };
        let found = windows(params, world.len()).into_iter().find(holds);
        found.map(|(_, window)| window)
    }

    fn reaches(
        &self,
        world: &World,
        one: usize,
        other: usize,
        quality: PathQuality,
        window: Duration,
    ) -> bool {
        let start = world.now() - window;
        let Some(first) = self.history.iter().rposition(|(since, _)| *since < start) else {
            return false;
        };
        let (a, b) = (&world.hosts[one], &world.hosts[other]);
        let connects = |(_, network): &(Instant, Network)| {
            network.quality(one, other, &a.params) >= quality
                && network.quality(other, one, &a.params) >= quality
        };
        let healthy = |node: usize| {
            world.hosts[node].is_healthy()
                && !world.is_contested(node)
                && self.changed.get(&node).is_none_or(|at| *at < start)
                && (!self.narrowed.contains(&node) || world.network().busy_until() < start)
        };
        let shared = |wire| a.params.wires.include(wire) && b.params.wires.include(wire);
        let key = |node| self.primary_keys.get(&node).map(Key::as_bytes);
        self.history.range(first..).rev().all(connects)
            && healthy(one)
            && healthy(other)
            && a.identity.label == b.identity.label
            && key(one) == key(other)
            && (shared(Wire::Native) || shared(Wire::Memberlist))
    }
}

/// What "throughout" means on each kind of path. Without loss it is the time that a node needs to
/// verify a suspicion, plus the second between glances. With loss it is the longest suspicion.
fn windows(params: &Params, nodes: usize) -> [(PathQuality, Duration); 2] {
    let verification = params.probe_interval + 2 * params.probe_timeout + Duration::from_secs(1);
    let scale = nodes.max(10).saturating_sub(1).ilog10() + 1;
    let suspicion =
        params.probe_interval * params.suspicion_mult * params.suspicion_max_mult * scale;
    [
        (PathQuality::Lossless, verification),
        (PathQuality::Fair, suspicion + verification),
    ]
}
