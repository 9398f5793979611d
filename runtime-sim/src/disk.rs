//! What a service saves on its host's disk.

use serf_runtime::files::{Store, Transaction};
use serf_runtime::hosted::SimulatedStore;
use serf_sim::Instant;
use serf_sim::hosting::Process;

/// The table whose row stands for the node's keys. An application's tables have a slash in their names.
const KEYS: &str = "keys";

/// The store of one process.
///
/// A commit shows only in the service's next step or after a restart, so it is made then, and needs no timer.
/// The node's keys are the exception. The world copies them from the running node, when their row is committed.
#[derive(Debug)]
pub(crate) struct Disk {
    store: SimulatedStore,
    /// When the pending writes are committed, on the host's clock.
    commit_at: Option<Instant>,
    /// The store's file, while the node's keys wait for the commit that changes it.
    file_before_keys: Option<Vec<u8>>,
}

impl Disk {
    /// Opens the store of a node that keeps a snapshot. `saved` is what the previous process left.
    pub(crate) fn open(process: &mut Process<'_>, saved: Option<Vec<u8>>) -> Option<Self> {
        let has_survived = process.open_store()?;
        Some(Self {
            store: SimulatedStore::open(saved.filter(|_| has_survived).unwrap_or_default()),
            commit_at: None,
            file_before_keys: None,
        })
    }

    /// Adds the node's keys to the next commit, as a real node does.
    pub(crate) fn save_keys(&mut self, process: &mut Process<'_>) -> Store {
        self.sync(process);
        let store = self.store.store();
        let mut transaction = Transaction::new();
        transaction.put(KEYS, "saved", "");
        store.write(transaction);
        self.file_before_keys = Some(self.store.contents());
        self.sync(process);
        store
    }

    /// Returns when to [sync](Self::sync) at the latest. Both times are on the host's clock.
    pub(crate) fn deadline(&self, now: Instant) -> Option<Instant> {
        self.file_before_keys.as_ref()?;
        let retry = now + SimulatedStore::COMMIT_DELAY;
        Some(self.commit_at.filter(|due| *due > now).unwrap_or(retry))
    }

    /// Catches up with the host's time and disk. Call this before and after the service runs.
    pub(crate) fn sync(&mut self, process: &mut Process<'_>) {
        self.commit_if_due(process);
        if let Some(before) = &self.file_before_keys
            && *before != self.store.contents()
            && process.save_keys()
        {
            self.file_before_keys = None;
        }
        let due = process.now() + SimulatedStore::COMMIT_DELAY;
        self.commit_at = self
            .store
            .has_pending()
            .then(|| self.commit_at.unwrap_or(due));
    }

    /// Returns what outlives the process.
    pub(crate) fn close(mut self, process: &Process<'_>, has_stopped_in_order: bool) -> Vec<u8> {
        if has_stopped_in_order {
            self.commit_at = Some(process.now());
        }
        // A crash loses the keys that wait, and so also the rest of their commit.
        if has_stopped_in_order || self.file_before_keys.is_none() {
            self.commit_if_due(process);
        }
        self.store.contents()
    }

    /// The commit succeeds if the disk had space after the write, or has it now. One with keys needs it now.
    fn commit_if_due(&self, process: &Process<'_>) {
        if !process.is_disk_full() || self.file_before_keys.is_some() {
            self.store.set_disk_full(process.is_disk_full());
        }
        if self.commit_at.is_some_and(|due| due <= process.now()) {
            self.store.commit();
        }
        self.store.set_disk_full(process.is_disk_full());
    }
}
