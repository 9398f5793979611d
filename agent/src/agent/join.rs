//! Joining in the background, and the messages for failed joins.

use serf_core::StreamFailure;
use serf_tokio::{CallError, JoinError, SeedFailure, SeedFailureReason};

use super::Agent;
use crate::config::Join;
use crate::text;

/// Configures the seeds of `start_join` and `retry_join`, and joins through the latter. Fails when the
/// attempts are used up.
pub(crate) async fn follow_seeds(
    agent: &Agent,
    start_join: &[String],
    retry_join: &Join,
    replay: bool,
) -> Result<(), ()> {
    // A node that has stopped needs no seeds.
    let _ = agent.handle.set_seeds(start_join, replay).await;
    if !retry_join.addrs.is_empty() {
        retry(agent, retry_join, replay).await?;
        let all = [start_join, &retry_join.addrs].concat();
        let _ = agent.handle.set_seeds(&all, replay).await;
    }
    Ok(())
}

async fn retry(agent: &Agent, join: &Join, replay: bool) -> Result<(), ()> {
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
        // The agent is already shutting down.
        Err(JoinError::Call(CallError::Stopped(_))) => std::future::pending().await,
        Err(_) => Err(()),
    }
}

/// Lists the failures of a join, one per line.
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

/// Lists the failures of a join on a single line, for the log.
pub(super) fn describe_on_a_line(error: &JoinError) -> String {
    let text = describe(error);
    let lines = text.lines().map(str::trim).filter(|line| !line.is_empty());
    lines.collect::<Vec<_>>().join(" ")
}

/// Uses the wording of HashiCorp's agent where it has one.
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
            "Failed to join {ip}: {addr}: {reason}: the peer may be at its connection limit, may \
             have another label, or may not be a Serf agent"
        ),
        // The reason may contain a peer's text.
        _ => format!(
            "Failed to join {ip}: {addr}: {}",
            text::line(&reason.to_string())
        ),
    }
}
