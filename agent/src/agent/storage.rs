//! Opens the store, and reports problems with the snapshot.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use serf_tokio::files::{FileError, SnapshotStatus, Store};

use super::Agent;

const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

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
                "The snapshot lacks {} changes because the disk is too slow",
                status.dropped - known.dropped
            );
        }
        known = status;
    }
}

/// Opens the store beside the snapshot, or else the one beside the services file.
pub(crate) fn open(
    snapshot: Option<&Path>,
    services_file: Option<&Path>,
) -> Result<Option<Store>, FileError> {
    let mut stores = [snapshot, services_file]
        .into_iter()
        .flatten()
        .map(Store::open);
    stores.find_map(Result::transpose).transpose()
}

/// Waits for earlier writes to reach the disk, unless the store is failing or slow. It reports that itself.
pub(crate) async fn flush_unless_failing(store: &Store) {
    if store.status().trouble.is_none() {
        let _ = tokio::time::timeout(FLUSH_TIMEOUT, store.flush()).await;
    }
}
