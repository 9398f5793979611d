//! The RPC commands for key-value state.

use std::io;
use std::time::Duration;

use serf_tokio::StateChanges;
use tokio::sync::oneshot;

use super::subscription::Output;
use crate::agent::state::{Entry, Wanted};
use crate::rpc::protocol::{SetStateRequest, StateEntry, StateRequest};

impl From<Entry> for StateEntry {
    fn from(entry: Entry) -> Self {
        Self {
            node: entry.node,
            key: entry.key,
            value: Some(entry.value),
            version: entry.version,
        }
    }
}

impl From<StateRequest> for Wanted {
    fn from(request: StateRequest) -> Self {
        let StateRequest {
            nodes,
            prefix,
            newest,
        } = request;
        Self {
            nodes: nodes.unwrap_or_default(),
            cluster: false,
            newest: newest.then(|| prefix.clone()),
            prefix,
        }
    }
}

impl SetStateRequest {
    /// Returns the values' time to live, if they have one.
    pub(super) fn ttl(&self) -> Result<Option<Duration>, String> {
        match u64::try_from(self.ttl) {
            Ok(0) => Ok(None),
            Ok(nanos) => Ok(Some(Duration::from_nanos(nanos))),
            Err(_) => Err("the time to live is negative".to_owned()),
        }
    }
}

/// Sends the current values, then each change, until `stop` fires.
pub(super) async fn watch(
    seq: u64,
    mut changes: StateChanges,
    output: Output,
    mut stop: oneshot::Receiver<()>,
) -> io::Result<()> {
    loop {
        let change = tokio::select! {
            change = changes.next() => change,
            _ = &mut stop => return Ok(()),
        };
        let Ok(change) = change else {
            return Ok(());
        };
        let record = StateEntry {
            node: change.member.to_string(),
            key: change.key,
            value: change.value,
            version: 0,
        };
        output.send(seq, "", Some(&record)).await?;
    }
}
