//! What a service saves on its host's disk.

use std::ops::Range;
use std::task::Waker;
use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};
use serf_runtime::files::{Store, Transaction};
use serf_runtime::hosted::SimulatedStore;
use serf_sim::Instant;
use serf_sim::hosting::Process;

use crate::log::timeline;

/// The microseconds that most flushes take.
const FAST_FLUSH: Range<u64> = 200..900;

/// One of this many flushes is slow, as when it has to wait for the file system's journal.
const SLOW_FLUSH_INTERVAL: u64 = 8;
const SLOW_FLUSH: Range<u64> = 5_000..50_000;

/// The table whose row stands for the node's keys. An application's tables have a slash in their names.
const KEYS: &str = "keys";

/// The store of one process.
///
/// A commit shows only in the service's next step or after a restart, so it is made then, and needs no timer.
/// A flush is one exception. The node's keys are the other: the world copies them from the running node, when their row is committed.
#[derive(Debug)]
pub(crate) struct Disk {
    store: SimulatedStore,
    /// When the pending writes are committed, on the host's clock.
    commit_at: Option<Instant>,
    /// The store's file, while the node's keys wait for the commit that changes it.
    file_before_keys: Option<Vec<u8>>,
    /// Whether the next commit ends a flush.
    is_flushing: bool,
    flushes: u64,
    random: ChaCha8Rng,
}

impl Disk {
    /// Opens the store of a node that keeps a snapshot. `saved` is what the previous process left.
    pub(crate) fn open(
        process: &mut Process<'_>,
        saved: Option<Vec<u8>>,
        on_flush: Waker,
        seed: u64,
    ) -> Option<Self> {
        let has_survived = process.open_store()?;
        let contents = saved.filter(|_| has_survived).unwrap_or_default();
        Some(Self {
            store: SimulatedStore::open(contents, on_flush),
            commit_at: None,
            file_before_keys: None,
            is_flushing: false,
            flushes: 0,
            random: ChaCha8Rng::seed_from_u64(seed),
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
        if self.is_flushing {
            return self.commit_at;
        }
        self.file_before_keys.as_ref()?;
        let retry = now + SimulatedStore::COMMIT_DELAY;
        Some(self.commit_at.filter(|due| *due > now).unwrap_or(retry))
    }

    /// Catches up with the host's time and disk. Call this before and after the service runs.
    pub(crate) fn sync(&mut self, process: &mut Process<'_>) {
        if !self.is_flushing && self.store.is_awaited() {
            self.commit_at = Some(process.now() + self.flush_time());
            self.is_flushing = true;
        }
        self.commit_if_due(process);
        self.is_flushing &= self.store.is_awaited();
        if let Some(before) = &self.file_before_keys
            && *before != self.store.contents()
            && process.save_keys()
        {
            self.file_before_keys = None;
        }
        let due = process.now() + SimulatedStore::COMMIT_DELAY;
        let is_needed = self.is_flushing || self.store.has_pending();
        self.commit_at = is_needed.then(|| self.commit_at.unwrap_or(due));
    }

    /// Commits what has been written, as a node does when it stops in order.
    pub(crate) fn complete(&mut self, process: &mut Process<'_>) {
        self.commit_at = Some(process.now());
        self.commit_if_due(process);
        self.file_before_keys = None;
        self.sync(process);
    }

    /// Lets flushes take no time, because no more will pass.
    pub(crate) fn stop_waiting(&self) {
        self.store.close();
    }

    /// Returns what outlives the process.
    pub(crate) fn close(self, process: &Process<'_>) -> Vec<u8> {
        // A crash loses the keys that wait, and so also the rest of their commit.
        if self.file_before_keys.is_none() {
            self.commit_if_due(process);
        }
        let contents = self.store.contents();
        // A task of the test may still wait for a flush, which must not seem to succeed.
        self.store.set_disk_full(true);
        timeline::as_crash(|| self.store.close());
        contents
    }

    fn flush_time(&mut self) -> Duration {
        self.flushes += 1;
        let is_slow = self.flushes.is_multiple_of(SLOW_FLUSH_INTERVAL);
        let Range { start, end } = if is_slow { SLOW_FLUSH } else { FAST_FLUSH };
        Duration::from_micros(start + self.random.next_u64() % (end - start))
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
