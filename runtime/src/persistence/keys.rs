//! Saves and restores the node's local keys and its copy of the cluster keys.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serf_core::{ClusterState, Instant, LamportTime, Node, NodeState};
use tracing::warn;

use crate::files::{Batch, Entries, Store};

const LOCAL: &str = "local-keys";
const CLUSTER: &str = "cluster-keys";

#[derive(Serialize, Deserialize)]
struct LocalValue {
    value: String,
    version: LamportTime,
}

impl LocalValue {
    fn encode(&self) -> Vec<u8> {
        serde_json::to_vec(self).expect("text and numbers have a JSON form")
    }
}

/// The keys as they were last saved.
#[derive(Debug, Default)]
pub(super) struct Keys {
    local: Option<Arc<NodeState>>,
    local_entries: Entries,
    cluster: Option<Arc<ClusterState>>,
}

impl Keys {
    /// Restores the cluster keys. Call this before the snapshot is restored.
    pub(super) fn restore_cluster(store: &Store, node: &mut Node, now: Instant) {
        store.import(".cluster", |bytes| {
            ClusterState::from_bytes(bytes)?;
            let mut batch = Batch::new();
            batch.put(CLUSTER, "", bytes);
            Some(batch)
        });
        let saved = store.load(CLUSTER).into_values().next();
        if let Some(cluster) = saved.and_then(|bytes| ClusterState::from_bytes(&bytes)) {
            node.restore_cluster_state(&cluster, now);
        }
    }

    /// Restores the local keys. Call this after the snapshot is restored.
    pub(super) fn restore_local(&mut self, store: &Store, node: &mut Node, now: Instant) {
        store.import(".state", |bytes| {
            let saved: BTreeMap<String, LocalValue> = serde_json::from_slice(bytes).ok()?;
            let mut batch = Batch::new();
            for (key, value) in saved {
                batch.put(LOCAL, key, value.encode());
            }
            Some(batch)
        });
        self.local_entries = store.load(LOCAL);
        let saved = self.local_entries.iter().filter_map(|(key, bytes)| {
            let LocalValue { value, version } = serde_json::from_slice(bytes).ok()?;
            Some((String::from_utf8(key.clone()).ok()?, value, version))
        });
        if !self.local_entries.is_empty()
            && let Err(error) = node.restore_state(&saved.collect(), now)
        {
            warn!(%error, "starting without the saved key-value state");
        }
    }

    /// Adds what has changed since the last call to `batch`.
    pub(super) fn save(&mut self, node: &Node, batch: &mut Batch) {
        if let Some(local) = changed(&mut self.local, node.own_state()) {
            let entries = local.durable().map(|(key, it)| {
                let (value, version) = (it.text().to_owned(), it.version());
                (key.into(), LocalValue { value, version }.encode())
            });
            batch.update(LOCAL, &mut self.local_entries, entries.collect());
        }
        if let Some(cluster) = changed(&mut self.cluster, node.cluster_state()) {
            batch.put(CLUSTER, "", cluster.to_bytes());
        }
    }
}

/// Updates `saved`, and returns the current state if it is a different one.
fn changed<T>(saved: &mut Option<Arc<T>>, current: Option<Arc<T>>) -> Option<Arc<T>> {
    let current = current?;
    let before = saved.replace(Arc::clone(&current));
    (!before.is_some_and(|before| Arc::ptr_eq(&before, &current))).then_some(current)
}
