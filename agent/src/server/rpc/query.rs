//! Sends a client's query and streams the responses.

use std::io;
use std::sync::Arc;
use std::time::Duration;

use serf_core::{Name, QueryParams};
use serf_tokio::{Answer, Answers, Handle, NoAnswer};
use tokio::sync::oneshot;
use tokio::time::Instant;

use super::subscription::Output;
use crate::diagnostics::reachability::Reporter;
use crate::handler::failure::QueryFailures;
use crate::rpc::codec::Bytes;
use crate::rpc::protocol::{QueryRecord, QueryRequest, error, query};
use crate::text;
use crate::text::refusal;

/// The limit on unresponsive members that the end of a query lists.
const MAX_LISTED: usize = 100;

/// The minimum delay between a response and the end of its query. If both are ready, HashiCorp's client
/// may read the end first and discard the response.
const READING: Duration = Duration::from_millis(20);

/// The prefix of Serf's internal queries, and the only one that clients may send.
const INTERNAL: &str = "_serf_";
const PING: &str = "_serf_ping";

/// Returns the reason for a member that did not respond.
pub(crate) fn silent(member: &Name, reporter: &Reporter) -> &'static str {
    if reporter.is_undecryptable(member) {
        "timed out, and its gossip key differs from this agent's (see `serf keys -list`)"
    } else {
        "timed out"
    }
}

/// Returns the reason for a member that declined.
pub(crate) const fn declined(why: NoAnswer) -> &'static str {
    match why {
        NoAnswer::TooLarge => "the response is too large",
        NoAnswer::Unauthorized => "signature missing or refused (see that agent's log)",
        _ => "no handler produced a response",
    }
}

/// Sends a client's query. The error is a message for the client.
pub(crate) async fn ask(handle: &Handle, request: QueryRequest) -> Result<Answers, String> {
    let Bytes(payload) = request.payload.unwrap_or_default();
    let name = request.name;
    tracing::debug!(
        target: "agent",
        "Requesting query send: {name}. Payload: {:?}",
        String::from_utf8_lossy(&payload)
    );
    if name.starts_with(INTERNAL) && !(name == PING && payload.is_empty()) {
        return Err(error::QUERY_PREFIX.to_owned());
    }
    let nodes = request.filter_nodes.unwrap_or_default();
    let nodes: Result<Vec<Name>, _> = nodes.iter().map(|name| Name::new(name)).collect();
    let params = QueryParams {
        filter_nodes: nodes.map_err(|error| error.to_string())?,
        filter_tags: request.filter_tags.unwrap_or_default(),
        request_ack: request.request_ack,
        relay_factor: request.relay_factor,
        // A negative timeout expires at once.
        timeout: (request.timeout != 0)
            .then(|| Duration::from_nanos(u64::try_from(request.timeout).unwrap_or_default())),
    };
    let asked = handle.query(&name, &payload, params).await;
    asked.map_err(|error| refusal::of_call(&error))
}

/// Streams the responses to a query and then its end, unless `stop` fires first.
pub(super) async fn pass_on(
    seq: u64,
    mut answers: Answers,
    failures: Arc<QueryFailures>,
    reporter: Arc<Reporter>,
    output: Output,
    mut stop: oneshot::Receiver<()>,
) -> io::Result<()> {
    let mut missing = Vec::new();
    let mut read = Instant::now();
    loop {
        let answer = tokio::select! {
            answer = answers.next() => answer,
            _ = &mut stop => return Ok(()),
        };
        let Some(answer) = answer else { break };
        let record = match answer {
            Answer::Ack { from } => QueryRecord {
                kind: query::ACK.to_owned(),
                from: from.to_string(),
                payload: None,
            },
            Answer::Response { from, payload } => QueryRecord {
                kind: query::RESPONSE.to_owned(),
                from: from.to_string(),
                payload: (!payload.is_empty()).then(|| Bytes(payload.to_vec())),
            },
            Answer::Declined { from, why } => {
                let reason = failures.reason(answers.query(), &from);
                missing.push(format!(
                    "{from}: {}",
                    reason.as_deref().unwrap_or(declined(why))
                ));
                continue;
            }
            Answer::Silent { members } => {
                for member in members.iter() {
                    let reason = failures.reason(answers.query(), member);
                    let reason = reason.as_deref().unwrap_or(silent(member, &reporter));
                    missing.push(format!("{member}: {reason}"));
                }
                continue;
            }
            other => {
                tracing::debug!(target: "agent.ipc", "No record for {other:?}");
                continue;
            }
        };
        output.send(seq, "", Some(&record)).await?;
        read = Instant::now() + READING;
    }
    tokio::select! {
        () = tokio::time::sleep_until(read) => {}
        _ = &mut stop => return Ok(()),
    }
    if answers.lost() > 0 {
        let lost = text::count(answers.lost(), "answer");
        tracing::warn!(target: "agent.ipc", "Dropped {lost} to a query for a slow client");
    }
    let done = QueryRecord {
        kind: query::DONE.to_owned(),
        payload: (!missing.is_empty()).then(|| Bytes(listed(&missing).into_bytes())),
        ..QueryRecord::default()
    };
    output.send(seq, "", Some(&done)).await
}

/// Returns a line for each member that did not answer, up to a limit.
fn listed(missing: &[String]) -> String {
    let mut lines: Vec<&str> = missing
        .iter()
        .map(String::as_str)
        .take(MAX_LISTED)
        .collect();
    let more = format!("and {} more", missing.len() - lines.len());
    if missing.len() > lines.len() {
        lines.push(&more);
    }
    lines.join("\n")
}
