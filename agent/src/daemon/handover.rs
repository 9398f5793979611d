//! Restarts the agent within its process, and carries over what no file holds.
//!
//! The new program reads that from standard input, which is a file in memory: it can be large, and can
//! contain keys.

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, Read as _, Seek as _, Write as _};
use std::net::SocketAddr;
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::LazyLock;

use serde::{Deserialize, Serialize};
use serf_core::{StateScope, Tags};
use serf_tokio::{Key, Keyring, Stopped};
use zeroize::Zeroizing;

use crate::agent::Agent;
use crate::agent::publish::state::change_state;
use crate::cluster::catalogue::is_internal;
use crate::config::Settings;
use crate::handler::Waiting;

/// Holds the id of the process whose standard input is a handover. Children inherit the variable, but
/// not the id.
const VARIABLE: &str = "SERF_HANDOVER";

/// The program's path at the start. Later, Linux reports a replaced file as deleted.
static PROGRAM: LazyLock<io::Result<PathBuf>> = LazyLock::new(std::env::current_exe);

/// What operators have changed at run time. The next program may be another version, so every field is
/// optional.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct Handover {
    tags: Option<Tags>,
    /// The keyring in Base64, primary key first.
    keys: Vec<Zeroizing<String>>,
    /// What a services file would contain.
    pub(super) services: Tags,
    local_keys: BTreeMap<String, String>,
    pub(super) waiting: Vec<Waiting>,
}

impl Handover {
    /// Returns what the previous program of this process left. Call this at the start.
    pub(super) fn receive() -> Result<Self, String> {
        LazyLock::force(&PROGRAM);
        if std::env::var(VARIABLE) != Ok(std::process::id().to_string()) {
            return Ok(Self::default());
        }
        let mut json = Zeroizing::new(Vec::new());
        let read = io::stdin().read_to_end(&mut json);
        read.and_then(|_| Ok(serde_json::from_slice(&json)?))
            .map_err(|error| format!("Cannot read the state from before the restart: {error}"))
    }

    /// Collects the state of a running agent, except for its waiting events.
    pub(super) async fn collect(agent: &Agent, settings: &Settings) -> Result<Self, Stopped> {
        let mut handover = Self {
            tags: Some(agent.announcer.own_tags().await),
            services: agent.announcer.unsaved_services(),
            ..Self::default()
        };
        if settings.keyring_file.is_none()
            && let Some(keyring) = agent.handle.keyring().await?
        {
            handover.keys = keyring.keys().iter().map(Key::to_base64).collect();
        }
        if agent.handlers.store().is_none() {
            let cluster = agent.handle.states().await?.cluster();
            let own = agent.handle.state(agent.handle.name()).await?;
            for (key, value) in own.unwrap_or_default().durable() {
                // Writing a superseded value again would make it the newest.
                if !is_internal(key) && !cluster.supersedes(key, value) {
                    handover
                        .local_keys
                        .insert(key.to_owned(), value.text().to_owned());
                }
            }
        }
        Ok(handover)
    }

    /// Replaces the configured tags and key.
    pub(super) fn adjust(&mut self, settings: &mut Settings) {
        if let Some(tags) = self.tags.take() {
            settings.tags = tags;
        }
        let keys = self
            .keys
            .drain(..)
            .filter_map(|it| Key::from_base64(&it).ok());
        if let Ok(keyring) = Keyring::from_keys(keys) {
            settings.keyring = Some(keyring);
        }
    }

    /// Restores local keys and waiting events.
    pub(super) async fn restore(self, agent: &Agent) {
        agent.handlers.resume(self.waiting);
        if self.local_keys.is_empty() {
            return;
        }
        let node = &agent.handle;
        let keys = self.local_keys;
        if let Err(error) = change_state(node, StateScope::Local, keys, Vec::new(), None).await {
            tracing::error!(target: "agent", "Cannot restore the local keys: {error}");
        }
    }

    /// Executes the agent again, with `peers` as additional seeds. Returns only if that fails.
    pub(super) fn restart(&self, peers: &[SocketAddr]) -> io::Error {
        let input = self.to_file().inspect_err(|error| {
            tracing::error!(target: "agent", "Restarting without the changes that no file holds: {error}");
        });
        let execute = |program: &Path| {
            let mut args = std::env::args_os();
            let mut command = Command::new(program);
            command
                .arg0(args.next().unwrap_or_default())
                .args(args.next());
            command.args(peers.iter().map(|addr| format!("-retry-join={addr}")));
            match input.as_ref().ok().and_then(|it| it.try_clone().ok()) {
                Some(input) => command
                    .env(VARIABLE, std::process::id().to_string())
                    .stdin(input),
                None => command.env_remove(VARIABLE),
            };
            command.args(args).exec()
        };
        if let Ok(program) = &*PROGRAM {
            let error = execute(program);
            tracing::warn!(target: "agent", "Cannot execute {}: {error}", program.display());
        }
        // The running program, even if its file has been removed.
        execute(Path::new("/proc/self/exe"))
    }

    fn to_file(&self) -> io::Result<File> {
        let mut file = memory_file()?;
        file.write_all(&Zeroizing::new(serde_json::to_vec(self)?))?;
        file.rewind()?;
        Ok(file)
    }
}

#[cfg(target_os = "linux")]
fn memory_file() -> io::Result<File> {
    Ok(rustix::fs::memfd_create("serf-handover", rustix::fs::MemfdFlags::CLOEXEC)?.into())
}

#[cfg(not(target_os = "linux"))]
fn memory_file() -> io::Result<File> {
    Err(io::ErrorKind::Unsupported.into())
}
