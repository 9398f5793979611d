//! Compares each node's copy of the cluster's keys with the list of all writes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serf_core::{Event, Instant, StateScope};

use super::clock_skew::MAX_SKEW;
use super::ledger::uses_native_wire;
use super::{Check, Observation, Tally, Wants, What, sees_alive, settled, settling_time};
use crate::world::World;

/// Checks that the last writer of a cluster key wins.
///
/// - After every change, each key shows a write that was made, and none older than the node has
///   shown or made before. So a deleted key does not return, and a key outlives its writer.
/// - Between healthy nodes, a write or a later one is visible within the
///   [settling time](super::settling_time), and all agree on a key that has been quiet for as long.
///
/// The order is not judged if clocks drift, or for a key that was written with a wrong wall clock.
/// Once such a write is less than a minute ahead, the order of other keys may be off by a minute.
///
/// Scenarios with `state.cluster` work enable this check.
#[derive(Debug, Clone, Default)]
pub struct ClusterKeys {
    keys: BTreeMap<String, History>,
    changed: BTreeSet<usize>,
    comparisons: u64,
    /// Each write can push the hybrid clock a microsecond ahead of real time.
    tolerance: Duration,
    /// From when nodes may follow a wall clock that was ahead.
    skewed_from: Option<Instant>,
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

impl ClusterKeys {
    fn compare(&mut self, world: &World, node: usize) -> Result<(), String> {
        self.comparisons += 1;
        let copy = world
            .node(node)
            .and_then(|it| it.cluster_state())
            .unwrap_or_default();
        let drifts = world.faults().clock_drifts > 0;
        let skewed = self.skewed_from.is_some_and(|from| from <= world.now());
        let tolerance = self.tolerance + if skewed { MAX_SKEW } else { Duration::ZERO };
        for (key, history) in &mut self.keys {
            let ordered = !drifts && !history.skewed;
            let (shown, floor) = (copy.get(key), history.floors.get(&node).copied());
            if shown.is_none() && floor.is_none() {
                continue;
            }
            let too_old = history
                .writes
                .partition_point(|it| ordered && Some(it.at + tolerance) < floor);
            let Some(write) = history.writes[too_old..]
                .iter()
                .find(|it| it.text.as_deref() == shown)
            else {
                let shown = shown.unwrap_or("nothing");
                return Err(format!(
                    "node {node} shows {shown:.12} for {key}, which is outdated or was never written"
                ));
            };
            history
                .floors
                .insert(node, write.at.max(floor.unwrap_or_default()));
        }
        Ok(())
    }
}

impl Check for ClusterKeys {
    fn name(&self) -> &'static str {
        "the last writer of a cluster key wins"
    }

    fn wants(&self) -> Wants {
        Wants::STARTED | Wants::SENT | Wants::EVENTS | Wants::WAITS
    }

    fn is_local(&self) -> bool {
        true
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        let (at, node) = (seen.at, seen.node);
        match seen.what {
            What::Wrote { scope, batch } if scope != StateScope::Local => {
                let offset = seen.world.hosts[node].wall_offset;
                if offset > 0 {
                    let from = at + Duration::from_millis(offset as u64).saturating_sub(MAX_SKEW);
                    self.skewed_from = Some(self.skewed_from.map_or(from, |it| it.min(from)));
                }
                for (key, text, _) in batch.iter().filter(|it| it.2.is_none()) {
                    self.tolerance += Duration::from_micros(1);
                    let history = self.keys.entry(key.to_owned()).or_default();
                    let text = text.map(str::to_owned);
                    history.writes.push(Write { at, text, node });
                    history.floors.insert(node, at);
                    history.skewed |= offset != 0;
                }
            }
            What::Started { .. } => {
                for history in self.keys.values_mut() {
                    history.floors.remove(&node);
                }
            }
            What::Event(Event::ClusterStateChanged) => {
                self.changed.insert(node);
            }
            What::Waits { .. } if self.changed.remove(&node) => self.compare(seen.world, node)?,
            _ => {}
        }
        Ok(())
    }

    fn look(&mut self, world: &World) -> Result<(), String> {
        let Some(bound) = settling_time(&world.params, world.len()) else {
            return Ok(());
        };
        let nodes: Vec<usize> = settled(world)
            .iter()
            .filter(|it| uses_native_wire(world, *it))
            .collect();
        let overdue = |write: &Write| write.at + bound < world.now();
        let copy = |node| {
            world
                .node(node)
                .and_then(|it| it.cluster_state())
                .unwrap_or_default()
        };
        for &node in &nodes {
            let peers: BTreeSet<usize> = nodes
                .iter()
                .copied()
                .filter(|it| sees_alive(world, node, *it))
                .collect();
            // A write can be lost in a crash before it has left its writer.
            let survives =
                |it: &Write| peers.contains(&it.node) && world.hosts[it.node].started < it.at;
            for (key, history) in &mut self.keys {
                if let Some(due) = history
                    .writes
                    .iter()
                    .rfind(|it| overdue(it) && survives(it))
                {
                    let floor = history.floors.entry(node).or_default();
                    *floor = due.at.max(*floor);
                }
                if history.writes.last().is_some_and(overdue)
                    && let Some(&peer) = peers.first()
                {
                    if copy(peer).get(key) != copy(node).get(key) {
                        return Err(format!(
                            "nodes {peer} and {node} still disagree on {key} after {bound:?}"
                        ));
                    }
                    history.converged = history.writes.len();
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
    use serf_core::StateBatch;

    use super::*;

    #[test]
    fn a_deletion_without_effect_fails() {
        let mut world = World::builder(1).nodes(2).joined().build();
        let (mut check, scope) = (ClusterKeys::default(), StateScope::Cluster);
        let set = StateBatch::new().set("a", "1");
        world.write_state(0, scope, &set).expect("running");
        for (batch, passes) in [(&set, true), (&StateBatch::new().remove("a"), false)] {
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
