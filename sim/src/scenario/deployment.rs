//! `[deployment]`: what each node is given to find its way back.

use serde::{Deserialize, Serialize};

use super::{Invalid, Nodes};
use crate::World;

#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Deployment {
    /// The nodes that keep a snapshot.
    pub(super) snapshots: Option<Nodes>,
}

impl Deployment {
    pub(super) fn validate(&self, count: usize) -> Result<(), Invalid> {
        let mut snapshots = self.snapshots.iter();
        snapshots.try_for_each(|it| it.validate("deployment.snapshots", count))
    }

    /// Configures a world whose nodes have not started.
    pub(super) fn apply(&self, world: &mut World, seed: u64) {
        let (count, rng) = (world.len(), &mut super::run::draws(seed, self));
        for node in self.snapshots.iter().flat_map(|it| it.pick(count, rng)) {
            world.keep_snapshot(node);
        }
    }
}
