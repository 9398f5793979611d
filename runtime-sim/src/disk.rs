//! What a service saves on its host's disk.

use serf_runtime::files::Store;
use serf_runtime::hosted::SimulatedStore;
use serf_sim::Instant;
use serf_sim::hosting::Process;

/// The store of one process.
///
/// A commit shows only in the service's next step or after a restart, so it is made then, and needs no timer.
#[derive(Debug)]
pub(crate) struct Disk {
    store: SimulatedStore,
    /// When the pending writes are committed, on the host's clock.
    commit_at: Option<Instant>,
    /// Whether the node's keys were to be saved while the disk was full.
    has_unsaved_keys: bool,
}

impl Disk {
    /// Opens the store of a node that keeps a snapshot. `saved` is what the previous process left.
    pub(crate) fn open(process: &mut Process<'_>, saved: Option<Vec<u8>>) -> Option<Self> {
        let has_survived = process.open_store()?;
        Some(Self {
            store: SimulatedStore::open(saved.filter(|_| has_survived).unwrap_or_default()),
            commit_at: None,
            has_unsaved_keys: false,
        })
    }

    pub(crate) fn save_keys(&mut self, process: &mut Process<'_>) -> Store {
        self.has_unsaved_keys = true;
        self.sync(process);
        self.store.store()
    }

    /// Catches up with the host's time and disk. Call this before and after the service runs.
    pub(crate) fn sync(&mut self, process: &mut Process<'_>) {
        self.commit_if_due(process);
        if self.has_unsaved_keys {
            self.has_unsaved_keys = !process.save_keys();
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
        self.commit_if_due(process);
        self.store.contents()
    }

    /// The commit succeeds if the disk had space after the write, or has it now.
    fn commit_if_due(&self, process: &Process<'_>) {
        if !process.is_disk_full() {
            self.store.set_disk_full(false);
        }
        if self.commit_at.is_some_and(|due| due <= process.now()) {
            self.store.commit();
        }
        self.store.set_disk_full(process.is_disk_full());
    }
}
