//! Files and directories. Each item behaves as the one of its name in [`tokio::fs`].

mod directory;
mod file;

use std::fs::Permissions;
use std::io;
use std::path::{Path, PathBuf};

pub use self::directory::{DirEntry, FileType, Metadata, ReadDir, metadata, read_dir};
pub use self::file::{File, OpenOptions};
use crate::simulated::{Host, Volume};

/// Defines functions that take one path, and have a namesake in [`Volume`].
macro_rules! on_one_path {
    ($($(#[$doc:meta])* $name:ident -> $output:ty;)*) => {$(
        $(#[$doc])*
        pub async fn $name(path: impl AsRef<Path>) -> io::Result<$output> {
            let path = path.as_ref().to_owned();
            match Host::current() {
                Some(host) => {
                    let call = |volume: &mut Volume, path: &Path| volume.$name(path);
                    host.on_path(stringify!($name), path, call).await
                }
                None => tokio::fs::$name(path).await,
            }
        }
    )*};
}

on_one_path! {
    /// Returns the absolute form of a path that exists.
    canonicalize -> PathBuf;
    /// Creates a directory.
    create_dir -> ();
    /// Creates a directory and its missing parents.
    create_dir_all -> ();
    /// Removes an empty directory.
    remove_dir -> ();
    /// Removes a directory with all that is in it.
    remove_dir_all -> ();
    /// Removes a file. Whoever has it open can still use it.
    remove_file -> ();
    /// Returns whether there is a file or a directory at this path.
    try_exists -> bool;
}

/// Returns the contents of a file.
pub async fn read(path: impl AsRef<Path>) -> io::Result<Vec<u8>> {
    let path = path.as_ref().to_owned();
    match Host::current() {
        Some(host) => host.read_file(path).await,
        None => tokio::fs::read(path).await,
    }
}

/// Returns the contents of a file, which must be UTF-8.
pub async fn read_to_string(path: impl AsRef<Path>) -> io::Result<String> {
    io::read_to_string(&read(path).await?[..])
}

/// Creates or empties a file, and then writes to it. This is neither atomic nor synced.
pub async fn write(path: impl AsRef<Path>, contents: impl AsRef<[u8]>) -> io::Result<()> {
    let path = path.as_ref().to_owned();
    let contents = contents.as_ref().to_owned();
    match Host::current() {
        Some(host) => host.write_file(path, contents).await,
        None => tokio::fs::write(path, contents).await,
    }
}

/// Copies a file, and returns its length.
pub async fn copy(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<u64> {
    let (from, to) = (from.as_ref().to_owned(), to.as_ref().to_owned());
    if Host::current().is_none() {
        return tokio::fs::copy(from, to).await;
    }
    let contents = read(from).await?;
    write(to, &contents).await?;
    Ok(contents.len() as u64)
}

/// Moves a file or a directory, and replaces what is at `to`. A power loss can undo this until the directory is synced.
pub async fn rename(from: impl AsRef<Path>, to: impl AsRef<Path>) -> io::Result<()> {
    let (from, to) = (from.as_ref().to_owned(), to.as_ref().to_owned());
    match Host::current() {
        Some(host) => host.rename(from, to).await,
        None => tokio::fs::rename(from, to).await,
    }
}

/// Sets the permissions of a file or a directory. A simulation ignores them.
pub async fn set_permissions(path: impl AsRef<Path>, permissions: Permissions) -> io::Result<()> {
    if Host::current().is_none() {
        return tokio::fs::set_permissions(path, permissions).await;
    }
    metadata(path).await.map(drop)
}
