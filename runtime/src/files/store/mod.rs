//! The store: tables of keys and values in one file beside the snapshot.
//!
//! - `transaction`: changes that commit together
//! - `writer`: the queue of changes, its thread, and retries
//! - `log`, `format`, `disk`: commits and compaction; their bytes; the file operations
//! - `simulated`: a store on the disk of a simulated host
//! - `location`: where the file is if the snapshot is a symbolic link
//! - `lock`: keeping other processes out
//! - `checkpoint`: event cursors that an application commits with its own work

mod checkpoint;
mod disk;
mod format;
mod location;
mod lock;
mod log;
#[cfg(feature = "internal")]
pub(crate) mod simulated;
#[cfg(test)]
mod tests;
mod transaction;
mod writer;

#[cfg(feature = "internal")]
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, Weak};
use std::{fs, io};

use async_channel::Sender;
use tracing::warn;

pub use self::checkpoint::{Checkpoint, Checkpoints};
use self::disk::{LockedFile, damaged_name};
use self::log::{Log, warn_damaged};
pub use self::transaction::{Entries, Transaction};
use self::writer::Writer;
use super::replace::{resolve, with_suffix};
use super::{FileError, Subject, Writing};
use crate::threads::{lock, spawn};

const WHAT: &str = "store";

/// The checksum of each file that was imported, by suffix.
const IMPORTED: &str = "imported";

/// Checkpoints that may wait for the application.
const CHECKPOINTS: usize = 64;

/// The open stores of this process. An application and its node share one by opening the same path.
static OPEN: Mutex<Vec<Weak<Shared>>> = Mutex::new(Vec::new());

/// Durable tables of keys and values, which a node keeps in `SNAPSHOT.store`.
///
/// An application can add its own tables, under names that contain a slash. Writes are atomic and
/// ordered. A thread commits them within about 100 ms and retries every second until that succeeds.
/// All values are also kept in memory. Clones refer to the same store; dropping the last one starts a
/// final commit in the background.
///
/// ```
/// use serf_runtime::files::{Transaction, Store};
/// # let directory = tempfile::tempdir()?;
/// # let snapshot = directory.path().join("snapshot");
///
/// let store = Store::open(&snapshot)?.expect("the snapshot is not a device");
/// let mut transaction = Transaction::new();
/// transaction.put("app/jobs", "deploy", "v2");
/// store.write(transaction);
/// futures_lite::future::block_on(store.flush())?;
/// assert_eq!(store.load("app/jobs")[&b"deploy"[..]], b"v2");
/// # Ok::<(), Box<dyn std::error::Error>>(())
/// ```
#[derive(Debug, Clone)]
pub struct Store(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    beside: PathBuf,
    /// The same for every path to the file.
    identity: PathBuf,
    writing: Writing,
    /// Set if a simulator makes the commits.
    #[cfg(feature = "internal")]
    simulator: Option<simulated::Committer>,
    writer: Arc<Writer>,
    checkpoints: Mutex<Option<Sender<Checkpoint>>>,
}

impl Drop for Shared {
    fn drop(&mut self) {
        self.writer.close();
    }
}

/// The status of a [`Store`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoreStatus {
    /// The number of failed commits and compactions.
    pub failures: u64,
    /// Why changes are not being saved, if the last commit failed or the current one has stalled.
    pub trouble: Option<String>,
    /// Whether the node found, when it started, that it has handled events without this store, for
    /// example after a rollback. Work that an application saved for earlier events may be obsolete.
    pub outdated: bool,
    /// Whether the file lacked its latest commits when it was opened, as a copy of a running store may.
    pub incomplete: bool,
    /// The event clock of the latest cursors that this process has committed.
    pub(crate) event_clock: u64,
}

impl Store {
    /// Opens or creates `BESIDE.store`, and locks `BESIDE.store.lock`. If this process has the store
    /// open already, returns the same one. Returns `None` if `beside` is a device such as `/dev/null`.
    /// On Unix only its owner can read a new file; on Windows it has the permissions of its directory.
    ///
    /// If `beside` is a symbolic link, the store is beside its target, unless there is one beside the link.
    ///
    /// A damaged file is moved to `BESIDE.store.damaged` with a warning, and the store starts empty.
    ///
    /// # Errors
    /// Fails if the file exists but cannot be opened or read, or if another process is using it.
    pub fn open(beside: &Path) -> Result<Option<Self>, FileError> {
        Self::open_with(Writing::Background, beside)
    }

    pub(crate) fn open_with(writing: Writing, beside: &Path) -> Result<Option<Self>, FileError> {
        if fs::metadata(beside).is_ok_and(|metadata| !metadata.is_file()) {
            return Ok(None);
        }
        let path = &location::choose(beside);
        let identity = resolve(path);
        let mut open = lock(&OPEN);
        open.retain(|shared| shared.strong_count() > 0);
        let mut others = open.iter().filter_map(Weak::upgrade);
        if let Some(shared) = others.find(|shared| shared.identity == identity) {
            return Ok(Some(Self(shared)));
        }
        let subject = Subject { what: WHAT, path };
        let file = LockedFile::open(path, beside).map_err(|error| subject.error("open", error))?;
        let log = Log::open(Box::new(file)).map_err(|error| subject.error("read", error))?;
        location::warn_if_apart(path, beside);
        if log.is_cut_short() {
            warn!(
                "'{}' ends early, as a copy of a running store may: continuing from its last \
                 complete commit",
                path.display()
            );
        }
        let writer = Arc::new(Writer::new(path.clone(), log));
        writer.commit();
        if writing == Writing::Background {
            let writer = Arc::clone(&writer);
            let spawned = spawn("serf-store", move || writer.run());
            spawned.map_err(|error| subject.error("start a thread for", error))?;
        }
        let shared = Arc::new(Shared {
            beside: beside.to_owned(),
            identity,
            writing,
            #[cfg(feature = "internal")]
            simulator: None,
            writer,
            checkpoints: Mutex::default(),
        });
        open.push(Arc::downgrade(&shared));
        Ok(Some(Self(shared)))
    }

    /// Returns the path of the file.
    #[must_use]
    pub fn path(&self) -> &Path {
        &self.0.writer.path
    }

    /// Returns a table, including uncommitted changes. This copies it, and waits for a commit that
    /// is in flight, so call it at startup.
    #[must_use]
    pub fn load(&self, table: &str) -> Entries {
        self.0.writer.load(table)
    }

    /// Returns the names of all tables, of which some may be empty. Like [`load`](Self::load), this waits
    /// for a commit that is in flight.
    #[cfg(feature = "internal")]
    #[must_use]
    pub fn tables(&self) -> BTreeSet<String> {
        self.0.writer.tables()
    }

    /// Queues a transaction without blocking. Failures appear in the log and in [`status`](Self::status).
    pub fn write(&self, transaction: Transaction) {
        if !transaction.is_empty() {
            self.0.writer.push(transaction);
            #[cfg(feature = "internal")]
            if self.0.simulator.is_some() {
                return;
            }
            self.commit_inline();
        }
    }

    /// Commits all earlier writes now, and waits until they are on disk. There is no timeout.
    ///
    /// # Errors
    /// Fails if the commit does. The writes are still retried.
    pub async fn flush(&self) -> Result<(), FileError> {
        let outcome = self.0.writer.request_commit();
        #[cfg(feature = "internal")]
        if let Some(simulator) = &self.0.simulator
            && !simulator.takes_flush().await
        {
            self.0.writer.commit();
        }
        self.commit_inline();
        let outcome = outcome.recv().await;
        outcome.expect("the writer answers while the store is open")
    }

    /// Returns the current status.
    #[must_use]
    pub fn status(&self) -> StoreStatus {
        self.0.writer.status()
    }

    /// Moves the file `BESIDE` + `suffix` into the store, if it exists. This blocks.
    ///
    /// `convert` returns the file's contents as a transaction, or `None` to have it set aside as damaged. The
    /// file is removed after the commit, and is not imported twice if the process stops in between.
    pub fn import(&self, suffix: &str, convert: impl FnOnce(&[u8]) -> Option<Transaction>) {
        let path = with_suffix(&self.0.beside, suffix);
        let imported = fs::read(&path).and_then(|bytes| {
            let checksum = crc32fast::hash(&bytes).to_le_bytes().to_vec();
            if self.load(IMPORTED).get(suffix.as_bytes()) != Some(&checksum) {
                let Some(mut transaction) = convert(&bytes) else {
                    let aside = damaged_name(&path);
                    return fs::rename(&path, &aside).map(|()| warn_damaged(&path, &aside));
                };
                transaction.put(IMPORTED, suffix, checksum);
                self.0.writer.push(transaction);
            }
            if self.0.writer.commit() {
                fs::remove_file(&path)
            } else {
                Ok(())
            }
        });
        if let Err(error) = imported
            && error.kind() != io::ErrorKind::NotFound
        {
            warn!("cannot move '{}' into the store: {error}", path.display());
        }
    }

    /// Makes the application responsible for saving event cursors. Call this before the node starts.
    ///
    /// By default an event counts as delivered once subscribers can read it. With checkpoints, it does
    /// so only when the application has [committed](Checkpoint::commit) the work that it causes.
    #[must_use]
    pub fn checkpoints(&self) -> Checkpoints {
        let (sender, queue) = async_channel::bounded(CHECKPOINTS);
        *lock(&self.0.checkpoints) = Some(sender);
        Checkpoints { queue, next: None }
    }

    /// Like [`flush`](Self::flush), but also repairs a file that was damaged since it was opened.
    pub(crate) async fn verify_and_flush(&self) -> Result<(), FileError> {
        self.0.writer.request_verification();
        self.flush().await
    }

    pub(crate) fn mark_outdated(&self) {
        self.0.writer.mark_outdated();
    }

    pub(crate) fn take_checkpoint_sender(&self) -> Option<Sender<Checkpoint>> {
        lock(&self.0.checkpoints).take()
    }

    fn commit_inline(&self) {
        if self.0.writing == Writing::Inline {
            self.0.writer.commit();
        }
    }
}
