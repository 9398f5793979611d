//! Joining in the background, and saying why a join failed.

use std::sync::Arc;

use serf_core::StreamFailure;
use serf_tokio::{CallError, JoinError, SeedFailure, SeedFailureReason};

use super::Agent;
use crate::config::Join;
use crate::text;

/// Tries until it works. `Err` when the attempts are used up.
pub(crate) async fn retry(agent: Arc<Agent>, join: Join, replay: bool) -> Result<(), ()> {
    let mut retries = 0;
    let list = join.addrs.join(" ");
    tracing::info!(target: "agent", "Joining cluster...(replay: {replay})");
    tracing::info!(target: "agent", "joining: [{list}] replay: {replay}");
    let again = |error: &JoinError| {
        let why = describe_on_a_line(error);
        if matches!(error, JoinError::Unreachable(_)) && !error.is_transient() {
            tracing::error!(target: "agent", "retry_join has no valid address, exiting: {why}");
            return None;
        }
        if join.max_retries.is_some_and(|max| retries >= max) {
            tracing::error!(target: "agent", "maximum retry join attempts made, exiting: {why}");
            return None;
        }
        retries += 1;
        tracing::warn!(target: "agent", "Join failed: {why}, retrying in {:?}", join.interval);
        Some(join.interval)
    };
    match agent.handle.join_while(&join.addrs, replay, again).await {
        Ok(joined) => {
            let count = joined.contacted.len();
            tracing::info!(target: "agent", "Join completed. Synced with {count} initial agents");
            Ok(())
        }
        // Others see to it that the agent ends.
        Err(JoinError::Call(CallError::Stopped(_))) => std::future::pending().await,
        Err(_) => Err(()),
    }
}

/// The failures of a join, one to a line.
pub(crate) fn describe(error: &JoinError) -> String {
    let JoinError::Unreachable(failures) = error else {
        return error.to_string();
    };
    let mut text = match failures.len() {
        1 => "1 error occurred:\n".to_owned(),
        count => format!("{count} errors occurred:\n"),
    };
    for failure in failures {
        text.push_str(&format!("\t* {}\n", describe_failure(failure)));
    }
    text.push('\n');
    text
}

/// The same for the log, where each message has one line.
pub(super) fn describe_on_a_line(error: &JoinError) -> String {
    let text = describe(error);
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    lines.collect::<Vec<_>>().join(" ")
}

/// In the words that operators know, as far as there are such.
fn describe_failure(failure: &SeedFailure) -> String {
    let SeedFailure { seed, addr, reason } = failure;
    let Some(addr) = addr else {
        return format!("Failed to resolve {seed}: {reason}");
    };
    let ip = addr.ip();
    match reason {
        SeedFailureReason::Exchange(StreamFailure::Refused | StreamFailure::Unreachable) => {
            format!("Failed to join {ip}: dial tcp {addr}: connect: {reason}")
        }
        SeedFailureReason::Exchange(StreamFailure::TimedOut) => {
            format!("Failed to join {ip}: dial tcp {addr}: i/o timeout")
        }
        SeedFailureReason::Exchange(StreamFailure::Reset) => format!(
            "Failed to join {ip}: {addr}: {reason}: the peer may be at its connection limit, or \
             may not be a Serf agent"
        ),
        // The reason may be in the words of a peer.
        _ => format!(
            "Failed to join {ip}: {addr}: {}",
            text::line(&reason.to_string())
        ),
    }
}
