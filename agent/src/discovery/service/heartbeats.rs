//! Keeps the last heartbeat of each instance in the store, so that a restart changes no TTL check.

use std::time::{Duration, SystemTime};

use serde::{Deserialize, Serialize};
use serf_tokio::files::{Store, Transaction};
use tokio::time::Instant;

use super::check::Kind;
use super::entry::Entry;

/// Maps an instance's id to its [`Heartbeat`] as JSON.
const TABLE: &str = "discovery/heartbeats";

#[derive(Serialize, Deserialize)]
struct Heartbeat {
    /// An instance on another port is another process.
    port: u16,
    at: SystemTime,
    /// The verdict of each check.
    failures: Vec<Option<String>>,
}

/// Does nothing without a store.
#[derive(Debug, Default)]
pub(super) struct Heartbeats(pub(super) Option<Store>);

impl Heartbeats {
    /// Saves that `entry` has just had a heartbeat.
    pub(super) fn save(&self, entry: &Entry) {
        let heartbeat = Heartbeat {
            port: entry.service.instance.port,
            at: SystemTime::now(),
            failures: entry.health.iter().map(|it| it.failure.clone()).collect(),
        };
        // Fails only for a time before 1970.
        if let (Some(store), Ok(json)) = (&self.0, serde_json::to_vec(&heartbeat)) {
            let mut transaction = Transaction::new();
            transaction.put(TABLE, entry.id(), json);
            store.write(transaction);
        }
    }

    pub(super) fn remove(&self, id: impl Into<Vec<u8>>) {
        if let Some(store) = &self.0 {
            let mut transaction = Transaction::new();
            transaction.delete(TABLE, id);
            store.write(transaction);
        }
    }

    /// Restores the TTL checks of `entries`, and removes the heartbeats of other instances. This blocks.
    pub(super) fn restore(&self, entries: &mut [Entry]) {
        for (id, json) in self.0.iter().flat_map(|store| store.load(TABLE)) {
            let entry = entries.iter_mut().find(|it| it.id().as_bytes() == id);
            if entry.and_then(|entry| restore(entry, &json)).is_none() {
                self.remove(id);
            }
        }
    }
}

fn restore(entry: &mut Entry, json: &[u8]) -> Option<()> {
    let saved = serde_json::from_slice::<Heartbeat>(json).ok();
    let saved = saved.filter(|it| it.port == entry.service.instance.port)?;
    let age = saved.at.elapsed().unwrap_or(Duration::ZERO);
    let now = Instant::now();
    let checks = entry.service.checks.iter().zip(&mut entry.health);
    for ((check, health), failure) in checks.zip(saved.failures) {
        if let Kind::Ttl(ttl) = check.kind {
            health.updated = now.checked_sub(age.min(ttl))?;
            health.failure = failure;
            health.pending = false;
            health.advance(check, ttl, now);
        }
    }
    entry.heartbeats.send_replace(());
    Some(())
}
