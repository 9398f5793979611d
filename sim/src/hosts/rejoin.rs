//! How a simulated operator brings back a node that has no configured seeds.

use std::time::Duration;

use serf_core::Instant;

use super::Hosts;
use crate::engine::event::Op;
use crate::network::Network;
use crate::rng::{Domain, below, generator};

/// A node's plan for joining.
#[derive(Debug, Clone, Default)]
pub(crate) struct Rejoin {
    /// The seeds to retry if a join reaches none of them.
    pub(crate) seeds: Vec<usize>,
    /// Whether the retry asks for earlier user events.
    pub(crate) replay: bool,
    /// Whether the retry also contacts a [live peer](Hosts::live_peer).
    pub(crate) any_peer: bool,
    /// Set if the node restarts as soon as it has left, to whether it asks for earlier events.
    pub(crate) after_leave: Option<bool>,
    /// Some of the peers that the node knew when it crashed.
    pub(crate) former_peers: Vec<usize>,
    /// Whether a join of the current process has succeeded; `None` until it tries one.
    pub(crate) joined: Option<bool>,
    /// When a redial was seen to make up for a join that had failed.
    pub(crate) reunited: Instant,
}

impl Rejoin {
    /// Cancels what was planned for the previous process.
    pub(super) fn reset(&mut self) {
        self.seeds.clear();
        self.any_peer = false;
        self.after_leave = None;
        self.joined = None;
    }
}

impl Hosts {
    /// Returns the best node to rejoin through: the first reachable one in the largest connected
    /// part of the cluster. This skips nodes that have just restarted and are still alone. Falls
    /// back to the [first peer](Hosts::first_peer).
    pub(crate) fn live_peer(&self, node: usize, network: &Network) -> usize {
        let mut best = None;
        for other in (0..self.len()).filter(|other| *other != node) {
            let available =
                self[other].is_reading() && !self[other].leaving && !self[other].refused;
            let is_reachable =
                || network.connects(node, other) && !network.filters_dial(node, other);
            if !available || !self.are_together(node, other) || !is_reachable() {
                continue;
            }
            let (size, total) = self.clusters.size(other);
            if best.is_none_or(|(largest, _)| size > largest) {
                best = Some((size, other));
            }
            if size > total / 2 {
                break;
            }
        }
        best.map_or_else(|| self.first_peer(node), |(_, other)| other)
    }

    /// Adds a [live peer](Hosts::live_peer) of `node` to its seeds. Behind a partition it also adds
    /// the first peer, or a side on which all nodes restart would have no address of the other.
    pub(crate) fn add_live_peer(&self, node: usize, seeds: &mut Vec<usize>, network: &Network) {
        let cut_off = Some(self.first_peer(node)).filter(|&first| !network.connects(node, first));
        for peer in [self.live_peer(node, network)].into_iter().chain(cut_off) {
            if peer != node && !seeds.contains(&peer) {
                seeds.push(peer);
            }
        }
    }

    /// Returns the retry of a join that reached no seed, and its delay, if one is planned.
    pub(crate) fn retry_join(
        &mut self,
        node: usize,
        seed: u64,
        network: &Network,
    ) -> Option<(Duration, Op)> {
        let mut seeds = std::mem::take(&mut self[node].rejoin.seeds);
        if seeds.is_empty() {
            return None;
        }
        if self[node].rejoin.any_peer {
            self.add_live_peer(node, &mut seeds, network);
        }
        let jitter = below(
            &mut generator(seed, Domain::Operator, node as u64),
            500_000_000,
        );
        let join = Op::join(node, seeds, self[node].rejoin.replay);
        Some((Duration::from_secs(1) + Duration::from_nanos(jitter), join))
    }
}
