//! Keeps other processes away from a store and its snapshot.
//!
//! A lock on the store is not enough, because the store is created and replaced by renaming. So a
//! separate file is locked too. It is empty, and is never renamed or removed.

use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind};
use std::path::{Path, PathBuf};

use tracing::{debug, warn};

use crate::files::replace::{private, resolve, with_suffix};

/// The same on every Unix.
const EACCES: i32 = 13;

/// The lock file of a store.
#[derive(Debug)]
pub(super) struct LockFile {
    path: PathBuf,
    held: Option<File>,
}

impl LockFile {
    /// Returns the lock files for the store beside a snapshot, unlocked. There are two if either is a
    /// symbolic link, because another process may reach only the link's target.
    pub(super) fn all(beside: &Path) -> Vec<Self> {
        let stores = [beside.to_owned(), resolve(beside)].map(|it| with_suffix(&it, ".store"));
        let mut paths = stores
            .map(|it| with_suffix(&resolve(&it), ".lock"))
            .to_vec();
        paths.sort();
        paths.dedup();
        let unlocked = |path| Self { path, held: None };
        paths.into_iter().map(unlocked).collect()
    }

    /// Takes the lock, unless it is held on the file that has this name now.
    ///
    /// # Errors
    /// Fails if another process holds it.
    pub(super) fn acquire(&mut self) -> io::Result<()> {
        if (self.held.as_ref()).is_some_and(|file| is_at(file, &self.path)) {
            return Ok(());
        }
        self.held = None;
        let file = match private().create(true).open(&self.path) {
            Ok(file) => file,
            // The directory may be read-only or full. The store cannot be replaced then either, so its
            // own lock suffices.
            Err(error) => {
                debug!(%error, "cannot open '{}'", self.path.display());
                return Ok(());
            }
        };
        if let Locking::Unsupported(cause) = try_lock(&file)? {
            warn!(
                "cannot lock '{}': {cause}; make sure that no other node uses this snapshot",
                self.path.display()
            );
        }
        self.held = Some(file);
        Ok(())
    }
}

/// The result of locking a file that no other process holds.
pub(super) enum Locking {
    Held,
    /// The file system has no locks.
    Unsupported(io::Error),
}

/// Locks a file, if its file system can do that.
///
/// # Errors
/// Fails with [`ErrorKind::WouldBlock`] if another process holds the lock.
pub(super) fn try_lock(file: &File) -> io::Result<Locking> {
    match file.try_lock() {
        Ok(()) => Ok(Locking::Held),
        // This is how SMB mounts report a lock that is taken.
        Err(TryLockError::Error(cause)) if cfg!(unix) && cause.raw_os_error() == Some(EACCES) => {
            let text = format!("its lock is refused ({cause}), so another process may be using it");
            Err(io::Error::new(ErrorKind::WouldBlock, text))
        }
        Err(TryLockError::Error(cause)) => Ok(Locking::Unsupported(cause)),
        Err(TryLockError::WouldBlock) => {
            let text = "another process is using it; give each node its own snapshot";
            Err(io::Error::new(ErrorKind::WouldBlock, text))
        }
    }
}

/// Returns `false` if an open file is known to have been deleted or replaced.
pub(super) fn is_at(file: &File, path: &Path) -> bool {
    match file
        .metadata()
        .and_then(|open| Ok((open, fs::metadata(path)?)))
    {
        Ok((open, named)) => is_same(&open, &named),
        Err(error) => !matches!(
            error.kind(),
            ErrorKind::NotFound | ErrorKind::StaleNetworkFileHandle
        ),
    }
}

#[cfg(unix)]
fn is_same(one: &fs::Metadata, other: &fs::Metadata) -> bool {
    use std::os::unix::fs::MetadataExt as _;
    (one.dev(), one.ino()) == (other.dev(), other.ino())
}

/// Stable Rust offers no identity of a file elsewhere.
#[cfg(not(unix))]
fn is_same(one: &fs::Metadata, other: &fs::Metadata) -> bool {
    one.len() == other.len()
}
