//! How nodes find back to their cluster: through somebody who stayed.

use std::time::Duration;

use crate::event::Op;
use crate::host::State;
use crate::rng::{Domain, below, generator};
use crate::world::World;

impl World {
    /// Starts a stopped node without state, and joins through a node that stayed up.
    ///
    /// `replay` requests earlier user events. A leaving node restarts once it has left, and a
    /// running node only joins.
    pub fn come_back(&mut self, node: usize, replay: bool) {
        if self.hosts[node].leaving {
            self.hosts[node].returns = Some(replay);
            return;
        }
        self.start(node);
        self.ask_to_join(node, vec![self.stayer(node)], replay);
    }

    /// Has a node join through these, or whoever is there if none of them answers.
    pub(crate) fn ask_to_join(&mut self, node: usize, seeds: Vec<usize>, replay: bool) {
        let retry = true;
        self.hosts[node].seeks = true;
        self.apply(Op::Join {
            node,
            seeds,
            retry,
            replay,
        });
    }

    /// The node that another one of its cluster finds back through: the first that runs, can be
    /// reached, and belongs to most of the others. Those who have just come back themselves, and
    /// know nobody yet, do not. If there is nobody, the first one of the cluster.
    pub(crate) fn stayer(&self, node: usize) -> usize {
        let mut best = None;
        for other in (0..self.len()).filter(|other| *other != node) {
            let host = &self.hosts[other];
            let there = host.state == State::Running && !host.leaving && !host.blocked;
            if !there || !self.is_together(node, other) || !self.network().connects(node, other) {
                continue;
            }
            let (size, lives) = self.clusters.size(other);
            if best.is_none_or(|(most, _)| size > most) {
                best = Some((size, other));
            }
            if size > lives / 2 {
                break;
            }
        }
        best.map_or_else(|| self.door(node), |(_, other)| other)
    }

    /// True while anybody is about to leave, or to come back once it has.
    pub(crate) fn is_anybody_leaving(&self) -> bool {
        self.hosts.iter().any(|host| host.leaving)
    }

    /// A join reached nobody: asks again in a second, if that was wished.
    pub(crate) fn retry_join(&mut self, node: usize, contacted: bool) {
        let mut seeds = std::mem::take(&mut self.hosts[node].seeds);
        if !contacted && !seeds.is_empty() {
            let mut rng = generator(self.seed, Domain::Operator, node as u64);
            let pause = 1_000_000_000 + below(&mut rng, 500_000_000);
            if self.hosts[node].seeks {
                let there = self.stayer(node);
                if there != node && !seeds.contains(&there) {
                    seeds.push(there);
                }
            }
            let op = Op::Join {
                node,
                seeds,
                retry: true,
                replay: self.hosts[node].seeds_replay,
            };
            self.schedule(Duration::from_nanos(pause), op);
        }
    }
}
