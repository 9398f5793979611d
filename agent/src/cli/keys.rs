//! `serf keys`

use std::collections::BTreeMap;
use std::mem;
use std::process::ExitCode;

use serde::Serialize;
use serde_json::json;

use super::command::{Failure, Run};
use super::output::{Format, complain, fail, say, say_json, say_table};
use super::remote::{Remote, failed_unless_known};
use crate::rpc::client::KeyFailure;
use crate::rpc::protocol::{KeyResponse, RotateKeyResponse};

/// Changes the encryption keys of all members. `-rotate` installs a new key, uses it, and removes the old
/// one. Each operation exits with status 0 only if it succeeded on every live member.
#[derive(Debug, clap::Parser)]
#[command(name = "serf keys")]
pub(super) struct Keys {
    /// Replace the key with a new random one. The old one stays installed while a member is absent
    #[arg(long)]
    rotate: bool,
    /// Install this key (from `serf keygen`) on all members, so that they can decrypt with it
    #[arg(long, value_name = "KEY")]
    install: Option<String>,
    /// Encrypt with this key, which must be installed
    #[arg(long = "use", value_name = "KEY")]
    use_key: Option<String>,
    /// Remove this key, which must not be the one that encrypts
    #[arg(long, value_name = "KEY")]
    remove: Option<String>,
    /// List the keys that are installed, and on how many members each
    #[arg(long)]
    list: bool,
    /// Output format: text or json
    #[arg(long, default_value = "text")]
    format: String,
    #[command(flatten)]
    remote: Remote,
    /// Ignored
    #[arg(hide = true)]
    rest: Vec<String>,
}

enum Operation {
    Install(String),
    Use(String),
    Remove(String),
    List,
}

impl Operation {
    fn begins(&self) -> &'static str {
        match self {
            Self::Install(_) => "Installing key on all members...",
            Self::Use(_) => "Changing primary key on all members...",
            Self::Remove(_) => "Removing key on all members...",
            Self::List => "Asking all members for installed keys...",
        }
    }

    fn succeeded(&self) -> &'static str {
        match self {
            Self::Install(_) => "Successfully installed key!",
            Self::Use(_) => "Successfully changed primary key!",
            Self::Remove(_) => "Successfully removed key!",
            Self::List => "Keys gathered, listing cluster keys...",
        }
    }

    fn failed(&self) -> &'static str {
        match self {
            Self::Install(_) => "Error installing key",
            Self::Use(_) => "Error changing primary key",
            Self::Remove(_) => "Error removing key",
            Self::List => "Failed to gather member keys",
        }
    }
}

/// The JSON output.
#[derive(Serialize)]
struct Report {
    /// What went wrong; empty if nothing did.
    error: String,
    /// The members' messages, mainly of those that failed or did not respond.
    messages: BTreeMap<String, String>,
    members: i64,
    responses: i64,
    errors: i64,
    #[serde(skip_serializing_if = "Option::is_none")]
    keys: Option<BTreeMap<String, i64>>,
}

impl Run for Keys {
    const FLAGS_ANYWHERE: bool = true;

    async fn run(self) -> Result<ExitCode, Failure> {
        let given = |key: Option<String>| key.filter(|key| !key.is_empty());
        let mut operations: Vec<Operation> = [
            given(self.install).map(Operation::Install),
            given(self.use_key).map(Operation::Use),
            given(self.remove).map(Operation::Remove),
            self.list.then_some(Operation::List),
        ]
        .into_iter()
        .flatten()
        .collect();
        if self.rotate {
            if !operations.is_empty() {
                let text = "-rotate cannot be combined with -install, -use, -remove or -list";
                return Err(Failure::Message(text.to_owned()));
            }
            return rotate(&self.remote, Format::parse(&self.format)?).await;
        }
        let operation = match (operations.pop(), operations.is_empty()) {
            (Some(operation), true) => operation,
            (Some(_), false) => {
                let text = "Only one of -install, -use, -remove, or -list allowed";
                return Err(Failure::Message(text.to_owned()));
            }
            (None, _) => return Err(Failure::Usage(String::new())),
        };
        let format = Format::parse(&self.format)?;
        let client = self.remote.connect().await?;
        if format == Format::Text {
            say(format_args!("==> {}", operation.begins()));
        }
        let outcome = match &operation {
            Operation::Install(key) => client.install_key(key).await,
            Operation::Use(key) => client.use_key(key).await,
            Operation::Remove(key) => client.remove_key(key).await,
            Operation::List => client.list_keys().await,
        };
        let (mut response, error) = match outcome {
            Ok(response) => (response, String::new()),
            Err(KeyFailure { error, response }) => (response, error.to_string()),
        };
        let succeeded = error.is_empty();
        match format {
            Format::Text => show(&operation, &response, &error),
            Format::Json => say_json(&Report {
                error,
                messages: mem::take(&mut response.messages),
                members: response.num_nodes,
                responses: response.num_resp,
                errors: response.num_err,
                keys: response.keys.take(),
            }),
        }
        Ok(match succeeded {
            true => ExitCode::SUCCESS,
            false => ExitCode::FAILURE,
        })
    }
}

async fn rotate(remote: &Remote, format: Format) -> Result<ExitCode, Failure> {
    let client = remote.connect().await?;
    if format == Format::Text {
        say("==> Rotating the key on all members...");
    }
    let rotated = client.rotate_key().await;
    let RotateKeyResponse {
        members,
        removed,
        kept,
        absent,
        unchecked,
    } = rotated.map_err(failed_unless_known("Error rotating key"))?;
    if format == Format::Json {
        say_json(&json!({
            "members": members,
            "removed": removed,
            "kept": kept,
            "absent": absent,
            "unchecked": unchecked,
        }));
        return Ok(ExitCode::SUCCESS);
    }
    say(format_args!(
        "==> Members with the new key: {members}. Old keys removed: {removed}"
    ));
    if kept > 0 {
        let reason = match absent.is_empty() {
            true => "this agent knows no other member".to_owned(),
            false => format!("these are absent: {}", crate::text::list(&absent)),
        };
        say(format_args!(
            "    Old keys kept until a later rotation: {kept}, because {reason}"
        ));
    }
    if !unchecked.is_empty() {
        complain(format_args!(
            "Warning: these members did not say whether they have a keyring file. Without one, they \
             lose the new key at a restart: {}",
            crate::text::list(&unchecked)
        ));
    }
    Ok(ExitCode::SUCCESS)
}

fn show(operation: &Operation, response: &KeyResponse, error: &str) {
    if !error.is_empty() {
        let row = |(node, message): (&String, &String)| {
            vec!["failed: ".to_owned(), node.clone(), message.clone()]
        };
        let rows: Vec<_> = response.messages.iter().map(row).collect();
        if !rows.is_empty() {
            say_table(&rows);
        }
        say("");
        fail(format_args!("{}: {error}", operation.failed()));
        return;
    }
    say(format_args!("==> {}", operation.succeeded()));
    if let Some(keys) = &response.keys {
        say("");
        let of = response.num_nodes;
        let row = |(key, count): (&String, &i64)| vec![key.clone(), format!("[{count}/{of}]")];
        say_table(&keys.iter().map(row).collect::<Vec<_>>());
    }
    // Kept apart from the list of keys, which scripts parse.
    for (node, message) in &response.messages {
        complain(format_args!("{node}: {message}"));
    }
}
