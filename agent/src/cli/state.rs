//! `serf state`

use std::collections::BTreeMap;
use std::process::ExitCode;

use serde::Serialize;
use serf_core::StateScope;

use super::command::{Failure, Run};
use super::output::{Format, complain_lines, say, say_bytes, say_json};
use super::remote::{Remote, failed_unless_known};
use crate::duration::GoDuration;
use crate::rpc::codec::Decode;
use crate::rpc::protocol::{StateEntry, StateRequest};
use crate::text;

/// Gets, sets, lists or watches key-value state. A write changes both the cluster's key and the
/// agent's own, unless it has a TTL. The last writer wins: this is not a lock.
#[derive(Debug, clap::Parser)]
#[command(name = "serf state")]
pub(super) struct State {
    /// Key to set; repeatable
    #[arg(long, value_name = "KEY=VALUE")]
    set: Vec<String>,
    /// Time to live of the keys being set, such as 30s
    #[arg(long, value_name = "TIME")]
    ttl: Option<String>,
    /// Key to delete; repeatable
    #[arg(long, value_name = "KEY")]
    delete: Vec<String>,
    /// Print only the newest value of this key
    #[arg(long, value_name = "KEY")]
    get: Option<String>,
    /// Stream changes until interrupted; a removed key has no value
    #[arg(long)]
    watch: bool,
    /// List, watch or write only the cluster's keys, which outlive their writer
    #[arg(long)]
    cluster: bool,
    /// Write only the agent's own keys, which go when it does
    #[arg(long)]
    local: bool,
    /// Only the state of this member; repeatable
    #[arg(long, value_name = "NAME")]
    node: Vec<String>,
    /// Output format: text or json
    #[arg(long, default_value = "text")]
    format: String,
    #[command(flatten)]
    remote: Remote,
    /// Only keys with this prefix
    prefix: Vec<String>,
}

#[derive(Serialize)]
struct Shown {
    node: String,
    key: String,
    /// None if the key is gone.
    value: Option<String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<u64>,
}

impl From<StateEntry> for Shown {
    fn from(entry: StateEntry) -> Self {
        Self {
            node: entry.node,
            key: entry.key,
            value: entry.value,
            version: (entry.version > 0).then_some(entry.version),
        }
    }
}

impl Shown {
    /// Fields with a tab between them, each on its line whatever is in it.
    fn row(&self) -> String {
        let fields = [&self.node, &self.key].into_iter().chain(&self.value);
        let fields: Vec<_> = fields.map(|field| text::line(field)).collect();
        fields.join("\t")
    }
}

impl Run for State {
    const FLAGS_ANYWHERE: bool = true;

    async fn run(self) -> Result<ExitCode, Failure> {
        let prints_value = self.get.is_some();
        match self.execute().await {
            // A script would take anything on standard output for the value.
            Err(Failure::Message(text) | Failure::Usage(text)) if prints_value => {
                complain_lines(text);
                Ok(ExitCode::FAILURE)
            }
            outcome => outcome,
        }
    }
}

impl State {
    async fn execute(self) -> Result<ExitCode, Failure> {
        let format = Format::parse(&self.format)?;
        let changes = !self.set.is_empty() || !self.delete.is_empty();
        let reads = self.watch || self.get.is_some() || !self.prefix.is_empty();
        if changes && (reads || !self.node.is_empty()) {
            let text = "-set and -delete cannot be combined with options that read state";
            return Err(Failure::Usage(text.to_owned()));
        }
        if self.local && (self.cluster || !changes) {
            let text = "-local requires -set or -delete, and cannot be combined with -cluster";
            return Err(Failure::Usage(text.to_owned()));
        }
        if self.ttl.is_some() && self.set.is_empty() {
            return Err(Failure::Usage("-ttl requires -set".to_owned()));
        }
        if self.prefix.len() > 1 || (self.get.is_some() && (self.watch || !self.prefix.is_empty()))
        {
            return Err(Failure::Usage("Too many arguments".to_owned()));
        }
        if changes {
            return self.change().await;
        }
        let client = self.remote.connect().await?;
        let request = StateRequest {
            nodes: Some(self.node.clone()),
            newest: self.get.is_some(),
            prefix: match &self.get {
                Some(key) => key.clone(),
                None => self.prefix.concat(),
            },
        };
        let failed = failed_unless_known("Error reading state");
        if self.watch {
            let changes = if self.cluster {
                client.watch_cluster_state(&request.prefix).await
            } else {
                client.watch_state(&request.prefix).await
            };
            let mut changes = changes.map_err(failed)?;
            while let Some(record) = changes.next().await {
                let entry = StateEntry::decode(record);
                let entry = entry.map_err(|error| Failure::Message(error.to_string()))?;
                if self.node.is_empty() || self.node.contains(&entry.node) {
                    let shown = Shown::from(entry);
                    match format {
                        Format::Text => say(shown.row()),
                        Format::Json => say_json(&shown),
                    }
                }
            }
            return Err(Failure::Message("The agent has exited".to_owned()));
        }
        let entries = if self.cluster {
            client.cluster_state(&request).await
        } else {
            client.state(&request).await
        };
        let entries = entries.map_err(failed)?;
        if let Some(key) = &self.get {
            let value = entries.into_iter().find_map(|entry| entry.value);
            let Some(value) = value else {
                return Err(Failure::Message(format!("No member has the key '{key}'")));
            };
            say_bytes("", value.as_bytes());
            return Ok(ExitCode::SUCCESS);
        }
        let entries: Vec<Shown> = entries.into_iter().map(Shown::from).collect();
        match format {
            Format::Json => say_json(&entries),
            Format::Text => entries.iter().for_each(|entry| say(entry.row())),
        }
        Ok(ExitCode::SUCCESS)
    }
}

/// Reads keys in the form `KEY=VALUE`, split at the first equals sign.
fn pairs(texts: &[String]) -> Result<BTreeMap<String, String>, Failure> {
    let pair = |text: &String| match text.split_once('=') {
        Some((key, value)) if !key.is_empty() => Ok((key.to_owned(), value.to_owned())),
        _ => {
            let text = format!("Error: Invalid -set '{text}' (expected KEY=VALUE)");
            Err(Failure::Message(text))
        }
    };
    texts.iter().map(pair).collect()
}

impl State {
    async fn change(self) -> Result<ExitCode, Failure> {
        let ttl = match self.ttl.as_deref().map(str::parse::<GoDuration>) {
            None => None,
            Some(Ok(GoDuration(ttl))) if !ttl.is_zero() => Some(ttl),
            Some(_) => {
                let text = "Error: Invalid -ttl (expected a duration, such as 30s)";
                return Err(Failure::Message(text.to_owned()));
            }
        };
        let set = pairs(&self.set)?;
        let client = self.remote.connect().await?;
        let scope = if self.cluster {
            StateScope::Cluster
        } else if self.local {
            StateScope::Local
        } else {
            StateScope::Both
        };
        let changed = client.change_state_in(scope, set, self.delete, ttl).await;
        changed.map_err(failed_unless_known("Error changing state"))?;
        say("Successfully updated the state of the agent");
        Ok(ExitCode::SUCCESS)
    }
}
