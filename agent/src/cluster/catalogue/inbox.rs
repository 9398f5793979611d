//! What the node's events leave for the task that builds snapshots.

use std::sync::{Mutex, MutexGuard};
use std::time::{Duration, Instant, UNIX_EPOCH};

use tokio::sync::{Notify, oneshot, watch};

use super::damping::Flaps;
use super::events::LastEvents;
use super::usage::Uses;
use crate::system::sync::lock;

#[derive(Debug)]
pub(super) struct Inbox {
    pub(super) wake: Notify,
    inputs: Mutex<Inputs>,
    pub(super) started: Instant,
    started_unix: Duration,
}

#[derive(Debug, Default)]
pub(super) struct Inputs {
    /// Whether members or their states may have changed.
    pub(super) stale: bool,
    pub(super) health_score: u8,
    pub(super) flaps: Flaps,
    pub(super) events: LastEvents,
    pub(super) uses: Uses,
    /// For each tracked reader, the version of the last snapshot that it has acted on.
    pub(super) readers: Vec<watch::Receiver<u64>>,
    /// Dropped when the next snapshot is published.
    pub(super) waiters: Vec<oneshot::Sender<()>>,
}

impl Inbox {
    pub(super) fn new() -> Self {
        Self {
            wake: Notify::new(),
            inputs: Mutex::default(),
            started: Instant::now(),
            started_unix: UNIX_EPOCH.elapsed().unwrap_or_default(),
        }
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, Inputs> {
        lock(&self.inputs)
    }

    /// Schedules a new snapshot.
    pub(super) fn refresh(&self) {
        self.lock().stale = true;
        self.wake.notify_one();
    }

    /// Returns the Unix time, unaffected by steps of the system clock since the start.
    pub(super) fn now(&self) -> Duration {
        self.started_unix + self.started.elapsed()
    }
}
