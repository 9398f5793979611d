//! `serf why`

use std::process::ExitCode;

use jiff::Timestamp;
use serde::Serialize;

use super::command::{Failure, Run};
use super::output::{Format, say, say_json, say_table};
use super::remote::{Remote, failed_unless_known};
use crate::rpc::protocol::Happening;

/// Shows recent status changes of one or all members and their causes, oldest first. The history is
/// local to the agent and is not persisted.
#[derive(Debug, clap::Parser)]
#[command(name = "serf why")]
pub(super) struct Why {
    /// Output format: text or json
    #[arg(long, default_value = "text")]
    format: String,
    #[command(flatten)]
    remote: Remote,
    /// Name of the member [default: all members]
    node: Vec<String>,
}

#[derive(Serialize)]
struct Story {
    #[serde(skip_serializing_if = "Option::is_none")]
    node: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    status: Option<String>,
    history: Vec<Entry>,
}

#[derive(Serialize)]
struct Entry {
    node: String,
    time: String,
    event: String,
    cause: String,
    count: u64,
    since: String,
}

impl Entry {
    fn new(happening: Happening, node: Option<&str>) -> Self {
        let count = happening.count.max(1);
        let since = match count {
            1 => happening.time,
            _ => happening.since,
        };
        Self {
            node: node.map_or(happening.node, ToOwned::to_owned),
            time: format!("{:.3}", timestamp(happening.time)),
            event: happening.event,
            cause: happening.cause,
            count,
            since: format!("{:.3}", timestamp(since)),
        }
    }

    /// Returns the cells of a row. The name is included only if the rows are about several members.
    fn row(self, named: bool) -> Vec<String> {
        let cause = match self.count {
            1 => self.cause,
            count => {
                let since = since(&self.since, &self.time);
                format!("{} ({count} times since {since})", self.cause)
            }
        };
        let node = named.then_some(self.node);
        let cells = [Some(self.time), node, Some(self.event), Some(cause)];
        cells.into_iter().flatten().collect()
    }
}

fn timestamp(milliseconds: i64) -> Timestamp {
    Timestamp::from_millisecond(milliseconds).unwrap_or_default()
}

/// Formats a time to the minute, and omits its date if the other time has the same.
fn since<'a>(time: &'a str, other: &str) -> &'a str {
    const DATE: usize = "2026-01-31".len();
    const MINUTE: usize = "2026-01-31T12:00".len();
    let minute = time.get(..MINUTE).unwrap_or(time);
    match time.get(..=DATE) == other.get(..=DATE) {
        true => minute.get(DATE + 1..).unwrap_or(minute),
        false => minute,
    }
}

impl Run for Why {
    const FLAGS_ANYWHERE: bool = true;

    async fn run(self) -> Result<ExitCode, Failure> {
        let node = match self.node.as_slice() {
            [] => None,
            [node] if !node.is_empty() => Some(node.as_str()),
            _ => {
                return Err(Failure::Usage(
                    "At most one member name may be specified".to_owned(),
                ));
            }
        };
        let format = Format::parse(&self.format)?;
        let client = self.remote.connect().await?;
        let asked = client.history(node.unwrap_or_default()).await;
        let answer = asked.map_err(failed_unless_known("Error retrieving member history"))?;
        if answer.status.is_empty() && answer.history.is_empty() {
            return Err(Failure::Message(match node {
                Some(node) => {
                    format!("There is no member '{node}', and no history for that name")
                }
                None => "This agent has no history, or is too old to list all members: specify a member name".into(),
            }));
        }
        let entry = |happening| Entry::new(happening, node);
        let story = Story {
            node: node.map(ToOwned::to_owned),
            status: node.map(|_| answer.status),
            history: answer.history.into_iter().map(entry).collect(),
        };
        match format {
            Format::Json => say_json(&story),
            Format::Text => {
                if let (Some(node), Some(status)) = (&story.node, &story.status) {
                    let status = match status.as_str() {
                        "" => "no longer a member",
                        status => status,
                    };
                    say(format_args!("{node} is {status}"));
                }
                let rows = story.history.into_iter().map(|it| it.row(node.is_none()));
                say_table(&rows.collect::<Vec<_>>());
            }
        }
        Ok(ExitCode::SUCCESS)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_event_shows_its_count_and_first_time() {
        let row = |since| {
            let happening = Happening {
                time: 1_764_000_000_000,
                event: "suspected".to_owned(),
                cause: "accused by a".to_owned(),
                count: 40,
                since,
                ..Happening::default()
            };
            Entry::new(happening, Some("b")).row(false).join("  ")
        };
        let end = "2025-11-24T16:00:00.000Z  suspected  accused by a (40 times since ";
        assert_eq!(row(1_763_996_760_000), [end, "15:06)"].concat());
        assert_eq!(row(1_763_910_360_000), [end, "2025-11-23T15:06)"].concat());
    }
}
