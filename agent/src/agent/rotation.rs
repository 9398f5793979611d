//! Replaces the cluster's gossip key: `serf keys -rotate`.
//!
//! Each step starts only after all live members have confirmed the one before, so a rotation that
//! stops at any point leaves a cluster that works. A member that is down would return with the
//! previous key, which is therefore kept until a later rotation. So is the key of an agent that
//! knows no other member, because it may be a host of a larger cluster that has just restarted.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::time::Duration;

use serf_core::keyring::Key;
use serf_core::{KeyOperation, Status};
use serf_tokio::{Handle, KeyReport};
use zeroize::Zeroizing;

use crate::config::Settings;
use crate::rpc::protocol::RotateKeyResponse;
use crate::sync::lock;
use crate::{refusal, text};

/// How often the new key is sent out. A member that joins between two steps needs a second round.
const ROUNDS: usize = 3;

/// How many members an error names.
const MAX_NAMED: usize = 10;

#[derive(Debug)]
pub(crate) struct Rotation {
    keyring_file: Option<PathBuf>,
    has_seeds: bool,
    /// The longest time for which a departed member stays in the member list.
    retention: Duration,
    in_progress: tokio::sync::Mutex<()>,
    /// Why the last rotation stopped, unless it succeeded.
    failure: Mutex<Option<String>>,
}

impl Rotation {
    pub(super) fn new(settings: &Settings) -> Self {
        let protocol = &settings.protocol;
        Self {
            keyring_file: settings.keyring_file.clone(),
            has_seeds: !settings.start_join.is_empty() || !settings.retry_join.addrs.is_empty(),
            retention: protocol.reconnect_timeout.max(protocol.tombstone_timeout),
            in_progress: tokio::sync::Mutex::default(),
            failure: Mutex::default(),
        }
    }

    /// Returns the warning for `/healthz` if the last rotation failed.
    pub(super) fn warning(&self) -> Option<String> {
        let failure = lock(&self.failure).clone();
        failure.map(|why| format!("key-rotation: {why}"))
    }

    /// Rotates the key. The error is a message for the operator.
    pub(crate) async fn run(&self, node: &Handle) -> Result<RotateKeyResponse, String> {
        let Some(file) = &self.keyring_file else {
            let text = "this agent has no keyring_file, so it would lose the new key at a restart";
            return Err(text.to_owned());
        };
        let Ok(_in_progress) = self.in_progress.try_lock() else {
            return Err("another rotation is in progress".to_owned());
        };
        let result = match self.check_in_cluster(node).await {
            Ok(()) => rotate(node, changed_within(file, self.retention)).await,
            Err(why) => Err(unchanged(why)),
        };
        match &result {
            Ok(_) => tracing::info!(target: "agent", "Rotated the gossip key"),
            Err(why) => tracing::error!(target: "agent", "Failed to rotate the gossip key: {why}"),
        }
        *lock(&self.failure) = result.as_ref().err().cloned();
        result
    }

    /// Fails if this agent seems to be cut off. It would change no key but its own, and report success.
    async fn check_in_cluster(&self, node: &Handle) -> Result<(), String> {
        let members = node.members().await.map_err(|error| error.to_string())?;
        if self.has_seeds && members.len() == 1 {
            return Err("this agent has not joined its cluster yet".to_owned());
        }
        let count = |status| members.iter().filter(|it| it.status() == status).count();
        let alive = count(Status::Alive);
        let failed = count(Status::Failed);
        if failed > alive {
            return Err(format!(
                "this agent may be cut off: it lists {failed} members as failed and only {alive} as \
                 alive. If they are gone for good, run `serf force-leave`"
            ));
        }
        Ok(())
    }
}

fn unchanged(why: String) -> String {
    format!("{why}. The key has not changed")
}

/// Returns `true` also if the file's age is unknown.
fn changed_within(file: &Path, period: Duration) -> bool {
    let modified = file.metadata().and_then(|it| it.modified()).ok();
    let age = modified.and_then(|it| it.elapsed().ok());
    age.is_none_or(|age| age < period)
}

/// If the keys have `changed_recently`, an absent member may have missed that change too.
async fn rotate(node: &Handle, changed_recently: bool) -> Result<RotateKeyResponse, String> {
    let before = step(node, KeyOperation::List).await.map_err(unchanged)?;
    let new = generate()?;
    if let Err(why) = step(node, KeyOperation::Install(new.clone())).await {
        // Otherwise repeated attempts would fill the keyrings.
        let _ = step(node, KeyOperation::Remove(new)).await;
        return Err(unchanged(why));
    }
    let unfinished = |why| format!("{why}. All keys stay installed; rotate again to finish");
    switch_to(node, &new).await.map_err(unfinished)?;
    let absent = absent_members(node).await?;
    let after = step(node, KeyOperation::List).await.map_err(unfinished)?;
    if after.primary_keys.keys().any(|it| *it != *new.to_base64()) {
        let why = "some members use another key, perhaps from a second rotation";
        return Err(unfinished(why.to_owned()));
    }
    let mut response = RotateKeyResponse {
        members: after.expected as u64,
        ..RotateKeyResponse::default()
    };
    let may_lack_members = !absent.is_empty() || after.expected == 1;
    for old in before.keys.keys() {
        let may_be_held = changed_recently || before.primary_keys.contains_key(old);
        if may_be_held && may_lack_members {
            response.kept += 1;
        } else if let Ok(old) = Key::from_base64(old) {
            let removed = step(node, KeyOperation::Remove(old)).await;
            removed.map_err(|why| format!("{why}. The new key is in use, but old ones remain"))?;
            response.removed += 1;
        }
    }
    response.absent = absent.into_iter().collect();
    Ok(response)
}

fn generate() -> Result<Key, String> {
    let mut bytes = Zeroizing::new([0; Key::MAX_LEN]);
    getrandom::fill(&mut *bytes).map_err(|error| format!("cannot read random data: {error}"))?;
    Key::new(&*bytes).map_err(|error| error.to_string())
}

/// Makes an installed key the primary one.
async fn switch_to(node: &Handle, key: &Key) -> Result<(), String> {
    for _ in 1..ROUNDS {
        if step(node, KeyOperation::Use(key.clone())).await.is_ok() {
            return Ok(());
        }
        step(node, KeyOperation::Install(key.clone())).await?;
    }
    step(node, KeyOperation::Use(key.clone())).await.map(drop)
}

/// Returns the members that have failed or left. A host that reboots leaves first.
async fn absent_members(node: &Handle) -> Result<BTreeSet<String>, String> {
    let members = node.members().await.map_err(|error| error.to_string())?;
    let absent = members.iter().filter(|it| it.status() != Status::Alive);
    Ok(absent.map(|it| it.name().to_string()).collect())
}

/// Runs an operation, and fails unless every live member confirms it.
async fn step(node: &Handle, operation: KeyOperation) -> Result<KeyReport, String> {
    let action = match operation {
        KeyOperation::List => "list the keys",
        KeyOperation::Install(_) => "install the new key",
        KeyOperation::Use(_) => "use the new key",
        KeyOperation::Remove(_) => "remove an old key",
    };
    let report = node.key_operation(operation).await;
    let report = report.map_err(|error| refusal::of_call(&error))?;
    if report.is_complete() && report.silent.is_empty() {
        return Ok(report);
    }
    let failed = report.failed.iter();
    let failed = failed.map(|(name, why)| format!("{name} ({why})"));
    let silent = report
        .silent
        .iter()
        .map(|name| format!("{name} (no answer)"));
    let named: Vec<_> = failed.chain(silent).take(MAX_NAMED).collect();
    let count = report.failed.len() + report.silent.len();
    Err(format!(
        "{count} of {} members did not {action}: {}",
        report.expected,
        text::line(&named.join(", "))
    ))
}
