//! Reading, watching and writing key-value state, for RPC and HTTP.

use std::collections::BTreeMap;
use std::time::Duration;

use serf_tokio::{Handle, StateChanges, StateScope, StateValue, StateWrites, States, Stopped};

use crate::rpc::protocol::StateEntry;
use crate::text::refusal;

/// A selection of entries.
#[derive(Debug, Clone, Default)]
pub(crate) struct Wanted {
    /// The members; empty selects all.
    pub(crate) nodes: Vec<String>,
    /// The prefix of the keys.
    pub(crate) prefix: String,
    /// Selects only the newest value of this key.
    pub(crate) newest: Option<String>,
    /// Lists the cluster's keys instead of the members'. `nodes` then selects their writers.
    pub(crate) cluster: bool,
}

impl Wanted {
    /// Returns the entries, sorted by member and key; the cluster's by key.
    pub(crate) fn find(&self, states: &States) -> Vec<StateEntry> {
        let entry = |node: &str, key: &str, value: &StateValue| StateEntry {
            node: node.to_owned(),
            key: key.to_owned(),
            value: Some(value.text().to_owned()),
            version: value.version().get(),
        };
        if let Some(key) = &self.newest {
            let newest = states.newest(key).into_iter();
            return newest.map(|(node, it)| entry(&node, key, &it)).collect();
        }
        let selected = |node: &str| self.nodes.is_empty() || self.nodes.iter().any(|it| it == node);
        if self.cluster {
            let cluster = states.cluster();
            let wanted = cluster
                .with_prefix(&self.prefix)
                .filter(|(_, (node, _))| selected(node));
            return wanted
                .map(|(key, (node, value))| entry(node, key, value))
                .collect();
        }
        let all = states.all();
        let snapshot = states.snapshot();
        let mut found = Vec::new();
        for (node, state) in &*all {
            if selected(node) {
                let wanted = state.iter().filter(|(key, _)| {
                    key.starts_with(&self.prefix) && !snapshot.is_deleted(node, key)
                });
                found.extend(wanted.map(|(key, value)| entry(node, key, value)));
            }
        }
        found
    }
}

/// Deletes and sets keys in one write. A key that is in both is set.
pub(crate) async fn change_state(
    node: &Handle,
    scope: StateScope,
    set: BTreeMap<String, String>,
    delete: Vec<String>,
    ttl: Option<Duration>,
) -> Result<(), String> {
    let writes = delete
        .into_iter()
        .fold(StateWrites::new().ttl(ttl), StateWrites::remove);
    let writes = set
        .into_iter()
        .fold(writes, |writes, (key, value)| writes.set(key, value));
    let written = node.write_state(scope, writes).await;
    written.map(drop).map_err(|error| refusal::of_call(&error))
}

/// Watches the cluster's keys, or else the members'.
pub(crate) async fn watch_state(
    node: &Handle,
    cluster: bool,
    prefix: &str,
) -> Result<StateChanges, Stopped> {
    if cluster {
        node.watch_cluster_state(prefix).await
    } else {
        node.watch_state(prefix).await
    }
}

/// Applies the configured defaults if they have changed, and logs those that a set value overrides.
pub(crate) async fn configure_state(
    node: &Handle,
    before: &BTreeMap<String, String>,
    now: &BTreeMap<String, String>,
) -> Result<(), String> {
    if before == now {
        return Ok(());
    }
    let set = node.set_state_defaults(now.clone()).await;
    set.map_err(|error| refusal::of_call(&error))?;
    let states = node.states().await.map_err(|it| it.to_string())?;
    let cluster = states.cluster();
    let own = node
        .state(node.name())
        .await
        .map_err(|it| it.to_string())?
        .unwrap_or_default();
    for (key, default) in now {
        let overridden = |it: &StateValue| it.text() != default || cluster.supersedes(key, it);
        if own.value(key).is_some_and(overridden) {
            tracing::info!(target: "agent", "State key {key:?} was set or deleted, which overrides its configured default");
        }
    }
    Ok(())
}
