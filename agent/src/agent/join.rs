//! Joining in the background, and the messages for failed joins.

use serf_core::StreamFailure;
use serf_tokio::{CallError, JoinError, SeedFailure, SeedFailureReason};
use tokio::time::sleep;

use super::Agent;
use crate::config::Join;
use crate::seeds::SeedList;
use crate::sync::lock;
use crate::text;

/// How much less often sources of seeds are asked while the agent has a peer. Cloud APIs limit their rate.
const SLOW_REFRESH_FACTOR: u32 = 10;

/// Joins through `retry_seeds`, and keeps the node's seeds up to date while any of them can change.
/// `start_seeds` have been joined. Fails when the attempts are used up.
pub(crate) async fn follow_seeds(
    agent: &Agent,
    mut start_seeds: SeedList,
    mut retry_seeds: SeedList,
    policy: &Join,
    replay: bool,
) -> Result<(), ()> {
    // A node that has stopped needs no seeds.
    let _ = agent
        .handle
        .set_seeds(&start_seeds.addresses(), replay)
        .await;
    if !retry_seeds.is_empty() {
        retry(agent, &start_seeds, &mut retry_seeds, policy, replay).await?;
    }
    if is_alone(agent).await {
        agent.note_first_member();
    }
    loop {
        set_seeds(agent, [&start_seeds, &retry_seeds], replay).await;
        if !start_seeds.is_dynamic() && !retry_seeds.is_dynamic() {
            return Ok(());
        }
        for _ in 0..SLOW_REFRESH_FACTOR {
            sleep(policy.interval).await;
            if is_alone(agent).await {
                break;
            }
        }
        start_seeds.refresh().await;
        retry_seeds.refresh().await;
    }
}

async fn is_alone(agent: &Agent) -> bool {
    agent.handle.stats().await.is_ok_and(|it| it.alive <= 1)
}

async fn set_seeds(agent: &Agent, lists: [&SeedList; 2], replay: bool) {
    let all = lists.map(SeedList::addresses).concat();
    lock(&agent.seeds).clone_from(&all);
    // A node that has stopped needs no seeds.
    let _ = agent.handle.set_seeds(&all, replay).await;
}

async fn retry(
    agent: &Agent,
    start_seeds: &SeedList,
    seeds: &mut SeedList,
    policy: &Join,
    replay: bool,
) -> Result<(), ()> {
    let list = policy.addrs.join(" ");
    tracing::info!(target: "agent", "Joining cluster...(replay: {replay})");
    tracing::info!(target: "agent", "joining: [{list}] replay: {replay}");
    let mut retries = 0;
    loop {
        let is_current = seeds.refresh().await;
        // The node redials these between two attempts.
        set_seeds(agent, [start_seeds, seeds], replay).await;
        let addresses = seeds.addresses();
        let error = match agent.handle.join_while(&addresses, replay, |_| None).await {
            Ok(joined) => {
                let count = joined.contacted.len();
                tracing::info!(target: "agent", "Join completed. Synced with {count} initial agents");
                return Ok(());
            }
            // The agent is already shutting down.
            Err(JoinError::Call(CallError::Stopped(_))) => std::future::pending().await,
            Err(error) => error,
        };
        let why = describe_on_a_line(&error);
        let is_malformed = matches!(error, JoinError::Unreachable(_)) && !error.is_transient();
        if is_malformed && !seeds.is_dynamic() {
            tracing::error!(target: "agent", "retry_join has no valid address, exiting: {why}");
            return Err(());
        }
        if policy.max_retries.is_some_and(|max| retries >= max) {
            tracing::error!(target: "agent", "maximum retry join attempts made, exiting: {why}");
            return Err(());
        }
        if is_current && (addresses.is_empty() || resolves_to_nothing(&error)) {
            agent.note_first_member();
        }
        retries += 1;
        tracing::warn!(target: "agent", "Join failed: {why}, retrying in {:?}", policy.interval);
        sleep(policy.interval).await;
    }
}

/// Returns whether no seed has an address, as with a service that has no endpoint yet.
fn resolves_to_nothing(error: &JoinError) -> bool {
    let is_unresolved = |it: &SeedFailure| matches!(it.reason, SeedFailureReason::Unresolved(_));
    matches!(error, JoinError::Unreachable(failures) if failures.iter().all(is_unresolved))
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
