//! The forms of `serf state` that write.

use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;

use serde_json::{Map, Value};
use serf_core::{ClusterState, StateScope, StateWrites};
use serf_tokio::files::{explain, json_text};

use super::State;
use crate::cli::command::{Failure, read_input};
use crate::cli::output::{complain, say};
use crate::cli::remote::failed_unless_known;
use crate::cluster::catalogue::is_internal;
use crate::discovery::service::ENTRY_OVERHEAD_BYTES;
use crate::rpc::protocol::{StateRequest, error};
use crate::rpc::{Client, ClientError};
use crate::text::duration::GoDuration;

/// The largest input. An export of the largest cluster fits.
const MAX_INPUT: u64 = 256 << 20;

/// The size at which a bulk write starts a new request: half of the default `state_size_limit`.
const REQUEST_SIZE: usize = 32 << 10;

type Values = BTreeMap<String, String>;

impl State {
    /// Handles `-set`, `-set-file` and `-delete`, in one request.
    pub(super) async fn change(self) -> Result<ExitCode, Failure> {
        let ttl = match self.ttl.as_deref().map(str::parse::<GoDuration>) {
            None => None,
            Some(Ok(GoDuration(ttl))) if !ttl.is_zero() => Some(ttl),
            Some(_) => Err("Error: Invalid -ttl (expected a duration, such as 30s)".to_owned())?,
        };
        let set = self.values()?;
        let scope = self.scope();
        let client = self.remote.connect().await?;
        let failed = failed_unless_known("Error changing state");
        let missing = missing(&client, scope, &self.delete).await;
        let missing = missing.map_err(&failed)?;
        let has_effect = !set.is_empty() || missing.len() < self.delete.len();
        // A key that is missing here is still deleted: a node that is out of reach may have it.
        let changed = client.change_state_in(scope, set, self.delete, ttl).await;
        changed.map_err(failed)?;
        if ttl.is_none() {
            warn_unless_saved(&client).await;
        }
        for key in missing {
            complain(format_args!("Nothing to delete: '{key}' was not set"));
        }
        if has_effect {
            say("Successfully updated the state of the agent");
        }
        Ok(ExitCode::SUCCESS)
    }

    pub(super) async fn delete_prefix(&self, prefix: &str) -> Result<ExitCode, Failure> {
        if prefix.is_empty() {
            Err("Error: -delete-prefix is empty, which would delete every key".to_owned())?;
        }
        let client = self.remote.connect().await?;
        let scope = self.scope();
        let failed = failed_unless_known("Error reading state");
        let mut keys = BTreeSet::new();
        if scope != StateScope::Cluster {
            keys = own_keys(&client, prefix).await.map_err(&failed)?;
            keys.retain(|key| !is_internal(key));
        }
        if scope != StateScope::Local {
            let entries = client.cluster_state(&request(prefix)).await;
            keys.extend(entries.map_err(failed)?.into_iter().map(|it| it.key));
        }
        if keys.is_empty() {
            Err(format!("Nothing to delete: no key starts with '{prefix}'"))?;
        }
        let writes: Vec<_> = keys.into_iter().map(|key| (key, None)).collect();
        let deleted = write_all(&client, scope, &writes, "Deleted").await;
        let remembered = ClusterState::REMEMBERED_DELETIONS;
        if scope != StateScope::Local && writes.len() > remembered {
            complain(format_args!(
                "Warning: members remember only the last {remembered} deletions. One that is down or cut \
                 off now will bring the other keys back; repeat this command when it has returned"
            ));
        }
        deleted
    }

    pub(super) async fn import(&self, path: &str) -> Result<ExitCode, Failure> {
        let values = parse(&read(path)?);
        let values = values.map_err(|why| format!("Error: Cannot import {path}: {why}"))?;
        let client = self.remote.connect().await?;
        // Refusing now avoids a partial import.
        let size = size_after(&client, &values).await;
        let (before, after) = size.map_err(failed_unless_known("Error reading state"))?;
        let limit = ClusterState::SIZE_LIMIT;
        if after > limit.max(before) {
            Err(format!(
                "Error: Cannot import {path}: the cluster's keys would take {after} bytes, and the limit is {limit}"
            ))?;
        }
        let writes: Vec<_> = values.into_iter().map(|it| (it.0, Some(it.1))).collect();
        write_all(&client, StateScope::Cluster, &writes, "Imported").await
    }

    const fn scope(&self) -> StateScope {
        match (self.cluster, self.local) {
            (true, _) => StateScope::Cluster,
            (_, true) => StateScope::Local,
            _ => StateScope::Both,
        }
    }

    fn values(&self) -> Result<Values, Failure> {
        let mut writes = StateWrites::new();
        for text in &self.set {
            let (key, value) = pair(text, "-set", "VALUE")?;
            writes = writes.set(key, value);
        }
        let mut stdin_is_read = false;
        for text in &self.set_file {
            let (key, path) = pair(text, "-set-file", "FILE")?;
            if path == "-" {
                if stdin_is_read {
                    Err("Error: Only one -set-file can read standard input".to_owned())?;
                }
                stdin_is_read = true;
            }
            writes = writes.set_bytes(key, &read(path)?);
        }
        let values = writes
            .iter()
            .map(|(key, text, _)| (key, text.unwrap_or_default()));
        let values: Values = values.map(|it| (it.0.into(), it.1.into())).collect();
        // The agent would close the connection on a request of this size, without a reason.
        let size: usize = values.iter().map(|it| size(it.0, it.1)).sum();
        match size < crate::rpc::frame::Limits::REQUEST.bytes {
            true => Ok(values),
            false => Err(format!("Error: {size} bytes exceed state_size_limit"))?,
        }
    }
}

/// Waits for the agent's disk. A failure is only a warning, because peers have the change.
async fn warn_unless_saved(client: &Client) {
    if let Err(ClientError::Server(text)) = client.save_state().await
        && text != error::UNSUPPORTED_COMMAND
    {
        complain(format_args!("Warning: {text}"));
    }
}

/// Splits an argument at its first equals sign.
fn pair<'a>(text: &'a str, flag: &str, value: &str) -> Result<(&'a str, &'a str), String> {
    let pair = text.split_once('=').filter(|(key, _)| !key.is_empty());
    pair.ok_or_else(|| format!("Error: Invalid {flag} '{text}' (expected KEY={value})"))
}

fn read(path: &str) -> Result<Vec<u8>, String> {
    read_input(path, MAX_INPUT).map_err(|error| format!("Error: Cannot read {path}: {error}"))
}

fn parse(bytes: &[u8]) -> Result<Values, String> {
    let text = json_text(bytes).map_err(|error| error.to_string())?;
    let object: Map<_, _> =
        serde_json::from_str(text).map_err(|error| match explain(text, &error) {
            Some(cause) => cause.to_string(),
            None => format!("expected a JSON object as -export writes it: {error}"),
        })?;
    let entry = |(key, value): (String, Value)| match value {
        _ if !(1..=256).contains(&key.len()) => {
            Err(format!("key '{key}' is not 1 to 256 bytes long"))
        }
        Value::String(value) => Ok((key, value)),
        _ => Err(format!(
            "the value of '{key}' is not a string: put it in quotes"
        )),
    };
    object.into_iter().map(entry).collect()
}

fn size(key: &str, value: &str) -> usize {
    key.len() + value.len() + ENTRY_OVERHEAD_BYTES
}

fn request(prefix: &str) -> StateRequest {
    StateRequest {
        prefix: prefix.to_owned(),
        ..StateRequest::default()
    }
}

async fn own_name(client: &Client) -> Result<String, ClientError> {
    let agent = client.stats().await?.remove("agent");
    Ok(agent
        .and_then(|mut it| it.remove("name"))
        .unwrap_or_default())
}

async fn own_keys(client: &Client, prefix: &str) -> Result<BTreeSet<String>, ClientError> {
    let mut request = request(prefix);
    request.nodes = Some(vec![own_name(client).await?]);
    let entries = client.state(&request).await?;
    Ok(entries.into_iter().map(|it| it.key).collect())
}

/// Returns the keys whose deletion has no visible effect.
async fn missing(
    client: &Client,
    scope: StateScope,
    keys: &[String],
) -> Result<Vec<String>, ClientError> {
    let mut own = BTreeSet::new();
    let mut missing = Vec::new();
    if scope != StateScope::Cluster && !keys.is_empty() {
        own = own_keys(client, "").await?;
    }
    for key in keys.iter().filter(|key| !own.contains(*key)) {
        let mut newest = request(key);
        newest.newest = true;
        if scope == StateScope::Local || client.state(&newest).await?.is_empty() {
            missing.push(key.clone());
        }
    }
    Ok(missing)
}

/// Returns the size of the cluster's keys before and after the agent writes `values`.
async fn size_after(client: &Client, values: &Values) -> Result<(usize, usize), ClientError> {
    let writer = own_name(client).await?.len();
    let mut before = 0;
    let mut after = values.iter().map(|it| writer + size(it.0, it.1)).sum();
    for entry in client.cluster_state(&request("")).await? {
        let size = entry.node.len() + size(&entry.key, &entry.value.unwrap_or_default());
        before += size;
        if !values.contains_key(&entry.key) {
            after += size;
        }
    }
    Ok((before, after))
}

/// Writes any number of keys in several requests, and reports how many. `None` deletes a key.
async fn write_all(
    client: &Client,
    scope: StateScope,
    writes: &[(String, Option<String>)],
    verb: &str,
) -> Result<ExitCode, Failure> {
    let mut done = 0;
    let mut request_size = REQUEST_SIZE;
    let total = writes.len();
    while done < total {
        let mut set = Values::new();
        let mut delete = Vec::new();
        let mut bytes = 0;
        for (index, (key, value)) in writes[done..].iter().enumerate() {
            bytes += size(key, value.as_deref().unwrap_or_default());
            if index > 0 && bytes > request_size {
                break;
            }
            match value {
                Some(value) => set.extend([(key.clone(), value.clone())]),
                None => delete.push(key.clone()),
            }
        }
        let count = set.len() + delete.len();
        match client.change_state_in(scope, set, delete, None).await {
            Ok(()) => done += count,
            // The agent's `state_size_limit` may be lower. A refused request changes nothing.
            Err(ClientError::Server(_)) if count > 1 => request_size /= 2,
            Err(error) => Err(format!(
                "{verb} {done} of {total} keys, then failed at '{}': {error}",
                writes[done].0
            ))?,
        }
    }
    warn_unless_saved(client).await;
    say(format_args!(
        "{verb} {total} key{}",
        if total == 1 { "" } else { "s" }
    ));
    Ok(ExitCode::SUCCESS)
}
