//! Reports a node's statistics to the `metrics` facade, under the names that the agent uses.

use std::time::Duration;

use metrics::{counter, gauge};
use serf_core::{Counters, Instant, Name};

use crate::api::stats::Stats;

const INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug, Default)]
pub(crate) struct Reporter {
    /// Counters are reported as increments, so that they survive a node's restart in one process.
    reported: Counters,
    pub(crate) due: Instant,
}

impl Reporter {
    pub(crate) fn report(&mut self, node: &Name, stats: &Stats, now: Instant) {
        let labels = [("node", node.to_string())];
        for ((name, total), (_, before)) in stats.counters.iter().zip(self.reported.iter()) {
            if total > before || self.due == Instant::ZERO {
                counter!(format!("serf_{name}_total"), &labels).increment(total - before);
            }
        }
        for (name, value) in [
            ("serf_members", stats.members),
            ("serf_members_alive", stats.alive),
            ("serf_members_failed", stats.failed),
            ("serf_members_left", stats.left),
            ("serf_health_score", stats.health_score.into()),
        ] {
            gauge!(name, &labels).set(value as f64);
        }
        self.reported = stats.counters;
        self.due = now + INTERVAL;
    }
}
