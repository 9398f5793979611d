//! The entries of a directory, and what is known about each.

use std::ffi::OsString;
use std::io;
use std::path::{Path, PathBuf};

use crate::either::Either::{self, Real, Simulated};
use crate::simulated::{Host, Status, Volume};

/// Like [`std::fs::Metadata`], without times and permissions.
#[derive(Debug, Clone)]
pub struct Metadata(pub(super) Status);

impl Metadata {
    pub(super) fn of(real: &std::fs::Metadata) -> Self {
        Self(Status {
            len: real.len(),
            is_dir: real.is_dir(),
            is_file: real.is_file(),
        })
    }

    /// Returns the size in bytes.
    #[must_use]
    #[allow(clippy::len_without_is_empty, reason = "as in the standard library")]
    pub fn len(&self) -> u64 {
        self.0.len
    }

    /// Returns `true` for a directory.
    #[must_use]
    pub fn is_dir(&self) -> bool {
        self.0.is_dir
    }

    /// Returns `true` for a regular file.
    #[must_use]
    pub fn is_file(&self) -> bool {
        self.0.is_file
    }

    /// Returns the kind of the file.
    #[must_use]
    pub fn file_type(&self) -> FileType {
        FileType {
            is_dir: self.is_dir(),
            is_file: self.is_file(),
        }
    }
}

/// Like [`std::fs::FileType`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct FileType {
    is_dir: bool,
    is_file: bool,
}

impl FileType {
    /// Returns `true` for a directory.
    #[must_use]
    pub fn is_dir(&self) -> bool {
        self.is_dir
    }

    /// Returns `true` for a regular file.
    #[must_use]
    pub fn is_file(&self) -> bool {
        self.is_file
    }
}

/// Returns the kind and the size of what is at this path.
pub async fn metadata(path: impl AsRef<Path>) -> io::Result<Metadata> {
    let path = path.as_ref().to_owned();
    match Host::current() {
        Some(host) => host
            .on_path("metadata", path, |volume, path| volume.status(path))
            .await
            .map(Metadata),
        None => Ok(Metadata::of(&tokio::fs::metadata(path).await?)),
    }
}

/// Lists a directory, in no particular order.
pub async fn read_dir(path: impl AsRef<Path>) -> io::Result<ReadDir> {
    let path = path.as_ref().to_owned();
    Ok(ReadDir(match Host::current() {
        Some(host) => Simulated(host.on_path("read_dir", path, Volume::list).await?),
        None => Real(tokio::fs::read_dir(path).await?),
    }))
}

/// Like [`tokio::fs::ReadDir`].
#[derive(Debug)]
pub struct ReadDir(Either<tokio::fs::ReadDir, Vec<PathBuf>>);

impl ReadDir {
    /// Returns the next entry, if there is one.
    pub async fn next_entry(&mut self) -> io::Result<Option<DirEntry>> {
        Ok(match &mut self.0 {
            Real(entries) => entries.next_entry().await?.map(Real).map(DirEntry),
            Simulated(paths) => paths.pop().map(Simulated).map(DirEntry),
        })
    }
}

/// Like [`tokio::fs::DirEntry`].
#[derive(Debug)]
pub struct DirEntry(Either<tokio::fs::DirEntry, PathBuf>);

impl DirEntry {
    /// Returns the path of the directory, joined with the entry's name.
    #[must_use]
    pub fn path(&self) -> PathBuf {
        match &self.0 {
            Real(entry) => entry.path(),
            Simulated(path) => path.clone(),
        }
    }

    /// Returns the entry's name.
    #[must_use]
    pub fn file_name(&self) -> OsString {
        self.path().file_name().unwrap_or_default().to_owned()
    }

    /// Returns its kind and its size.
    pub async fn metadata(&self) -> io::Result<Metadata> {
        match &self.0 {
            Real(entry) => Ok(Metadata::of(&entry.metadata().await?)),
            Simulated(path) => metadata(path).await,
        }
    }

    /// Returns its kind.
    pub async fn file_type(&self) -> io::Result<FileType> {
        Ok(self.metadata().await?.file_type())
    }
}
