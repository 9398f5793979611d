//! How user events spread.

use crate::node_set::NodeSet;
use crate::world::Observation;
use crate::world::record::{Content, Progress, WorkId};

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
    id: WorkId,
    /// The nodes that delivered it.
    nodes: NodeSet,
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

    pub(super) fn observe(&mut self, seen: &Observation<'_>) {
        for (id, item, progress) in seen.steps() {
            match (progress, &item.content) {
                (Progress::Offered, Content::Event(_)) if self.all.len() < EVENTS => {
                    self.all.push(Spread {
                        at: super::seconds(item.at),
                        by: item.sender,
                        name: item.name.clone(),
                        running: seen.world.running().count(),
                        told: Vec::new(),
                        id,
                        nodes: NodeSet::default(),
                    });
                }
                (Progress::Reached(node), Content::Event(_)) => {
                    // A node that has restarted can deliver it again.
                    let is_new =
                        |spread: &&mut Spread| spread.id == id && !spread.nodes.contains(node);
                    if let Some(spread) = self.all.iter_mut().find(is_new) {
                        spread.nodes.insert(node);
                        spread.told.push(seen.at.since(item.at).as_secs_f32());
                    }
                }
                _ => {}
            }
        }
    }
}
