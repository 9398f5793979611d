//! Tells the operator how the writing of the snapshot goes.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use serf_tokio::files::SnapshotStatus;

use super::Agent;
use crate::config::Settings;

/// How often to look. What is told has lasted, and goes on meanwhile.
const EVERY: Duration = Duration::from_secs(5);

/// Logs trouble with the snapshot when it begins and when it is over, for as long as the node runs.
pub(crate) async fn watch(agent: Arc<Agent>) {
    let mut known = SnapshotStatus::default();
    loop {
        tokio::time::sleep(EVERY).await;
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

/// Returns the snapshot's path with `suffix` appended. A snapshot such as `/dev/null` has no siblings.
pub(super) fn sibling(settings: &Settings, suffix: &str) -> Option<PathBuf> {
    let mut path = settings.snapshot.clone().filter(|path| path.is_file())?;
    path.as_mut_os_string().push(suffix);
    Some(path)
}
