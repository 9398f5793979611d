//! Logs the root of a large cluster, and when and why the cluster falls back to gossip.

use std::sync::Arc;
use std::time::Duration;

use serf_core::{Dissemination, GossipReason};

use crate::agent::Agent;

/// How often the node is asked. A shorter change is not worth a line in the log.
const EVERY: Duration = Duration::from_secs(10);

/// Logs each change, for as long as the node runs.
pub(crate) async fn watch(agent: Arc<Agent>) {
    let mut logged = Dissemination::Gossip(GossipReason::SmallCluster);
    while let Ok(node) = agent.handle.stats().await {
        if node.dissemination != logged {
            logged = node.dissemination;
            log(&logged);
        }
        tokio::time::sleep(EVERY).await;
    }
}

fn log(dissemination: &Dissemination) {
    match dissemination {
        Dissemination::Batches { root } => {
            tracing::info!(target: "agent", "Membership updates travel in batches, through the root {root}");
        }
        Dissemination::Gossip(reason @ GossipReason::SmallCluster) => {
            tracing::info!(target: "agent", "Membership updates travel by gossip, because {reason}");
        }
        Dissemination::Gossip(reason) => {
            tracing::warn!(target: "agent", "Membership updates fall back to gossip, because {reason}");
        }
        _ => {}
    }
}
