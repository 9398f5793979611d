//! Holds every key-value write to a deadline.

use std::collections::VecDeque;
use std::time::Duration;

use serf_core::{Instant, StateScope};

use crate::check::{Check, Observation, Tally, Verdict, What};
use crate::world::World;

/// Checks that each key-value write, or a later one of the same key, is visible within a deadline.
///
/// A write is judged before anything happens after its deadline, at every node that uses the native wire format
/// and has been running since the write. It is skipped if its writer has stopped.
/// Network faults are no excuse.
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
    expiry: Option<Instant>,
}

impl Freshness {
    pub(crate) const NAME: &str = "key-value writes become visible in time";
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
        let is_due = |node| world.uses_native_wire(node) && world.hosts[node].started <= write.at;
        if !is_due(write.writer) || world.node(write.writer).is_none() {
            return Ok(false);
        }
        let key = &write.key;
        let writer = write.writer;
        let deadline = self.deadline.min(world.now().since(write.at));
        let same_key = |it: &&Write| it.owner == write.owner && it.key == *key;
        let accepted: Vec<&Write> = self.pending.iter().filter(same_key).collect();
        let expired = accepted.iter().filter_map(|it| it.expiry).min();
        let explained = |shown: Option<&str>| {
            accepted.iter().any(|it| it.text.as_deref() == shown)
                || shown.is_none() && expired.is_some_and(|at| at <= world.now())
        };
        for (index, node) in world.nodes().filter(|it| is_due(it.0)) {
            let visible = match write.owner.map(|owner| node.state(world.name(owner))) {
                Some(copy) => explained(copy.unwrap_or_default().get(key)),
                None => explained(node.cluster_state().unwrap_or_default().get(key)),
            };
            if !visible {
                bail!("node {index} lacks node {writer}'s write of {key} after {deadline:?}");
            }
        }
        // In a cluster, the writer's own copy shows nothing.
        let mut peers = world.nodes().filter(|(index, _)| *index != writer);
        Ok(world.len() == 1 || peers.any(|(index, _)| is_due(index)))
    }
}

impl Check for Freshness {
    describe!(Self::NAME, SENT | WAITS | TRANSIT);

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        match seen.what {
            What::Wrote { scope, batch } => {
                for (key, text, ttl) in batch.iter() {
                    self.pending.push_back(Write {
                        at: seen.at,
                        writer: seen.node,
                        owner: (scope != StateScope::Cluster).then_some(seen.node),
                        key: key.to_owned(),
                        text: text.map(str::to_owned),
                        expiry: ttl.map(|ttl| seen.at + ttl),
                    });
                }
            }
            // An input that arrives after the deadline must not count.
            What::Waits { .. } | What::Arrived { .. } | What::Due => {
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
