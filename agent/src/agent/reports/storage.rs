//! Reports problems with the snapshot.

use std::sync::Arc;
use std::time::Duration;

use serf_tokio::files::SnapshotStatus;

use crate::agent::Agent;
use crate::text;

/// How often the status of the snapshot is read.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Logs when writing the snapshot starts and stops failing, until the node stops.
pub(crate) async fn watch(agent: Arc<Agent>) {
    let mut known = SnapshotStatus::default();
    loop {
        tokio::time::sleep(POLL_INTERVAL).await;
        let Ok(Some(status)) = agent.handle.stats().await.map(|stats| stats.snapshot) else {
            return;
        };
        match (&known.trouble, &status.trouble) {
            (before, Some(trouble)) if before.as_ref() != Some(trouble) => tracing::error!(
                target: "serf",
                "Cannot write the snapshot: {trouble}. Retrying; until then a restart would lose \
                 recent changes"
            ),
            (Some(_), None) => {
                tracing::info!(target: "serf", "The snapshot is up to date again");
            }
            _ => {}
        }
        if status.dropped > known.dropped {
            tracing::warn!(
                target: "serf",
                "The snapshot lacks {} because the disk is too slow",
                text::count(status.dropped - known.dropped, "change")
            );
        }
        known = status;
    }
}
