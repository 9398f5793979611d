//! Persistence for a node's snapshot, store, keyring and tags.
//!
//! This module needs no runtime. The load and save functions block, so call them before the node
//! starts or on a blocking thread. [`SnapshotWriter`] and [`Store`] run their own threads.

mod journal;
mod keyring;
mod replace;
mod small;
mod snapshot;
pub(crate) mod store;
mod tags;
#[cfg(test)]
mod tests;
mod text;

use std::io;
use std::path::{Path, PathBuf};

use serf_core::keyring::KeyringError;

pub use journal::JournalLimits;
pub(crate) use journal::{JournalWriter, Lost};
pub(crate) use keyring::StoredKeys;
pub use keyring::{load_keyring, save_keyring};
pub use small::{load_json, load_text, save_json};
pub use snapshot::{SnapshotStatus, SnapshotWriter};
#[doc(hidden)]
pub use store::Transaction as Batch;
pub use store::{Checkpoint, Checkpoints, Entries, Store, StoreStatus, Transaction};
pub use tags::{load_tags, save_tags};
pub use text::{NotJson, explain, json_text};

/// The largest file that is read whole, in bytes.
const MAX_SIZE: u64 = 8 * 1024 * 1024;

/// Where a running node does its file I/O.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Writing {
    /// On threads, so that the disk never blocks the event loop.
    #[default]
    Background,
    /// On the caller's thread, so that a simulation does not depend on the disk's speed.
    Inline,
}

/// A file that could not be read or written.
#[derive(Debug, thiserror::Error)]
#[error("cannot {action} {what} '{}': {reason}", path.display())]
pub struct FileError {
    /// The failed operation, such as `open`, `read`, `write` or `replace`.
    pub action: &'static str,
    /// The kind of file: `snapshot`, `store`, `journal`, `keyring file` or `tags file`.
    pub what: &'static str,
    /// The file.
    pub path: PathBuf,
    /// The cause of the failure.
    #[source]
    pub reason: FileErrorReason,
}

/// Why a file could not be read or written.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum FileErrorReason {
    /// An I/O error occurred.
    #[error(transparent)]
    Io(#[from] io::Error),
    /// The file exceeds the size limit.
    #[error("it is larger than {MAX_SIZE} bytes")]
    TooLarge,
    /// The file does not contain the expected JSON.
    #[error("expected {expected}; error at line {line}, column {column}")]
    Json {
        /// A description of the expected content.
        expected: &'static str,
        /// The line, from 1.
        line: usize,
        /// The column, from 1.
        column: usize,
    },
    /// The file is not valid JSON, for a recognised reason.
    #[error(transparent)]
    NotJson(#[from] NotJson),
    /// A key is invalid.
    #[error("key {number}: {error}")]
    Key {
        /// The number of the key, from 1.
        number: usize,
        /// The reason it is invalid.
        error: KeyringError,
    },
    /// The keys do not form a valid keyring.
    #[error(transparent)]
    Keyring(#[from] KeyringError),
}

/// Parses a JSON file that may have been edited by hand.
///
/// # Errors
/// Errors give the position of a mistake but never quote it, because it could be a secret key.
fn parse<'a, T: serde::Deserialize<'a>>(
    bytes: &'a [u8],
    expected: &'static str,
) -> Result<T, FileErrorReason> {
    let text = json_text(bytes)?;
    serde_json::from_str(text).map_err(|error| match explain(text, &error) {
        Some(known) => known.into(),
        None => FileErrorReason::Json {
            expected,
            line: error.line(),
            column: error.column(),
        },
    })
}

/// A file's path and kind, for error messages.
#[derive(Debug, Clone, Copy)]
struct Subject<'a> {
    what: &'static str,
    path: &'a Path,
}

impl Subject<'_> {
    fn error(self, action: &'static str, reason: impl Into<FileErrorReason>) -> FileError {
        FileError {
            action,
            what: self.what,
            path: self.path.to_owned(),
            reason: reason.into(),
        }
    }
}
