//! Replaces the cluster's gossip key: `serf keys -rotate`.
//!
//! - `steps`: the procedure
//! - `roster`, `survey`: who is absent, as this agent and as the others know it

mod roster;
mod steps;
mod survey;
#[cfg(test)]
mod tests;

use std::sync::{Arc, Mutex};
use std::time::{Duration, UNIX_EPOCH};

use serf_core::keyring::{Key, Keyring};
use serf_core::{Event, KeyOperation, KeyReport, Member, Query};
use serf_tokio::files::Store;
use serf_tokio::{Handle, Stopped};
use tokio::sync::Semaphore;
use zeroize::Zeroizing;

use crate::config::Settings;
use crate::rpc::protocol::RotateKeyResponse;
use crate::system::sync::lock;
use crate::system::tasks;
use crate::text::refusal;
use roster::{Absence, Roster};
pub(in crate::agent) use survey::QUERY_NAME;

/// How often members whose time is up are removed from the roster.
const EXPIRY_INTERVAL: Duration = Duration::from_secs(3600);

/// Bounds the surveys that wait for a response.
static RESPONDERS: Semaphore = Semaphore::const_new(16);

#[derive(Debug)]
pub(crate) struct Rotation {
    node: Handle,
    /// Whether the agent has a `keyring_file`. Without one, its roster stays empty.
    saves_keys: bool,
    has_seeds: bool,
    roster: Mutex<Roster>,
    in_progress: tokio::sync::Mutex<()>,
    /// Why the last rotation stopped, unless it succeeded.
    failure: Mutex<Option<String>>,
}

impl Rotation {
    pub(in crate::agent) fn start(
        node: Handle,
        settings: &Settings,
        store: Option<Store>,
    ) -> Arc<Self> {
        let saves_keys = settings.keyring_file.is_some();
        let rotation = Arc::new(Self {
            node,
            saves_keys,
            has_seeds: !settings.start_join.is_empty() || !settings.retry_join.addrs.is_empty(),
            roster: Mutex::new(Roster::load(store.filter(|_| saves_keys))),
            in_progress: tokio::sync::Mutex::default(),
            failure: Mutex::default(),
        });
        if saves_keys {
            tasks::spawn(Arc::clone(&rotation).expire());
        }
        rotation
    }

    async fn expire(self: Arc<Self>) -> Result<(), Stopped> {
        loop {
            tokio::time::sleep(EXPIRY_INTERVAL).await;
            self.absence().await?;
        }
    }

    pub(in crate::agent) fn note(&self, event: &Event) {
        if self.saves_keys
            && let Event::Member(event) = event
        {
            lock(&self.roster).note(event, now());
        }
    }

    /// Records that another key has become the primary one, by any means.
    pub(in crate::agent) fn on_new_primary(&self) {
        lock(&self.roster).on_rotation();
    }

    /// Responds to a query named [`QUERY_NAME`] in the background. It changes nothing, so it needs no
    /// signature.
    pub(in crate::agent) fn respond(self: Arc<Self>, query: Query) {
        tasks::spawn(async move {
            if let Ok(_permit) = RESPONDERS.try_acquire()
                && let Ok(absence) = self.absence().await
            {
                let response = survey::Response {
                    absence,
                    saves_keys: self.saves_keys,
                };
                survey::respond(&self.node, &query, response).await;
            }
        });
    }

    async fn absence(&self) -> Result<Absence, Stopped> {
        let members = self.node.members().await?;
        Ok(lock(&self.roster).absence(&members, now()))
    }

    /// Returns the warning for `/healthz` if the last rotation failed.
    pub(in crate::agent) fn warning(&self) -> Option<String> {
        let failure = lock(&self.failure).clone();
        failure.map(|why| format!("key-rotation: {why}"))
    }

    /// Rotates the key. The error is a message for the operator.
    pub(crate) async fn run(&self) -> Result<RotateKeyResponse, String> {
        if !self.saves_keys {
            let text = "this agent has no keyring_file, so it would lose the new key at a restart";
            return Err(text.to_owned());
        }
        let Ok(_in_progress) = self.in_progress.try_lock() else {
            return Err("another rotation is in progress".to_owned());
        };
        let stats = self.node.stats().await.map_err(|error| error.to_string())?;
        let result = if self.has_seeds && stats.members == 1 {
            Err(steps::unchanged(
                "this agent has not joined its cluster yet".to_owned(),
            ))
        } else {
            steps::rotate(&mut RealCluster(self), generate()?).await
        };
        match &result {
            Ok(_) => tracing::info!(target: "agent", "Rotated the gossip key"),
            Err(why) => tracing::error!(target: "agent", "Failed to rotate the gossip key: {why}"),
        }
        *lock(&self.failure) = result.as_ref().err().cloned();
        result
    }
}

struct RealCluster<'a>(&'a Rotation);

impl steps::Cluster for RealCluster<'_> {
    async fn members(&mut self) -> Result<Vec<Member>, String> {
        self.0
            .node
            .members()
            .await
            .map_err(|error| error.to_string())
    }

    async fn keyring(&mut self) -> Result<Keyring, String> {
        let keyring = self
            .0
            .node
            .keyring()
            .await
            .map_err(|error| error.to_string())?;
        keyring.ok_or_else(|| "encryption is not enabled".to_owned())
    }

    async fn operate(&mut self, operation: KeyOperation) -> Result<KeyReport, String> {
        let report = self.0.node.key_operation(operation).await;
        report.map_err(|error| refusal::of_call(&error))
    }

    async fn survey(&mut self) -> Result<survey::Survey, String> {
        let mut survey = survey::ask(&self.0.node).await?;
        let own = self.0.absence().await.map_err(|error| error.to_string())?;
        survey.absence.merge(own);
        Ok(survey)
    }
}

fn now() -> Duration {
    UNIX_EPOCH.elapsed().unwrap_or_default()
}

fn generate() -> Result<Key, String> {
    let mut bytes = Zeroizing::new([0; Key::MAX_LEN]);
    getrandom::fill(&mut *bytes).map_err(|error| format!("cannot read random data: {error}"))?;
    Key::new(&*bytes).map_err(|error| error.to_string())
}
