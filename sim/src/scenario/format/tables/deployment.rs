//! `[deployment]`: the seeds and snapshots from which nodes rejoin.

use serde::{Deserialize, Serialize};

use crate::World;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::is_default;
use crate::scenario::format::plan::draws;
use crate::scenario::format::values::nodes::Nodes;

/// How nodes find their cluster.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Deployment {
    /// The seeds of every node. With them, a node that restarts gets no other help.
    pub seeds: Option<Nodes>,
    /// Whether the seeds are names, which follow a node that moves.
    #[serde(default, skip_serializing_if = "is_default")]
    pub by_name: bool,
    /// The nodes that keep a snapshot.
    pub snapshots: Option<Nodes>,
}

impl Deployment {
    pub(in crate::scenario) fn validate(&self, count: usize) -> Result<(), Invalid> {
        if self.by_name && self.seeds.is_none() {
            return Err(Invalid(
                "deployment.by_name requires deployment.seeds".to_owned(),
            ));
        }
        let mut seeds = self.seeds.iter();
        let mut snapshots = self.snapshots.iter();
        seeds.try_for_each(|it| it.validate("deployment.seeds", count))?;
        snapshots.try_for_each(|it| it.validate("deployment.snapshots", count))
    }

    /// Configures a world whose nodes have not started.
    pub(in crate::scenario) fn apply(&self, world: &mut World, seed: u64) {
        let count = world.len();
        let rng = &mut draws(seed, self);
        for node in self.snapshots.iter().flat_map(|it| it.pick(count, rng)) {
            world.keep_snapshot(node);
        }
    }

    /// Gives every node its seeds, through which the running ones join unless they `have_joined`. A
    /// cluster that is set apart and has none of them uses its first node.
    pub(in crate::scenario) fn set_seeds(
        &self,
        world: &mut World,
        seeds: &Nodes,
        have_joined: bool,
    ) {
        let all = seeds.pick(world.len(), &mut draws(world.seed(), self));
        for node in 0..world.len() {
            let mut own = all.clone();
            own.retain(|&seed| world.is_together(node, seed));
            own.extend(
                own.is_empty()
                    .then(|| world.hosts.first_peer(node).min(node)),
            );
            match have_joined {
                true => world.configure_seeds(node, &own, self.by_name),
                false => world.set_seeds(node, &own, self.by_name),
            }
        }
    }
}
