//! Logs pings that were meant for another node.

use std::sync::Arc;
use std::time::Duration;

use crate::agent::Agent;
use crate::text;

/// How often to look.
const EVERY: Duration = Duration::from_secs(10);

/// Logs how many there were since the last time, for as long as the node runs.
pub(crate) async fn watch(agent: Arc<Agent>) {
    let mut known = 0;
    while let Ok(stats) = agent.handle.stats().await {
        let count = stats.counters.dropped_misdirected;
        if count > known {
            // The message begins like that of HashiCorp's agent.
            tracing::warn!(
                target: "memberlist",
                "Got ping for unexpected node, {} recently: peers associate this address \
                 with another name, possibly that of its previous owner",
                text::count(count - known, "time")
            );
            known = count;
        }
        tokio::time::sleep(EVERY).await;
    }
}
