//! The file operations of a store, behind a trait so that tests can make each one fail.

use std::fs::{self, File};
use std::io::{self, Read as _, Seek as _, SeekFrom, Write as _};
use std::path::{Path, PathBuf};
use std::time::Duration;
use std::{fmt, thread};

use super::lock::{LockFile, is_at, try_lock};
use crate::files::replace::{
    forbids_rename, private, replace, sync_directory, target, with_suffix,
};

/// How often, and at what interval, to try to lock a store. Its previous owner may be exiting.
const LOCK_ATTEMPTS: u32 = 300;
const LOCK_INTERVAL: Duration = Duration::from_millis(10);

/// One file. No change is durable before the next successful [`sync`](Self::sync).
pub(super) trait Disk: fmt::Debug + Send {
    fn path(&self) -> &Path;

    /// Returns the contents, or `None` if the file has not been created.
    fn read(&mut self) -> io::Result<Option<Vec<u8>>>;

    fn write(&mut self, offset: u64, bytes: &[u8]) -> io::Result<()>;

    fn truncate(&mut self, length: u64) -> io::Result<()>;

    fn sync(&mut self) -> io::Result<()>;

    /// Creates or replaces the file atomically. An error leaves it unchanged.
    fn replace(&mut self, bytes: &[u8]) -> io::Result<()>;

    /// Moves or copies a damaged file, which holds `bytes`, to another name and returns that.
    fn set_aside(&mut self, bytes: &[u8]) -> io::Result<PathBuf>;

    /// Returns `false` if the file has not been created, or if it was deleted, replaced or cut below
    /// `length` while open.
    fn holds(&self, length: u64) -> bool;
}

/// A file that no other process uses as a store.
///
/// All I/O goes through the handle that holds the lock, because locks are mandatory on Windows and on
/// SMB mounts.
#[derive(Debug)]
pub(super) struct LockedFile {
    path: PathBuf,
    /// It is locked too, because release 0.1.3 knows no lock file.
    file: Option<File>,
    locks: Vec<LockFile>,
    /// Whether the directory entry is known to be durable.
    name_synced: bool,
}

impl LockedFile {
    /// Locks the store at `path`, which belongs to the snapshot `beside`.
    pub(super) fn open(path: &Path, beside: &Path) -> io::Result<Self> {
        let mut this = Self {
            path: target(path),
            file: None,
            locks: LockFile::all(beside),
            name_synced: false,
        };
        for _ in 1..LOCK_ATTEMPTS {
            match this.lock() {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    thread::sleep(LOCK_INTERVAL);
                }
                locked => return locked.map(|()| this),
            }
        }
        this.lock().map(|()| this)
    }

    /// Takes the locks, and opens the file that has the store's name now, if any.
    fn lock(&mut self) -> io::Result<()> {
        // Opening a device or a pipe could block, and replacing one would do harm.
        if fs::metadata(&self.path).is_ok_and(|it| !it.is_file()) {
            return Err(io::Error::other("it is not a regular file"));
        }
        self.locks.iter_mut().try_for_each(LockFile::acquire)?;
        if (self.file.as_ref()).is_some_and(|file| is_at(file, &self.path)) {
            return Ok(());
        }
        self.file = None;
        match private().open(&self.path) {
            Ok(file) => {
                // The lock file has warned if there are no locks.
                try_lock(&file)?;
                self.file = Some(file);
                Ok(())
            }
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
            Err(error) => Err(error),
        }
    }

    fn at(&mut self, offset: u64) -> io::Result<&mut File> {
        let file = self.file.as_mut().ok_or(io::ErrorKind::NotFound)?;
        file.seek(SeekFrom::Start(offset))?;
        Ok(file)
    }

    fn rename_into_place(&mut self, bytes: &[u8]) -> io::Result<()> {
        let file = replace(&self.path, ".tmp", &private(), |file| {
            try_lock(file)?;
            file.write_all(bytes)
        })?;
        self.file = Some(file);
        self.name_synced = false;
        Ok(())
    }
}

impl Disk for LockedFile {
    fn path(&self) -> &Path {
        &self.path
    }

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
        // If the files were deleted, another process may have started on new ones.
        self.lock()?;
        match self.rename_into_place(bytes) {
            Err(error) if forbids_rename(&error) && self.file.is_some() => {}
            renamed => return renamed,
        }
        // SMB and some file systems of Windows cannot replace a file that is open.
        self.file = None;
        let Err(error) = self.rename_into_place(bytes) else {
            return Ok(());
        };
        self.lock()?;
        let advice =
            "its directory must be writable; in a container, mount that instead of the file";
        Err(io::Error::new(error.kind(), format!("{error}: {advice}")))
    }

    fn set_aside(&mut self, bytes: &[u8]) -> io::Result<PathBuf> {
        let aside = damaged_name(&self.path);
        if self.holds(0) && fs::rename(&self.path, &aside).is_ok() {
            self.file = None;
        } else {
            // The file may be a mount point.
            replace(&aside, ".tmp", &private(), |file| file.write_all(bytes))?;
        }
        Ok(aside)
    }

    fn holds(&self, length: u64) -> bool {
        self.file.as_ref().is_some_and(|file| {
            is_at(file, &self.path) && !file.metadata().is_ok_and(|it| it.len() < length)
        })
    }
}

/// Returns the first free name of `PATH.damaged`, `PATH.damaged.1` and so on.
pub(super) fn damaged_name(path: &Path) -> PathBuf {
    let mut aside = with_suffix(path, ".damaged");
    let mut number = 0;
    while aside.symlink_metadata().is_ok() {
        number += 1;
        aside = with_suffix(path, &format!(".damaged.{number}"));
    }
    aside
}
