//! Saves and restores the node's local keys and its copy of the cluster keys.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::Deserialize;
use serf_core::{ClusterState, Instant, LamportTime, Node, NodeState, StateValue};
use tracing::warn;

use crate::files::{Entries, Store, Transaction};

/// Each local key, with its [`StateValue`] as JSON.
const LOCAL: &str = "local-keys";

/// Each cluster key, with its [entry](ClusterState::entry).
const CLUSTER: &str = "cluster-keys";

/// A value in the `.state` file of an earlier release.
#[derive(Deserialize)]
struct ReleasedValue {
    value: String,
    version: LamportTime,
}

/// The keys as they were last saved.
#[derive(Debug, Default)]
pub(super) struct Keys {
    local: Option<Arc<NodeState>>,
    local_entries: Entries,
    cluster: Arc<ClusterState>,
}

impl Keys {
    /// Restores the cluster keys. Call this before the snapshot is restored.
    pub(super) fn restore_cluster(&mut self, store: &Store, node: &mut Node, now: Instant) {
        store.import(".cluster", |bytes| {
            let mut transaction = Transaction::new();
            save_cluster(
                &ClusterState::from_bytes(bytes)?,
                &ClusterState::default(),
                &mut transaction,
            );
            Some(transaction)
        });
        let entries: Vec<u8> = store.load(CLUSTER).into_values().flatten().collect();
        self.cluster = Arc::new(ClusterState::from_entries(&entries));
        if !entries.is_empty() {
            node.restore_cluster_state(&self.cluster, now);
        }
    }

    /// Restores the local keys. Call this after the snapshot is restored.
    pub(super) fn restore_local(&mut self, store: &Store, node: &mut Node, now: Instant) {
        store.import(".state", |bytes| {
            let saved: BTreeMap<String, ReleasedValue> = serde_json::from_slice(bytes).ok()?;
            let saved = saved
                .into_iter()
                .map(|(key, it)| (key, it.value, it.version));
            let mut transaction = Transaction::new();
            transaction.update(LOCAL, &mut Entries::new(), local_entries(&saved.collect()));
            Some(transaction)
        });
        self.local_entries = store.load(LOCAL);
        let saved = self.local_entries.iter().filter_map(|(key, bytes)| {
            let value: StateValue = serde_json::from_slice(bytes).ok()?;
            Some((String::from_utf8(key.clone()).ok()?, value))
        });
        if !self.local_entries.is_empty()
            && let Err(error) = node.restore_state(&saved.collect(), now)
        {
            warn!(%error, "starting without the saved key-value state");
        }
    }

    /// Adds what has changed since the last call to `transaction`.
    pub(super) fn save(&mut self, node: &Node, transaction: &mut Transaction) {
        if let Some(local) = node.own_state()
            && self
                .local
                .as_ref()
                .is_none_or(|saved| !Arc::ptr_eq(saved, &local))
        {
            transaction.update(LOCAL, &mut self.local_entries, local_entries(&local));
            self.local = Some(local);
        }
        // A node with a limit of zero has not restored the keys, and must not erase them.
        if node.params().state_size_limit > 0
            && let Some(cluster) = node.cluster_state()
        {
            save_cluster(&cluster, &self.cluster, transaction);
            self.cluster = cluster;
        }
    }
}

fn local_entries(state: &NodeState) -> Entries {
    let encode = |value| serde_json::to_vec(value).expect("text and numbers have a JSON form");
    let values = state.durable();
    values
        .map(|(key, value)| (key.into(), encode(value)))
        .collect()
}

fn save_cluster(state: &ClusterState, saved: &ClusterState, transaction: &mut Transaction) {
    for key in state.changed_since(saved) {
        match state.entry(key) {
            Some(entry) => transaction.put(CLUSTER, key, entry),
            None => transaction.delete(CLUSTER, key),
        }
    }
}

#[cfg(test)]
mod tests {
    use serf_core::{Config, Identity, Name, Params, StateScope, StateWrites};

    use super::*;

    fn node() -> Node {
        let identity = Identity::new(Name::new("a").unwrap(), ([127, 0, 0, 1], 1).into());
        let params = Params::new(Config::local()).unwrap();
        Node::new(identity, params, [0; 32], Instant::ZERO).unwrap()
    }

    fn write(node: &mut Node, scope: StateScope, writes: &StateWrites) {
        node.write_state(scope, writes, Instant::ZERO).unwrap();
    }

    fn saved(keys: &mut Keys, node: &Node) -> Transaction {
        let mut transaction = Transaction::new();
        keys.save(node, &mut transaction);
        transaction
    }

    #[test]
    fn a_write_saves_only_its_own_entries_in_a_stable_format() {
        let mut node = node();
        let mut keys = Keys::default();
        let many = (0..100).fold(StateWrites::new(), |it, n| it.set(n.to_string(), "x"));
        write(&mut node, StateScope::Both, &many);
        saved(&mut keys, &node);
        write(
            &mut node,
            StateScope::Both,
            &StateWrites::new().set("k", "v"),
        );
        let mut expected = Transaction::new();
        let local = r#"{"text":"v","version":3,"expires":null,"is_default":false,"is_copy":true}"#;
        expected.put(LOCAL, "k", local);
        expected.put(CLUSTER, "k", *b"\x0a\x01k\x00\x01\x01\x01a\x01v\x03");
        assert_eq!(
            format!("{:?}", saved(&mut keys, &node)),
            format!("{expected:?}")
        );
        assert!(saved(&mut keys, &node).is_empty());
    }

    #[test]
    fn a_restart_saves_nothing_again_and_keeps_the_scope_of_each_write() {
        let dir = tempfile::tempdir().unwrap();
        let store = Store::open(&dir.path().join("snapshot")).unwrap().unwrap();
        let mut first = node();
        write(
            &mut first,
            StateScope::Local,
            &StateWrites::new().set("own", "1"),
        );
        write(
            &mut first,
            StateScope::Cluster,
            &StateWrites::new().remove("own"),
        );
        write(
            &mut first,
            StateScope::Both,
            &StateWrites::new().set("both", "1"),
        );
        store.write(saved(&mut Keys::default(), &first));
        futures_lite::future::block_on(store.flush()).unwrap();

        let mut node = node();
        let mut keys = Keys::default();
        keys.restore_cluster(&store, &mut node, Instant::ZERO);
        keys.restore_local(&store, &mut node, Instant::ZERO);
        assert_eq!(node.cluster_state(), first.cluster_state());
        assert!(saved(&mut keys, &node).is_empty());
        write(
            &mut node,
            StateScope::Cluster,
            &StateWrites::new().remove("both"),
        );
        let own = node.own_state().unwrap();
        assert_eq!((own.get("own"), own.get("both")), (Some("1"), None));
    }
}
