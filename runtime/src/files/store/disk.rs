//! The file operations of a store, behind a trait so that tests can make each one fail.

use std::fs::{self, File, TryLockError};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fmt, thread};

use tracing::warn;

use crate::files::replace::{replace, sync_directory, target, with_suffix};

/// How often, and at what interval, to try to lock a store. Its previous owner may be exiting.
const LOCK_ATTEMPTS: u32 = 300;
const LOCK_INTERVAL: Duration = Duration::from_millis(10);

/// One file. No change is durable before the next successful [`sync`](Self::sync).
pub(super) trait Disk: fmt::Debug + Send {
    /// Returns the contents, or `None` if the file has not been created.
    fn read(&mut self) -> io::Result<Option<Vec<u8>>>;

    fn write(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    fn truncate(&mut self, length: u64) -> io::Result<()>;

    fn sync(&mut self) -> io::Result<()>;

    /// Creates or replaces the file atomically. An error leaves it unchanged.
    fn replace(&mut self, bytes: &[u8]) -> io::Result<()>;

    /// Moves a damaged file out of the way.
    fn set_aside(&mut self) -> io::Result<()>;

    /// Returns `false` if the file has not been created, or was deleted while open.
    fn exists(&self) -> bool;
}

/// A file that no other process uses as a store.
#[derive(Debug)]
pub(super) struct LockedFile {
    path: PathBuf,
    file: Option<File>,
    /// Whether the directory entry is known to be durable.
    name_synced: bool,
}

impl LockedFile {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        for _ in 0..LOCK_ATTEMPTS {
            let file = match open_locked(path) {
                Ok(file) => Some(file),
                Err(error) if error.kind() == io::ErrorKind::NotFound => None,
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    thread::sleep(LOCK_INTERVAL);
                    continue;
                }
                Err(error) => return Err(error),
            };
            return Ok(Self {
                path: target(path),
                file,
                name_synced: false,
            });
        }
        let text = "another process is using it; give each node its own snapshot";
        Err(io::Error::other(text))
    }

    fn at(&mut self, offset: u64) -> io::Result<&mut File> {
        let file = self.file.as_mut().ok_or(io::ErrorKind::NotFound)?;
        file.seek(SeekFrom::Start(offset))?;
        Ok(file)
    }
}

fn open_locked(path: &Path) -> io::Result<File> {
    let file = File::options().read(true).write(true).open(path)?;
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => Err(io::ErrorKind::WouldBlock.into()),
        // Some file systems have no locks.
        Ok(()) | Err(TryLockError::Error(_)) => Ok(file),
    }
}

impl Disk for LockedFile {
    fn read(&mut self) -> io::Result<Option<Vec<u8>>> {
        if self.file.is_none() {
            return Ok(None);
        }
        let mut bytes = Vec::new();
        self.at(0)?.read_to_end(&mut bytes)?;
        Ok(Some(bytes))
    }

    fn write(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()> {
        self.at(offset)?.write_all(bytes)
    }

    fn truncate(&mut self, length: u64) -> io::Result<()> {
        self.at(0)?.set_len(length)
    }

    fn sync(&mut self) -> io::Result<()> {
        self.at(0)?.sync_data()?;
        if !self.name_synced {
            sync_directory(&self.path)?;
            self.name_synced = true;
        }
        Ok(())
    }

    fn replace(&mut self, bytes: &[u8]) -> io::Result<()> {
        let mut locked = None;
        replace(&self.path, ".tmp", 0o600, |file| {
            locked = Some(open_locked(&with_suffix(&self.path, ".tmp"))?);
            file.write_all(bytes)
        })?;
        (self.file, self.name_synced) = (locked, false);
        Ok(())
    }

    fn set_aside(&mut self) -> io::Result<()> {
        if self.exists() {
            set_aside(&self.path)?;
        }
        self.file = None;
        Ok(())
    }

    fn exists(&self) -> bool {
        self.file.is_some() && self.path.exists()
    }
}

/// Renames a damaged file to the first free name of `PATH.damaged`, `PATH.damaged.1` and so on.
pub(super) fn set_aside(path: &Path) -> io::Result<()> {
    let (mut aside, mut number) = (with_suffix(path, ".damaged"), 0);
    while aside.exists() {
        number += 1;
        aside = with_suffix(path, &format!(".damaged.{number}"));
    }
    fs::rename(path, &aside)?;
    warn!(
        "'{}' is damaged or from a later release: it was moved to '{}', and the node continues \
         with what its peers know",
        path.display(),
        aside.display()
    );
    Ok(())
}
