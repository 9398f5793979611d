//! Writes a node's journal on a background thread.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write as _};
use std::path::{Path, PathBuf};
use std::sync::mpsc::{SyncSender, TrySendError, sync_channel};

use tracing::error;

use super::replace::with_suffix;
use super::{FileError, Subject, Writing};
use crate::threads::spawn;

const WHAT: &str = "journal";

/// The number of queued writes, which are typically a few kilobytes each.
const QUEUE: usize = 256;

/// Size and retention limits for journal files.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct JournalLimits {
    /// The size in bytes at which a file is rotated. Defaults to 64 MiB.
    ///
    /// Each file begins with a checkpoint so that it can be replayed alone, and writing one takes a
    /// few milliseconds per thousand members. A file may always grow to twice the size of its
    /// checkpoint.
    pub file_bytes: u64,
    /// The number of files to keep, across restarts: `FILE` (the newest), `FILE.1` and so on.
    /// Defaults to 4. Zero is treated as one.
    pub files: u32,
}

impl Default for JournalLimits {
    fn default() -> Self {
        Self {
            file_bytes: 64 * 1024 * 1024,
            files: 4,
        }
    }
}

/// Why recording has stopped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Lost {
    /// The disk does not keep up.
    Slow,
    /// The file could not be written, which has been logged.
    Failed,
}

/// A request to the writer.
#[derive(Debug)]
enum Piece {
    Append(Vec<u8>),
    /// Rotate the file.
    Next,
}

/// Appends to a journal.
#[derive(Debug)]
pub(crate) struct JournalWriter(Sink);

#[derive(Debug)]
enum Sink {
    Thread {
        pieces: SyncSender<Piece>,
        /// Closed when the thread has ended.
        ended: async_channel::Receiver<()>,
    },
    Inline(Files),
}

impl JournalWriter {
    /// Rotates existing files, and creates a new one that only its owner can read.
    pub(crate) fn open(
        path: &Path,
        limits: JournalLimits,
        writing: Writing,
    ) -> Result<Self, FileError> {
        let subject = Subject { what: WHAT, path };
        let mut files = Files {
            current: begin(path, limits.files).map_err(|error| subject.error("open", error))?,
            path: path.to_owned(),
            kept: limits.files,
        };
        if writing == Writing::Inline {
            return Ok(Self(Sink::Inline(files)));
        }
        let (pieces, queue) = sync_channel(QUEUE);
        let write = move || {
            if queue.iter().all(|piece| files.write(piece).is_ok()) {
                files.close();
            }
        };
        let ended = spawn("serf-journal", write)
            .map_err(|error| subject.error("start a thread for", error))?;
        Ok(Self(Sink::Thread { pieces, ended }))
    }

    /// Appends bytes. Never waits for the thread.
    pub(crate) fn append(&mut self, bytes: Vec<u8>) -> Result<(), Lost> {
        self.send(Piece::Append(bytes))
    }

    /// Rotates the file. Never waits for the thread.
    pub(crate) fn next_file(&mut self) -> Result<(), Lost> {
        self.send(Piece::Next)
    }

    fn send(&mut self, piece: Piece) -> Result<(), Lost> {
        match &mut self.0 {
            Sink::Thread { pieces, .. } => pieces.try_send(piece).map_err(|error| match error {
                TrySendError::Full(_) => Lost::Slow,
                TrySendError::Disconnected(_) => Lost::Failed,
            }),
            Sink::Inline(files) => files.write(piece),
        }
    }

    /// Waits until all data is synced or a write has failed.
    pub(crate) async fn close(self) {
        match self.0 {
            Sink::Thread { pieces, ended } => {
                drop(pieces);
                // The channel closes when the thread ends.
                let _ = ended.recv().await;
            }
            Sink::Inline(files) => files.close(),
        }
    }
}

/// The files of a journal. Failures are logged here.
#[derive(Debug)]
struct Files {
    current: File,
    path: PathBuf,
    kept: u32,
}

impl Files {
    fn write(&mut self, piece: Piece) -> Result<(), Lost> {
        self.try_write(piece).map_err(|error| {
            self.report(&error);
            Lost::Failed
        })
    }

    fn try_write(&mut self, piece: Piece) -> io::Result<()> {
        match piece {
            Piece::Append(bytes) => self.current.write_all(&bytes)?,
            Piece::Next => self.current = begin(&self.path, self.kept)?,
        }
        Ok(())
    }

    fn close(self) {
        let synced = self.current.metadata().and_then(|metadata| {
            if metadata.is_file() {
                self.current.sync_all()
            } else {
                Ok(())
            }
        });
        if let Err(error) = synced {
            self.report(&error);
        }
    }

    fn report(&self, error: &io::Error) {
        error!(%error, path = %self.path.display(), "recording stopped: cannot write the journal");
    }
}

/// Rotates the files and creates a new one: `FILE` becomes `FILE.1`, and so on.
fn begin(path: &Path, files: u32) -> io::Result<File> {
    // A special file such as /dev/null is never renamed.
    let regular = fs::metadata(path).map_or(true, |metadata| metadata.is_file());
    if regular {
        for n in (0..files.max(1)).rev() {
            let old = numbered(path, n);
            let moved = if n + 1 < files {
                fs::rename(&old, numbered(path, n + 1))
            } else {
                fs::remove_file(&old)
            };
            match moved {
                Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
    }
    let mut options = OpenOptions::new();
    options.append(true).create(true);
    #[cfg(unix)]
    std::os::unix::fs::OpenOptionsExt::mode(&mut options, 0o600);
    options.open(path)
}

fn numbered(path: &Path, n: u32) -> PathBuf {
    match n {
        0 => path.to_owned(),
        n => with_suffix(path, &format!(".{n}")),
    }
}
