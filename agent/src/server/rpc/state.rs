//! The RPC commands for key-value state.

use std::io;

use serf_tokio::StateChanges;
use tokio::sync::oneshot;

use super::subscription::Output;
use crate::rpc::protocol::StateEntry;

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
