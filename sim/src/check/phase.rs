//! The one definition of "healed", and the phases that follow from it.

use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use serf_core::keyring::Keyring;
use serf_core::{Instant, Params};

use crate::world::{Excuse, World};

/// What a world can be held to. Each phase includes the rules of the earlier ones.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Phase {
    Faults,
    /// Healed for less than the settling time.
    Converging,
    Converged,
    /// Converged, on lossless links, and with no key rotation half done.
    Steady,
}

/// A node and its peers, itself included.
type Replica = (usize, Rc<[usize]>);

/// Returns how long a cluster may take to converge after the last fault.
///
/// This is two reconnect intervals, two push/pull periods and 30 probe intervals. If members are reaped
/// sooner, no peer may confirm a suspicion, so its longest timeout replaces the probe intervals if it
/// is longer. Returns `None` if reconnects or push/pull are disabled.
#[must_use]
pub fn settling_time(params: &Params, nodes: usize) -> Option<Duration> {
    let sync = push_pull_period(params, nodes)?;
    let reconnect = params.reconnect_interval;
    let exchanges = 2 * (sync + reconnect);
    let mut detection = 30 * params.probe_interval;
    if params.tombstone_timeout.min(params.reconnect_timeout) < exchanges + detection {
        detection = detection.max(longest_suspicion(params, nodes));
    }
    (!reconnect.is_zero()).then_some(exchanges + detection)
}

/// Returns the timeout of a suspicion that no peer confirms.
pub(crate) fn longest_suspicion(params: &Params, nodes: usize) -> Duration {
    super::liveness::lone_failure::timeout(params, nodes, 0)
}

/// Returns the time between a node's push/pulls, which grows with each doubling beyond 32 nodes.
pub(super) fn push_pull_period(params: &Params, nodes: usize) -> Option<Duration> {
    let doublings = nodes.div_ceil(32).next_power_of_two().ilog2();
    Some(params.push_pull_interval * (doublings + 1)).filter(|period| !period.is_zero())
}

impl World {
    /// Returns when the last fault or disruptive command ended, or `None` while a fault lasts.
    ///
    /// Lasting faults are partitions, uplink limits and their backlogs, and links that are too lossy
    /// or slow for the settings. So is a node that is paused, slow, leaving, refused, behind a NAT or
    /// out of queue space, or that has another node's name. In a scenario with a heal step, so is a
    /// node that lacks a peer's primary key, has a table full of stale members, or has the highest health score.
    #[must_use]
    pub fn healed_since(&self) -> Option<Instant> {
        let mut since = self.network.disturbed.max(self.network.busy_until());
        for (node, host) in self.hosts.iter().enumerate() {
            let regular = host.is_healthy() && host.translated.is_none();
            if host.is_up() && (!regular || self.is_duplicate(node)) {
                return None;
            }
            let queue_full = host.queue_full_until.unwrap_or_default();
            since = since.max(host.disturbed).max(host.ended).max(queue_full);
        }
        since = since.max(self.hosts.saturated);
        let locked_out = self.hosts.attended && !self.can_all_decrypt();
        let healed = self.network.is_usable(&self.params) && !locked_out && !self.awaits_a_stop();
        (healed && since <= self.now()).then_some(since)
    }

    #[doc(hidden)]
    #[must_use]
    pub fn quiet_since(&self) -> Option<Instant> {
        self.healed_since()
    }

    pub(crate) fn is_healed_for(&self, time: Duration) -> bool {
        let since = self.healed_since();
        since.is_some_and(|it| it + time <= self.now())
    }

    pub(crate) fn settling_time(&self) -> Option<Duration> {
        settling_time(&self.params, self.len())
    }

    pub(crate) fn phase(&self) -> Phase {
        match self.healed_since().map(|since| self.now().since(since)) {
            None => Phase::Faults,
            Some(time) if self.settling_time().is_none_or(|it| time < it) => Phase::Converging,
            _ if self.network.is_lossless() && self.all_keyrings(Keyring::eq) => Phase::Steady,
            _ => Phase::Converged,
        }
    }

    /// Returns why the rules of a steady world do not apply now.
    pub(crate) fn unsteadiness(&self) -> Option<Excuse> {
        match self.phase() {
            Phase::Faults => Some(Excuse::Unhealed),
            Phase::Converging => Some(Excuse::Converging),
            Phase::Converged => Some(Excuse::Lossy),
            Phase::Steady => None,
        }
    }

    /// Once converged, returns the settling time, and each node that replicates state with those that
    /// share its view.
    pub(super) fn converged_replicas(&self) -> Option<(Duration, Vec<Replica>)> {
        (self.phase() >= Phase::Converged).then_some(())?;
        let mut clusters = BTreeMap::<u64, Vec<usize>>::new();
        for (index, node) in self.nodes().filter(|it| self.uses_native_wire(it.0)) {
            clusters.entry(node.view_digest()).or_default().push(index);
        }
        let mut replicas = Vec::new();
        for peers in clusters.into_values().map(Rc::<[usize]>::from) {
            replicas.extend(peers.iter().map(|&node| (node, peers.clone())));
        }
        Some((self.settling_time()?, replicas))
    }

    pub(super) fn can_all_decrypt(&self) -> bool {
        self.all_keyrings(|own, peer| own.keys().contains(peer.primary()))
    }

    /// Returns `true` if two nodes can decrypt what each other sends.
    pub(super) fn have_common_key(&self, one: usize, other: usize) -> bool {
        let keyring = |node| self.node(node)?.keyring();
        match (keyring(one), keyring(other)) {
            (Some(one), Some(other)) => are_compatible(one, other),
            (one, other) => one.is_none() && other.is_none(),
        }
    }

    /// Returns `true` if any two nodes of a cluster can read each other's packets.
    pub(crate) fn has_compatible_keyrings(&self) -> bool {
        self.all_keyrings(are_compatible)
    }

    /// Returns `true` if a relation holds between the keyrings of any two nodes of a cluster.
    fn all_keyrings(&self, holds: impl Fn(&Keyring, &Keyring) -> bool) -> bool {
        let mut rings = Vec::new();
        for (index, node) in self.nodes() {
            let ring = node.keyring().map(|it| (self.hosts[index].apart, it));
            rings.extend(ring.filter(|it| !rings.contains(it)));
        }
        let mut pairs = rings.iter().flat_map(|a| rings.iter().map(move |b| (a, b)));
        pairs.all(|(a, b)| a.0 != b.0 || holds(a.1, b.1))
    }
}

/// Returns `true` if the holders of two keyrings can read each other's packets.
pub(super) fn are_compatible(one: &Keyring, other: &Keyring) -> bool {
    one.keys().contains(other.primary()) && other.keys().contains(one.primary())
}
