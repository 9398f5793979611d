//! Compares each node's copy of the cluster's keys with the list of all writes.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use serf_core::{ClusterState, Event, Instant, StateScope};

use crate::check::{Check, Observation, Tally, Verdict, What};
use crate::world::World;

/// Checks that the last writer of a cluster key wins.
///
/// - After every change, each key shows a write that was made, and none older than the node has
///   shown or made before. So a deleted key does not return, and a key outlives its writer.
/// - Once the world has converged, a write or a later one is visible within the
///   [settling time](crate::check::settling_time), and all agree on a key that has not been written for as long.
///
/// The order is not judged for a key that was written with a wrong or drifting clock.
///
/// Scenarios with `state.cluster` work enable this check.
#[derive(Debug, Clone, Default)]
pub struct ClusterKeys {
    keys: BTreeMap<String, History>,
    comparisons: u64,
    /// Each write can push the hybrid clock a microsecond ahead of real time.
    tolerance: Duration,
}

#[derive(Debug, Clone, Default)]
struct History {
    writes: Vec<Write>,
    /// By node: the time of the latest write that it has shown or made.
    floors: BTreeMap<usize, Instant>,
    /// Whether a node with a wrong wall clock has written the key.
    skewed: bool,
    /// The number of writes that had been made when nodes were last found to agree.
    converged: usize,
}

#[derive(Debug, Clone)]
struct Write {
    at: Instant,
    text: Option<String>,
    node: usize,
}

pub(super) fn copy_at(world: &World, node: usize) -> Arc<ClusterState> {
    let copy = world.node(node).and_then(|it| it.cluster_state());
    copy.unwrap_or_default()
}

impl ClusterKeys {
    fn compare(&mut self, world: &World, node: usize) -> Verdict {
        self.comparisons += 1;
        let copy = copy_at(world, node);
        for (key, history) in &mut self.keys {
            let shown = copy.get(key);
            let floor = history.floors.get(&node).copied();
            if shown.is_none() && floor.is_none() {
                continue;
            }
            let is_current = |it: &Write| history.skewed || Some(it.at + self.tolerance) >= floor;
            let too_old = history.writes.partition_point(|it| !is_current(it));
            let mut recent = history.writes[too_old..].iter();
            let Some(write) = recent.find(|it| it.text.as_deref() == shown) else {
                let shown = shown.unwrap_or("nothing");
                bail!("node {node} shows {shown:.12} for {key}: outdated or never written");
            };
            let floor = write.at.max(floor.unwrap_or_default());
            history.floors.insert(node, floor);
        }
        Ok(())
    }
}

impl Check for ClusterKeys {
    describe! { "the last writer of a cluster key wins", STARTED | SENT | EVENTS }

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        let at = seen.at;
        let node = seen.node;
        match seen.what {
            What::Wrote { scope, batch } if scope != StateScope::Local => {
                let host = &seen.world.hosts[node];
                for (key, text, _) in batch.iter().filter(|it| it.2.is_none()) {
                    self.tolerance += Duration::from_micros(1);
                    let history = self.keys.entry(key.to_owned()).or_default();
                    let text = text.map(str::to_owned);
                    history.writes.push(Write { at, text, node });
                    history.floors.insert(node, at);
                    history.skewed |= host.wall_offset != 0 || !host.clock.drift(at).is_zero();
                }
            }
            What::Started { .. } => {
                for history in self.keys.values_mut() {
                    history.floors.remove(&node);
                }
            }
            What::Event(Event::ClusterStateChanged) => self.compare(seen.world, node)?,
            _ => {}
        }
        Ok(())
    }

    fn verify(&mut self, world: &World) -> Verdict {
        let (bound, clusters) = world.converged_replicas().unwrap_or_default();
        let overdue = |write: &Write| write.at + bound < world.now();
        for (node, peers) in clusters {
            // A write can be lost in a crash before it has left its writer.
            let survives =
                |it: &Write| world.is_up_since(it.node, it.at) && peers.contains(&it.node);
            let peer = peers[0];
            let own = copy_at(world, node);
            let theirs = copy_at(world, peers[0]);
            for (key, history) in &mut self.keys {
                let mut writes = history.writes.iter();
                if let Some(due) = writes.rfind(|it| overdue(it) && survives(it)) {
                    let floor = history.floors.entry(node).or_default();
                    *floor = due.at.max(*floor);
                }
                if history.writes.last().is_some_and(overdue) {
                    history.converged = history.writes.len();
                    if own.get(key) != theirs.get(key) {
                        bail!("nodes {peer} and {node} still disagree on {key} after {bound:?}");
                    }
                }
            }
            self.compare(world, node)?;
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        let writes: usize = self.keys.values().map(|it| it.writes.len()).sum();
        let converged: usize = self.keys.values().map(|it| it.converged).sum();
        vec![
            ("writes", writes as u64),
            ("writes judged for convergence", converged as u64),
            ("copies compared", self.comparisons),
        ]
    }
}

#[cfg(test)]
mod tests {
    use serf_core::StateWrites;

    use super::*;

    #[test]
    fn a_deletion_without_effect_fails() {
        let mut world = World::builder(1).nodes(2).joined().build();
        let mut check = ClusterKeys::default();
        let scope = StateScope::Cluster;
        let set = StateWrites::new().set("a", "1");
        world.write_state(0, scope, &set).expect("running");
        for (batch, passes) in [(&set, true), (&StateWrites::new().remove("a"), false)] {
            world.run_for(Duration::from_secs(1)).expect("no fault");
            let seen = Observation {
                at: world.now(),
                node: 0,
                what: What::Wrote { scope, batch },
                world: &world,
            };
            assert_eq!(check.observe(&seen), Ok(()));
            assert_eq!(check.compare(&world, 0).is_ok(), passes);
        }
    }
}
