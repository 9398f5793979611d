//! Buffers, appends and compacts the records of a snapshot.

use std::fs::{File, OpenOptions};
use std::io::{self, Write as _};
use std::path::PathBuf;
use std::sync::mpsc::RecvTimeoutError;
use std::time::{Duration, Instant};

use serf_core::snapshot::{Record, Recovered, State};

use super::super::replace::replace;
use super::queue::Receiver;
use super::{COMPACT, SharedStatus, lock};

/// The buffer size that forces a write.
const MAX_BUFFER: usize = 64 * 1024;

/// The delays of the writer.
#[derive(Debug, Clone, Copy)]
pub(super) struct Pace {
    /// How long a record may wait to be written.
    pub(super) flush: Duration,
    /// How long to wait after a failure before the next attempt.
    pub(super) retry: Duration,
}

impl Pace {
    pub(super) const AT_ONCE: Self = Self {
        flush: Duration::ZERO,
        retry: Duration::ZERO,
    };
}

impl Default for Pace {
    fn default() -> Self {
        Self {
            flush: Duration::from_millis(500),
            retry: Duration::from_secs(30),
        }
    }
}

/// Returns the options to open a snapshot. All users can read a new one, unless the umask forbids it.
pub(super) fn options() -> OpenOptions {
    let mut options = OpenOptions::new();
    options.read(true).append(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o644);
    options
}

/// The file and the state that it should contain.
#[derive(Debug)]
pub(super) struct Log {
    path: PathBuf,
    file: File,
    /// False for devices and the like, which are only appended to.
    regular: bool,
    state: State,
    /// Lines that are not in the file yet.
    buffer: String,
    /// Bytes in the file and in the buffer.
    size: u64,
    /// The size after the last compaction.
    shortest: u64,
    /// When the buffer was written last.
    flushed: Instant,
    /// Whether a write has failed. Nothing is appended until the file is replaced.
    broken: bool,
    /// The file is not replaced before this.
    retry_at: Option<Instant>,
    /// Whether the node has left. Later member records are ignored.
    left: bool,
    pace: Pace,
    status: SharedStatus,
}

impl Log {
    pub(super) fn new(
        path: PathBuf,
        file: File,
        regular: bool,
        recovered: &Recovered,
        pace: Pace,
        status: SharedStatus,
    ) -> Self {
        Self {
            path,
            file,
            regular,
            state: recovered.state.clone(),
            buffer: String::new(),
            size: recovered.complete,
            shortest: 0,
            flushed: Instant::now(),
            broken: false,
            retry_at: None,
            left: false,
            pace,
            status,
        }
    }

    /// Writes records until the sender is dropped.
    pub(super) fn run(mut self, records: &Receiver<Record>) {
        loop {
            match self.receive(records) {
                Ok(record) => self.append(&record),
                Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }
            self.flush_if_due();
            self.replace_if_due();
        }
        self.end();
    }

    /// Writes one record without buffering.
    pub(super) fn write_through(&mut self, record: &Record) {
        self.append(record);
        if !self.buffer.is_empty() {
            self.flush();
        }
        self.replace_if_due();
    }

    fn receive(&self, records: &Receiver<Record>) -> Result<Record, RecvTimeoutError> {
        let flush_at = (!self.buffer.is_empty()).then(|| self.flushed + self.pace.flush);
        let replace_at = self.retry_at.filter(|_| self.needs_replacing());
        match flush_at.into_iter().chain(replace_at).min() {
            Some(at) => records.recv_timeout(at.saturating_duration_since(Instant::now())),
            None => records.recv().map_err(RecvTimeoutError::from),
        }
    }

    fn append(&mut self, record: &Record) {
        let is_clock = matches!(
            record,
            Record::Clock(_) | Record::EventClock(_) | Record::QueryClock(_)
        );
        if self.left && !is_clock {
            return;
        }
        self.state.apply(record);
        self.left |= *record == Record::Leave;
        let before = self.buffer.len();
        let written = record.write_line(&mut self.buffer);
        if !written.expect("writing to a string cannot fail") {
            lock(&self.status).dropped += 1;
        }
        if self.broken {
            // The next compaction writes it from the state.
            self.buffer.clear();
            return;
        }
        self.size += (self.buffer.len() - before) as u64;
        if *record == Record::Leave {
            self.flush();
            self.sync();
        }
    }

    fn flush_if_due(&mut self) {
        let due = self.flushed.elapsed() > self.pace.flush || self.buffer.len() > MAX_BUFFER;
        if due && !self.buffer.is_empty() {
            self.flush();
        }
    }

    fn flush(&mut self) {
        let written = self.file.write_all(self.buffer.as_bytes());
        self.buffer.clear();
        self.flushed = Instant::now();
        if let Err(error) = written {
            self.broken = true;
            self.failed("append to", &error);
        }
    }

    fn sync(&mut self) {
        if self.regular
            && !self.broken
            && let Err(error) = self.file.sync_all()
        {
            self.broken = true;
            self.failed("sync", &error);
        }
    }

    fn needs_replacing(&self) -> bool {
        // With long names, even a compacted file can exceed the threshold.
        let long = self.state.compaction_threshold().max(2 * self.shortest);
        self.regular && (self.broken || self.size > long)
    }

    fn replace_if_due(&mut self) {
        let may = self.retry_at.is_none_or(|at| Instant::now() >= at);
        if may && self.needs_replacing() {
            self.replace();
        }
    }

    /// Replaces the file with a compacted one.
    fn replace(&mut self) {
        if !self.buffer.is_empty() {
            // The old file needs these records if compaction fails.
            self.flush();
        }
        let mut text = String::new();
        for record in self.state.records() {
            // `append` has counted the records that cannot be written.
            let written = record.write_line(&mut text);
            written.expect("writing to a string cannot fail");
        }
        match replace(&self.path, COMPACT, &options(), |file| {
            file.write_all(text.as_bytes())
        }) {
            Ok(file) => {
                self.file = file;
                self.size = text.len() as u64;
                self.shortest = self.size;
                self.flushed = Instant::now();
                self.broken = false;
                self.retry_at = None;
                let mut status = lock(&self.status);
                status.compactions += 1;
                if status.trouble.take().is_some() {
                    tracing::info!(path = %self.path.display(), "the snapshot is up to date again");
                }
            }
            Err(error) => {
                self.retry_at = Some(Instant::now() + self.pace.retry);
                self.failed("replace", &error);
            }
        }
    }

    /// Flushes and syncs, with a last retry after a failure.
    pub(super) fn end(mut self) {
        if !self.buffer.is_empty() {
            self.flush();
        }
        self.sync();
        if self.broken && self.regular {
            self.replace();
        }
    }

    fn failed(&self, action: &str, error: &io::Error) {
        let path = self.path.display();
        let text = format!("cannot {action} snapshot '{path}': {error}");
        tracing::warn!("{text}");
        let mut status = lock(&self.status);
        status.failures += 1;
        status.trouble = Some(text);
    }
}
