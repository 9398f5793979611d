//! `serf query`

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use regex::Regex;
use serde::Serialize;

use super::command::{Failure, Run, interrupts};
use super::output::{Format, complain, say, say_bytes, say_json};
use super::remote::{Remote, failed, name_and_payload, tags};
use super::sign::Sign;
use crate::rpc::Client;
use crate::rpc::codec::Bytes;
use crate::rpc::protocol::{QueryRecord, QueryRequest, query};
use crate::security::signing::{Kind, Message};
use crate::text::duration::GoDuration;

/// Sends a query and prints the responses until all members have answered or it times out. Members
/// that did not answer are listed on standard error.
#[derive(Debug, clap::Parser)]
#[command(name = "serf query")]
pub(super) struct Query {
    /// Output format: text (streamed) or json (printed at the end)
    #[arg(long, default_value = "text")]
    format: String,
    /// Ask only this member; repeatable
    #[arg(long, value_name = "NAME")]
    node: Vec<String>,
    /// Ask only members with a matching tag; repeatable
    #[arg(long, value_name = "KEY=REGEX")]
    tag: Vec<String>,
    /// How long to wait for responses [default: scales with the cluster size]
    #[arg(long, value_name = "DURATION")]
    timeout: Option<GoDuration>,
    /// Exit with status 1 unless every addressed member responds: all live members that match the
    /// filters, and all that -node names
    #[arg(long)]
    require_all: bool,
    /// Do not ask for acknowledgements
    #[arg(long)]
    no_ack: bool,
    /// Number of other members that relay each response, 0 to 255
    #[arg(
        long,
        value_name = "COUNT",
        default_value_t = 0,
        allow_negative_numbers = true
    )]
    relay_factor: i64,
    #[command(flatten)]
    sign: Sign,
    #[command(flatten)]
    remote: Remote,
    /// Query name and optional payload
    #[arg(value_names = ["NAME", "PAYLOAD"], num_args = 0..)]
    args: Vec<String>,
}

/// The output in JSON format.
#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Answers {
    /// Null if empty, as in HashiCorp's output.
    acks: Option<Vec<String>>,
    responses: BTreeMap<String, String>,
}

impl Run for Query {
    async fn run(self) -> Result<ExitCode, Failure> {
        let (name, payload) = name_and_payload("A query", &self.args)?;
        let relay_factor = u8::try_from(self.relay_factor)
            .map_err(|_| "Relay factor must be between 0 and 255".to_owned())?;
        let format =
            Format::parse(&self.format).map_err(|_| format!("Invalid format: {}", self.format))?;
        let tags = tags(&self.tag)?;
        let timeout = self.timeout.unwrap_or_default().0.as_nanos();
        let client = self.remote.connect().await?;
        let nodes = self.node.iter().map(String::as_str).collect();
        let message = Message {
            kind: Kind::Query { nodes, tags: &tags },
            name,
            payload: payload.as_bytes(),
        };
        let payload = self.sign.payload(&client, &message).await?;
        let mut addressed = match self.require_all {
            true => addressed(&client, &self.node, &tags).await?,
            false => BTreeSet::new(),
        };
        let request = QueryRequest {
            filter_nodes: (!self.node.is_empty()).then(|| self.node.clone()),
            filter_tags: (!tags.is_empty()).then_some(tags),
            request_ack: !self.no_ack,
            relay_factor,
            timeout: i64::try_from(timeout).unwrap_or(i64::MAX),
            name: name.to_owned(),
            payload: Some(Bytes(payload)),
        };
        // Catch SIGINT before the query has any effect. A shell's background job would otherwise ignore it.
        let mut interrupts = interrupts()?;
        let asked = tokio::select! {
            asked = client.query(&request) => asked,
            _ = interrupts.recv() => return Ok(ExitCode::FAILURE),
        };
        let mut replies = asked.map_err(self.sign.failed("Error sending query"))?;
        if format == Format::Text {
            say(format_args!("Query '{name}' dispatched"));
        }
        let mut answers = Answers::default();
        let mut acks = 0;
        let collecting = async {
            while let Some(record) = replies.next().await {
                let record = record.map_err(failed("Error receiving answers"))?;
                match format {
                    Format::Text => show(&record),
                    Format::Json if record.kind == query::ACK => {
                        let acks = answers.acks.get_or_insert_default();
                        acks.push(record.from.clone());
                    }
                    Format::Json => {}
                }
                addressed.insert(record.from.clone());
                if record.kind == query::ACK {
                    acks += 1;
                } else {
                    let payload = String::from_utf8_lossy(answer(&record)).into_owned();
                    answers.responses.insert(record.from, payload);
                }
            }
            Ok::<_, Failure>(())
        };
        tokio::select! {
            over = collecting => over?,
            _ = interrupts.recv() => return Ok(ExitCode::FAILURE),
        }
        match format {
            Format::Json => say_json(&answers),
            Format::Text => {
                if !self.no_ack {
                    say(format_args!("Total Acks: {acks}"));
                }
                say(format_args!("Total Responses: {}", answers.responses.len()));
            }
        }
        // On standard error, because scripts parse standard output.
        if format == Format::Text || self.require_all {
            for missing in replies.missing().lines() {
                complain(format_args!("No answer from {missing}"));
            }
        }
        if !self.require_all {
            return Ok(ExitCode::SUCCESS);
        }
        let total = addressed.len();
        addressed.retain(|name| !answers.responses.contains_key(name));
        match Vec::from_iter(addressed).as_slice() {
            _ if total == 0 => complain("Error: no live member matches the filters"),
            [] if replies.missing().is_empty() => return Ok(ExitCode::SUCCESS),
            [] => complain("Error: a member that joined meanwhile did not respond"),
            silent => {
                let count = silent.len();
                let names = silent.join(", ");
                complain(format_args!(
                    "Error: {count} of {total} members did not respond: {names}"
                ));
            }
        }
        Ok(ExitCode::FAILURE)
    }
}

/// Returns the members that must respond. The client decides this because HashiCorp's agent does not
/// report missing responses, and no agent reports a named member that is absent.
async fn addressed(
    client: &Client,
    nodes: &[String],
    tags: &BTreeMap<String, String>,
) -> Result<BTreeSet<String>, Failure> {
    let mut members = client
        .members()
        .await
        .map_err(failed("Error sending query"))?;
    let mut addressed = BTreeSet::from_iter(nodes.iter().cloned());
    if nodes.is_empty() {
        members.retain(|member| member.status == "alive");
        addressed.extend(members.iter().map(|member| member.name.clone()));
    }
    for (key, pattern) in tags {
        let pattern = Regex::new(&serf_core::pattern::rewrite(pattern))
            .map_err(|error| format!("Error: Invalid pattern for tag '{key}': {error}"))?;
        for member in &members {
            if !pattern.is_match(member.tags.get(key).map_or("", String::as_str)) {
                addressed.remove(&member.name);
            }
        }
    }
    Ok(addressed)
}

fn answer(record: &QueryRecord) -> &[u8] {
    record.payload.as_ref().map_or(&[], |bytes| &bytes.0)
}

fn show(record: &QueryRecord) {
    let from = &record.from;
    match record.kind.as_str() {
        query::ACK => say(format_args!("Ack from '{from}'")),
        _ => {
            let payload = answer(record);
            let payload = payload.strip_suffix(b"\n").unwrap_or(payload);
            say_bytes(&format!("Response from '{from}': "), payload);
        }
    }
}
