//! Opens the agent's store, and waits for its commits.

use std::path::Path;
use std::time::Duration;

use serf_tokio::files::{FileError, Store};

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

/// Waits for earlier writes to reach the disk, unless the store is failing or slow. It reports that itself.
pub(crate) async fn flush_unless_failing(store: &Store) {
    if store.status().trouble.is_none() {
        let _ = tokio::time::timeout(FLUSH_TIMEOUT, store.flush()).await;
    }
}
