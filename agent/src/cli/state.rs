//! `serf state`

mod write;

use std::collections::BTreeMap;
use std::process::ExitCode;

use serde::Serialize;

use super::command::{Failure, Run};
use super::output::{Format, complain_lines, say, say_bytes, say_json};
use super::remote::{Remote, failed_unless_known, lag, warn_of_lag};
use crate::cluster::catalogue::ROLLOUT_PREFIX;
use crate::rpc::Client;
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
    /// Key to set to the exact contents of a file, or of standard input for -; repeatable
    #[arg(long, value_name = "KEY=FILE")]
    set_file: Vec<String>,
    /// Time to live of the keys being set, such as 30s
    #[arg(long, value_name = "TIME")]
    ttl: Option<String>,
    /// Key to delete; repeatable
    #[arg(long, value_name = "KEY")]
    delete: Vec<String>,
    /// Delete all keys with this prefix
    #[arg(long, value_name = "PREFIX")]
    delete_prefix: Option<String>,
    /// Print the cluster's keys as a JSON object
    #[arg(long)]
    export: bool,
    /// Set the cluster keys of a file that -export wrote, or of standard input for -
    #[arg(long, value_name = "FILE")]
    import: Option<String>,
    /// Print only the newest value of this key
    #[arg(long, value_name = "KEY")]
    get: Option<String>,
    /// Stream changes until interrupted; a removed key has no value
    #[arg(long)]
    watch: bool,
    /// List, watch or write only the cluster's keys, which outlive their writer
    #[arg(long)]
    cluster: bool,
    /// Write only the agent's own keys, which last as long as it does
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
    /// `None` if the key was removed.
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
    /// Returns one line of tab-separated, escaped fields.
    fn row(&self) -> String {
        let fields = [&self.node, &self.key].into_iter().chain(&self.value);
        let fields: Vec<_> = fields.map(|field| text::line(field)).collect();
        fields.join("\t")
    }
}

impl Run for State {
    const FLAGS_ANYWHERE: bool = true;

    async fn run(self) -> Result<ExitCode, Failure> {
        let prints_value = self.get.is_some() || self.export;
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
    fn check_usage(&self) -> Result<(), &'static str> {
        let sets = !self.set.is_empty() || !self.set_file.is_empty();
        let changes = sets || !self.delete.is_empty();
        let forms = [changes, self.delete_prefix.is_some(), self.import.is_some()];
        let writes = forms.iter().filter(|it| **it).count();
        let single = self.watch || self.get.is_some();
        let reads = single || self.export || !self.prefix.is_empty() || !self.node.is_empty();
        Err(if writes > 1 {
            "-import and -delete-prefix cannot be combined with other writes"
        } else if writes > 0 && reads {
            "-set, -delete and -import cannot be combined with options that read state"
        } else if self.local && (self.cluster || writes == 0 || self.import.is_some()) {
            "-local requires -set or -delete, and cannot be combined with -cluster"
        } else if self.ttl.is_some() && !sets {
            "-ttl requires -set"
        } else if self.export && single {
            "-export cannot be combined with -get or -watch"
        } else if self.prefix.len() > 1
            || self.get.is_some() && (self.watch || !self.prefix.is_empty())
        {
            "Too many arguments"
        } else {
            return Ok(());
        })
    }

    async fn execute(self) -> Result<ExitCode, Failure> {
        let format = Format::parse(&self.format)?;
        self.check_usage()
            .map_err(|text| Failure::Usage(text.to_owned()))?;
        if let Some(path) = &self.import {
            return self.import(path).await;
        } else if let Some(prefix) = &self.delete_prefix {
            return self.delete_prefix(prefix).await;
        } else if self.set.len() + self.set_file.len() + self.delete.len() > 0 {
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
        let entries = if self.export {
            Ok(export(&client, &request).await?)
        } else if self.cluster {
            client.cluster_state(&request).await
        } else {
            client.state(&request).await
        };
        let entries = entries.map_err(failed)?;
        if entries.is_empty() && !self.export {
            warn_of_lag(&client).await;
        }
        if let Some(key) = &self.get {
            let value = entries.into_iter().find_map(|entry| entry.value);
            let Some(value) = value else {
                return Err(Failure::Message(format!("No member has the key '{key}'")));
            };
            say_bytes("", value.as_bytes());
            return Ok(ExitCode::SUCCESS);
        }
        let prefix = &request.prefix;
        if entries.is_empty() && prefix.contains('=') {
            Err(format!(
                "No key starts with '{prefix}'. To set a key, use -set {prefix}"
            ))?;
        }
        if self.export {
            let values = entries.into_iter().map(|it| (it.key, it.value));
            say_json(&values.collect::<BTreeMap<_, _>>());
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

/// Returns the cluster's keys, unless the agent may lack them. An export often replaces a backup.
async fn export(client: &Client, request: &StateRequest) -> Result<Vec<StateEntry>, Failure> {
    let failed = failed_unless_known("Error reading state");
    // This request waits for an agent that is catching up, so the statistics are final.
    client.cluster_state(request).await.map_err(&failed)?;
    let stats = client.stats().await.map_err(&failed)?;
    if let Some(lag) = lag(&stats) {
        Err(format!(
            "Error: Cannot export: {lag}. `serf state -cluster` lists what it has"
        ))?;
    }
    let mut entries = client.cluster_state(request).await.map_err(&failed)?;
    // An import would bring back old roll-outs, and overwrite the verdicts of current ones.
    entries.retain(|entry| !entry.key.starts_with(ROLLOUT_PREFIX));
    let members = stats.get("serf").and_then(|it| it.get("members"));
    if entries.is_empty() && members.is_some_and(|count| count == "1") {
        Err(
            "Error: Cannot export: this agent has no such keys, and has not joined a cluster"
                .to_owned(),
        )?;
    }
    Ok(entries)
}
