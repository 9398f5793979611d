//! Opens the agent's store, and waits for its commits.

use std::path::Path;
use std::time::Duration;

use serf_tokio::Handle;
use serf_tokio::files::{FileError, Store};

/// The table in which the node keeps the cluster's keys.
pub(crate) const CLUSTER_KEYS: &str = "cluster-keys";

const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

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

/// Waits for earlier writes to reach the disk. Fails at once if the store is known to be failing.
pub(crate) async fn flush(store: &Store) -> Result<(), String> {
    if let Some(trouble) = store.status().trouble {
        return Err(trouble);
    }
    match tokio::time::timeout(FLUSH_TIMEOUT, store.flush()).await {
        Ok(flushed) => flushed.map_err(|error| error.to_string()),
        Err(_) => Err(format!(
            "writing '{}' takes more than {FLUSH_TIMEOUT:?}",
            store.path().display()
        )),
    }
}

/// As [`flush`], with an error for the operator whose command made the change.
pub(crate) async fn confirm(store: &Store) -> Result<(), String> {
    let unsaved = |why| format!("the change is in effect, but is not saved for a restart: {why}");
    flush(store).await.map_err(unsaved)
}

/// Waits until the node's key-value state is on disk, if it has a store.
pub(crate) async fn save_state(node: &Handle) -> Result<(), String> {
    match node.save_state().await.map_err(|error| error.to_string())? {
        Some(store) => confirm(&store).await,
        None => Ok(()),
    }
}
