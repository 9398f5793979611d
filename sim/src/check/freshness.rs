//! Holds every key-value write to a deadline.

use std::collections::VecDeque;
use std::time::Duration;

use serf_core::{Instant, StateScope};

use super::ledger::uses_native_wire;
use super::{Check, Observation, Tally, Wants, What};
use crate::world::World;

/// Checks that each key-value write, or a later one of the same key, is visible within a deadline.
///
/// A write is judged after the first input that follows its deadline, at every node that uses the
/// native wire format and has been running since the write. It is skipped if its writer has stopped.
/// Network faults are no excuse. `expect.state_visible_within` enables this check.
#[derive(Debug, Clone)]
pub struct Freshness {
    deadline: Duration,
    /// Oldest first.
    pending: VecDeque<Write>,
    judged: u64,
}

#[derive(Debug, Clone)]
struct Write {
    at: Instant,
    writer: usize,
    /// The node that the key belongs to, or `None` for a cluster key.
    owner: Option<usize>,
    key: String,
    text: Option<String>,
    ttl: Option<Duration>,
}

impl Write {
    fn explains(&self, shown: Option<&str>, now: Instant) -> bool {
        let expired = self.ttl.is_some_and(|ttl| self.at + ttl <= now);
        shown == self.text.as_deref() || (expired && shown.is_none())
    }
}

impl Freshness {
    /// The name of the count of judged writes in a report.
    pub(crate) const JUDGED: &str = "writes held to a deadline";

    /// Creates a check with the given deadline, measured from each write.
    #[must_use]
    pub fn within(deadline: Duration) -> Self {
        Self {
            deadline,
            pending: VecDeque::new(),
            judged: 0,
        }
    }

    /// Returns whether the write could be judged.
    fn judge(&self, write: &Write, world: &World) -> Result<bool, String> {
        let witness = |node: usize| {
            world
                .node(node)
                .filter(|_| world.hosts[node].started <= write.at && uses_native_wire(world, node))
        };
        if witness(write.writer).is_none() {
            return Ok(false);
        }
        let same_key = |it: &&Write| it.owner == write.owner && it.key == write.key;
        let accepted: Vec<&Write> = self.pending.iter().filter(same_key).collect();
        for (index, node) in world.running().filter_map(|it| Some((it, witness(it)?))) {
            let explained =
                |shown: Option<&str>| accepted.iter().any(|it| it.explains(shown, world.now()));
            let visible = match write.owner {
                Some(owner) => explained(
                    node.state(world.name(owner))
                        .unwrap_or_default()
                        .get(&write.key),
                ),
                None => explained(node.cluster_state().unwrap_or_default().get(&write.key)),
            };
            if !visible {
                return Err(format!(
                    "node {index} lacks node {}'s write of {} after {:?}",
                    write.writer, write.key, self.deadline
                ));
            }
        }
        Ok(true)
    }
}

impl Check for Freshness {
    fn name(&self) -> &'static str {
        "key-value writes become visible in time"
    }

    fn wants(&self) -> Wants {
        Wants::SENT | Wants::WAITS
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        match seen.what {
            What::Wrote { scope, batch } => {
                self.pending
                    .extend(batch.iter().map(|(key, text, ttl)| Write {
                        at: seen.at,
                        writer: seen.node,
                        owner: (scope != StateScope::Cluster).then_some(seen.node),
                        key: key.to_owned(),
                        text: text.map(str::to_owned),
                        ttl,
                    }));
            }
            What::Waits { .. } => {
                while let Some(at) = self.pending.front().map(|it| it.at)
                    && seen.at.since(at) > self.deadline
                {
                    // Any of several simultaneous writes may win, so they are removed together.
                    let due = self.pending.partition_point(|it| it.at == at);
                    for write in self.pending.range(..due) {
                        self.judged += u64::from(self.judge(write, seen.world)?);
                    }
                    self.pending.drain(..due);
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![(Self::JUDGED, self.judged)]
    }
}
