//! How user events spread.

use serf_core::{Instant, LamportTime};

use crate::world::World;

/// How one user event spread.
#[derive(Debug, Clone)]
pub struct Spread {
    /// When it was sent, in seconds.
    pub at: f64,
    /// The sender.
    pub by: usize,
    /// Its name.
    pub name: String,
    /// The number of nodes running at that time.
    pub running: usize,
    /// The delivery latencies in seconds, in ascending order.
    pub told: Vec<f32>,
    ltime: LamportTime,
    sent: Instant,
    /// A bitset of the nodes that delivered it.
    nodes: Vec<u64>,
}

/// The maximum number of tracked events.
const EVENTS: usize = 64;

#[derive(Debug, Default)]
pub(super) struct Spreads {
    all: Vec<Spread>,
}

impl Spreads {
    pub(super) fn all(&self) -> &[Spread] {
        &self.all
    }

    pub(super) fn sent(&mut self, world: &World, by: usize, ltime: LamportTime, name: &str) {
        if self.all.len() < EVENTS {
            self.all.push(Spread {
                at: super::seconds(world.now()),
                by,
                name: name.to_owned(),
                running: world.running().count(),
                told: Vec::new(),
                ltime,
                sent: world.now(),
                nodes: vec![0; world.len().div_ceil(64)],
            });
        }
    }

    pub(super) fn delivered(&mut self, at: Instant, node: usize, ltime: LamportTime, name: &str) {
        let mut known = self.all.iter_mut().rev();
        let Some(spread) = known.find(|it| it.ltime == ltime && it.name == name) else {
            return;
        };
        // Ignore a repeated delivery at a restarted node.
        let Some(word) = spread.nodes.get_mut(node / 64) else {
            return;
        };
        if *word >> (node % 64) & 1 == 0 {
            *word |= 1 << (node % 64);
            spread.told.push(at.since(spread.sent).as_secs_f32());
        }
    }
}
