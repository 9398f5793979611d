//! An open file, and the ways to open it.

use std::io::{self, SeekFrom};
use std::path::Path;
use std::pin::Pin;
use std::task::{Context, Poll};

use tokio::io::AsyncSeek;

use super::Metadata;
use crate::either::Either::{self, Real, Simulated};
use crate::either::{delegate_read, delegate_write, either};
use crate::simulated::{Access, Host, OpenFile};

/// Like [`tokio::fs::File`].
///
/// As there, a write returns before it is done. Its error comes from the next write or from `flush`, but not from
/// [`sync_all`](Self::sync_all).
#[derive(Debug)]
pub struct File(Either<tokio::fs::File, OpenFile>);

impl File {
    /// Opens a file for reading, or a directory to sync it.
    pub async fn open(path: impl AsRef<Path>) -> io::Result<Self> {
        Self::options().read(true).open(path).await
    }

    /// Creates or empties a file, and opens it for writing.
    pub async fn create(path: impl AsRef<Path>) -> io::Result<Self> {
        Self::options()
            .write(true)
            .create(true)
            .truncate(true)
            .open(path)
            .await
    }

    /// Creates a file that must not exist, and opens it for reading and writing.
    pub async fn create_new<P: AsRef<Path>>(path: P) -> io::Result<Self> {
        Self::options()
            .read(true)
            .write(true)
            .create_new(true)
            .open(path)
            .await
    }

    /// Returns options that allow nothing yet.
    #[must_use]
    pub fn options() -> OpenOptions {
        OpenOptions::new()
    }

    /// Takes over a real file. On a simulated node, its use fails the run.
    #[must_use]
    pub fn from_std(file: std::fs::File) -> Self {
        Self(Real(tokio::fs::File::from_std(file)))
    }

    /// Returns the file's kind and size.
    pub async fn metadata(&self) -> io::Result<Metadata> {
        match &self.0 {
            Real(file) => Ok(Metadata::of(&file.metadata().await?)),
            Simulated(file) => file.status().await.map(Metadata),
        }
    }

    /// Returns another handle, which shares the position in the file.
    pub async fn try_clone(&self) -> io::Result<Self> {
        Ok(Self(match &self.0 {
            Real(file) => Real(file.try_clone().await?),
            Simulated(file) => Simulated(file.try_clone().await?),
        }))
    }

    /// Waits until all earlier writes would survive a power loss.
    pub async fn sync_all(&self) -> io::Result<()> {
        either!(&self.0, it => it.sync_all().await)
    }

    /// Like [`sync_all`](Self::sync_all), without the metadata that a read does not need.
    pub async fn sync_data(&self) -> io::Result<()> {
        either!(&self.0, it => it.sync_data().await)
    }

    /// Cuts the file, or extends it with zeros.
    pub async fn set_len(&self, size: u64) -> io::Result<()> {
        either!(&self.0, it => it.set_len(size).await)
    }
}

delegate_read!(File);
delegate_write!(File);

impl AsyncSeek for File {
    fn start_seek(mut self: Pin<&mut Self>, position: SeekFrom) -> io::Result<()> {
        either!(&mut self.0, it => Pin::new(it).start_seek(position))
    }

    fn poll_complete(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<u64>> {
        either!(&mut self.0, it => Pin::new(it).poll_complete(cx))
    }
}

/// Like [`tokio::fs::OpenOptions`].
#[derive(Debug, Clone, Default)]
pub struct OpenOptions {
    real: tokio::fs::OpenOptions,
    access: Access,
}

impl OpenOptions {
    /// Returns options that allow nothing yet.
    #[must_use]
    pub fn new() -> Self {
        Self::default()
    }

    /// Sets whether the file can be read.
    pub fn read(&mut self, read: bool) -> &mut Self {
        self.real.read(read);
        self.access.read = read;
        self
    }

    /// Sets whether the file can be written.
    pub fn write(&mut self, write: bool) -> &mut Self {
        self.real.write(write);
        self.access.write = write;
        self
    }

    /// Sets whether each write goes to the end.
    pub fn append(&mut self, append: bool) -> &mut Self {
        self.real.append(append);
        self.access.append = append;
        self
    }

    /// Sets whether an existing file is emptied.
    pub fn truncate(&mut self, truncate: bool) -> &mut Self {
        self.real.truncate(truncate);
        self.access.truncate = truncate;
        self
    }

    /// Sets whether a missing file is created.
    pub fn create(&mut self, create: bool) -> &mut Self {
        self.real.create(create);
        self.access.create = create;
        self
    }

    /// Sets whether the file is created, and must not exist.
    pub fn create_new(&mut self, create_new: bool) -> &mut Self {
        self.real.create_new(create_new);
        self.access.create_new = create_new;
        self
    }

    /// Sets the permissions of a new file. A simulation ignores them.
    #[cfg(unix)]
    pub fn mode(&mut self, mode: u32) -> &mut Self {
        self.real.mode(mode);
        self
    }

    /// Opens a file with these options.
    pub async fn open(&self, path: impl AsRef<Path>) -> io::Result<File> {
        let path = path.as_ref().to_owned();
        Ok(File(match Host::current() {
            Some(host) => Simulated(OpenFile::open(host, path, self.access).await?),
            None => Real(self.real.open(path).await?),
        }))
    }
}
