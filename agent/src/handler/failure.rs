//! Tells the sender of a query why a handler has failed. The protocol can say only that there is no response.
//!
//! The report is a direct request, whose reply is awaited before the query is declined. So the sender has the
//! report by the time that it needs it.

use std::collections::VecDeque;
use std::sync::Mutex;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use serf_core::{Member, Name, Query, QueryKey};
use serf_tokio::Handle;

use crate::system::secrets;
use crate::system::sync::lock;
use crate::text;

/// Starts the payload of a report, after the prefix of all requests between agents.
pub(crate) const REQUEST_PREFIX: &[u8] = b"failed\n";

/// The first release whose agents take direct requests.
const SINCE: [u32; 3] = [0, 1, 6];

/// How long a report may hold up the next handler.
const TIMEOUT: Duration = Duration::from_secs(1);

/// The length of a report's text, in characters.
const MAX_CHARS: usize = 240;

/// The reports that wait for their queries to be declined.
const MAX_KEPT: usize = 1024;

#[derive(Debug, Serialize, Deserialize)]
struct Report {
    query: QueryKey,
    text: String,
}

/// Returns whether a member's release takes the direct requests of agents.
pub(crate) fn is_known_to(member: &Member) -> bool {
    let numbers: Result<Vec<u32>, _> = member.release().split('.').map(str::parse).collect();
    numbers.is_ok_and(|numbers| numbers.as_slice() >= SINCE.as_slice())
}

/// Sends how a handler has ended, and the last line of its output.
pub(super) async fn report(node: &Handle, query: &Query, failure: &str, output: &str) {
    let members = node.members().await.unwrap_or_default();
    let mut members = members.iter();
    let sender = members.find(|it| Some(it.name()) == query.source_name.as_ref());
    let Some(sender) = sender.filter(|sender| is_known_to(sender)) else {
        return;
    };
    let text = match secrets::redact(output).trim_end().lines().next_back() {
        Some(line) => format!("{failure}: {line}"),
        None => failure.to_owned(),
    };
    let report = Report {
        query: query.key,
        text: text.chars().take(MAX_CHARS).collect(),
    };
    let mut payload = [Handle::AGENT_REQUEST_PREFIX, REQUEST_PREFIX].concat();
    serde_json::to_writer(&mut payload, &report).expect("plain data has a JSON form");
    // If this report is lost, the query's sender still learns that there is no response.
    let _ = node.request(sender.name(), &payload, TIMEOUT).await;
}

/// The latest reports about this agent's queries.
#[derive(Debug, Default)]
pub(crate) struct QueryFailures(Mutex<VecDeque<(Name, Report)>>);

impl QueryFailures {
    pub(crate) fn record(&self, from: &Name, json: &[u8]) {
        let Ok(mut report) = serde_json::from_slice::<Report>(json) else {
            return;
        };
        let text: String = report.text.chars().take(MAX_CHARS).collect();
        report.text = text::line(&text).into_owned();
        let mut reports = lock(&self.0);
        if reports.len() == MAX_KEPT {
            reports.pop_front();
        }
        reports.push_back((from.clone(), report));
    }

    /// Returns why a member has not responded to a query, if it has reported that its handler failed.
    pub(crate) fn reason(&self, query: QueryKey, member: &Name) -> Option<String> {
        let reports = lock(&self.0);
        let mut reports = reports.iter().rev();
        let (_, report) = reports.find(|(from, report)| report.query == query && from == member)?;
        Some(format!("its handler failed: {}", report.text))
    }
}
