//! Writes the snapshot on a background thread.

mod log;
mod queue;

use std::fs::{self, File, OpenOptions};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, PoisonError};

use serf_core::snapshot::{Record, Recovered, Replay};

use self::log::{Log, Pace};
use super::replace::{target, with_suffix};
use super::{FileError, Subject, Writing};
use crate::threads::{lock, spawn};

const WHAT: &str = "snapshot";

/// The suffix of a compacted snapshot before it replaces the old one.
const COMPACT: &str = ".compact";

/// The number of queued records. A join appends one for each member, so this is the default of
/// [`max_members`](serf_core::Config::max_members).
const QUEUE: usize = 131_072;

/// Writes a node's snapshot on a background thread.
///
/// [`append`](Self::append) never blocks. Records are written within 500 ms, and synced to disk
/// after a leave or on [`close`](Self::close). Write errors do not stop the node: they appear in
/// [`status`](Self::status), and the writer tries to rewrite the whole file every 30 seconds.
#[derive(Debug)]
pub struct SnapshotWriter {
    sink: Sink,
    status: SharedStatus,
}

#[derive(Debug)]
enum Sink {
    Thread {
        records: queue::Sender<Record>,
        /// Closed when the thread has ended.
        ended: async_channel::Receiver<()>,
    },
    Inline(Box<Mutex<Log>>),
}

/// The status of a [`SnapshotWriter`].
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct SnapshotStatus {
    /// Records dropped because the queue was full or a member name contained a line break.
    pub dropped: u64,
    /// The number of failed writes.
    pub failures: u64,
    /// The number of compactions.
    pub compactions: u64,
    /// The current write error. If `None`, no record is missing from the file because of an error.
    pub trouble: Option<String>,
}

type SharedStatus = Arc<Mutex<SnapshotStatus>>;

impl SnapshotWriter {
    /// Opens or creates a snapshot and returns its contents.
    ///
    /// Unreadable lines are skipped and listed in [`Recovered`], and an incomplete last line is
    /// truncated. A special file such as `/dev/null` is never read or replaced. With
    /// `rejoin_after_leave`, a leave does not clear the state.
    ///
    /// # Errors
    /// Fails if the file cannot be opened, read or truncated.
    pub fn open(
        path: impl Into<PathBuf>,
        rejoin_after_leave: bool,
    ) -> Result<(Self, Recovered), FileError> {
        Self::open_with(Writing::Background, path.into(), rejoin_after_leave)
    }

    pub(crate) fn open_with(
        writing: Writing,
        path: PathBuf,
        rejoin_after_leave: bool,
    ) -> Result<(Self, Recovered), FileError> {
        let pace = match writing {
            Writing::Background => Pace::default(),
            Writing::Inline => Pace::AT_ONCE,
        };
        Self::open_at(pace, writing, path, rejoin_after_leave)
    }

    fn open_at(
        pace: Pace,
        writing: Writing,
        path: PathBuf,
        rejoin_after_leave: bool,
    ) -> Result<(Self, Recovered), FileError> {
        let subject = Subject {
            what: WHAT,
            path: &path,
        };
        let mut file = open_file(&path).map_err(|error| subject.error("open", error))?;
        let metadata = file.metadata();
        let metadata = metadata.map_err(|error| subject.error("read", error))?;
        let mut replay = Replay::new(rejoin_after_leave);
        if metadata.is_file() {
            read(&mut file, &mut replay).map_err(|error| subject.error("read", error))?;
        }
        let recovered = replay.finish();
        if metadata.is_file() && metadata.len() != recovered.complete {
            let truncated = truncate(&path, recovered.complete);
            truncated
                .map_err(|error| subject.error("truncate the incomplete last line of", error))?;
        }

        let status = SharedStatus::default();
        let log = Log::new(
            path.clone(),
            file,
            metadata.is_file(),
            &recovered,
            pace,
            Arc::clone(&status),
        );
        let sink = match writing {
            Writing::Background => {
                let (records, queue) = queue::bounded(QUEUE);
                let ended = spawn("serf-snapshot", move || log.run(&queue));
                let ended = ended.map_err(|error| subject.error("start a thread for", error))?;
                Sink::Thread { records, ended }
            }
            Writing::Inline => Sink::Inline(Box::new(Mutex::new(log))),
        };
        Ok((Self { sink, status }, recovered))
    }

    /// Appends a record. Never waits: if the queue is full, the record is dropped and counted.
    ///
    /// After [`Record::Leave`] only clocks are recorded.
    pub fn append(&self, record: Record) {
        match &self.sink {
            Sink::Thread { records, .. } => {
                if !records.try_send(record) {
                    lock(&self.status).dropped += 1;
                }
            }
            Sink::Inline(log) => lock(log).write_through(&record),
        }
    }

    /// Returns the current status.
    #[must_use]
    pub fn status(&self) -> SnapshotStatus {
        lock(&self.status).clone()
    }

    /// Flushes and syncs all records, and returns the final status.
    ///
    /// There is no timeout, so drop the future to stop waiting for a hung disk. Dropping the writer
    /// flushes in the background.
    pub async fn close(self) -> SnapshotStatus {
        match self.sink {
            Sink::Thread { records, ended } => {
                drop(records);
                // The channel closes when the thread ends.
                let _ = ended.recv().await;
            }
            Sink::Inline(log) => log
                .into_inner()
                .unwrap_or_else(PoisonError::into_inner)
                .end(),
        }
        lock(&self.status).clone()
    }

    /// The blocking version of [`close`](Self::close).
    pub fn close_blocking(self) -> SnapshotStatus {
        futures_lite::future::block_on(self.close())
    }
}

fn open_file(path: &Path) -> io::Result<File> {
    // HashiCorp Serf deletes the old file before it renames the new one. If it was stopped
    // in between, the new one is complete.
    if !path.try_exists()? {
        let path = &target(path);
        match fs::rename(with_suffix(path, COMPACT), path) {
            Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
            _ => {}
        }
    }
    log::options().create(true).open(path)
}

/// Windows cannot truncate a file that is open for appending.
fn truncate(path: &Path, len: u64) -> io::Result<()> {
    OpenOptions::new().write(true).open(path)?.set_len(len)
}

fn read(file: &mut File, replay: &mut Replay) -> io::Result<()> {
    let mut chunk = vec![0; 64 * 1024];
    loop {
        match file.read(&mut chunk) {
            Ok(0) => return Ok(()),
            Ok(len) => replay.feed(&chunk[..len]),
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
    }
}

#[cfg(test)]
mod tests;
