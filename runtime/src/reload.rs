//! Reloads a keyring file that was replaced while the node runs.

use std::hash::{BuildHasher as _, RandomState};
use std::path::PathBuf;

use serf_core::keyring::{Key, Keyring};

use crate::command::Kind;
use crate::error::Stopped;
use crate::files::{FileError, Writing, load_keyring, save_keyring};
use crate::handle::Handle;
use crate::threads::lock;

/// Why [`Handle::reload_keyring`] failed. The node keeps its keys.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum ReloadError {
    /// The file is unreadable or invalid.
    #[error(transparent)]
    File(#[from] FileError),
    /// The node has stopped.
    #[error(transparent)]
    Stopped(#[from] Stopped),
}

impl Handle {
    /// Replaces this node's keys with those in its [keyring file](crate::Options::keyring_file).
    /// Nothing is sent to other members, and the file is not written.
    ///
    /// Returns `false` and does nothing if there is no such setting, or if the file still has the
    /// keys that the node last read or wrote.
    ///
    /// # Errors
    /// See [`ReloadError`].
    pub async fn reload_keyring(&self) -> Result<bool, ReloadError> {
        let Some(stored) = self.invoke(Kind::StoredKeys).await? else {
            return Ok(false);
        };
        if self.shared.machine.writing() == Writing::Inline {
            let Some(keys) = lock(&stored).load_if_changed()? else {
                return Ok(false);
            };
            self.shared.sender.send(Kind::KeyringLoaded(keys)).await?;
            return Ok(true);
        }
        let sender = self.shared.sender.downgrade();
        // The thread hands over the keys, so that dropping this future cannot lose a change.
        let reload = move || {
            let mut stored = lock(&stored);
            let Some(keys) = stored.load_if_changed()? else {
                return Ok(false);
            };
            sender.send_blocking(Kind::KeyringLoaded(keys));
            Ok(true)
        };
        blocking::unblock(reload).await
    }
}

/// A keyring file and a hash of its last known keys.
///
/// Comparing with the keys in use would not do: after a failed write, a reload would undo a rotation.
#[derive(Debug)]
pub(crate) struct StoredKeys {
    path: PathBuf,
    hasher: RandomState,
    hash: Option<u64>,
}

impl StoredKeys {
    pub(crate) fn new(path: PathBuf, keys: Option<&Keyring>) -> Self {
        let hasher = RandomState::new();
        let hash = keys.map(|keys| hash(&hasher, keys));
        Self { path, hasher, hash }
    }

    pub(crate) fn save(&mut self, keys: &Keyring) -> Result<(), FileError> {
        save_keyring(&self.path, keys)?;
        self.hash = Some(hash(&self.hasher, keys));
        Ok(())
    }

    fn load_if_changed(&mut self) -> Result<Option<Keyring>, FileError> {
        let keys = load_keyring(&self.path)?;
        let before = self.hash.replace(hash(&self.hasher, &keys));
        Ok((before != self.hash).then_some(keys))
    }
}

fn hash(hasher: &RandomState, keys: &Keyring) -> u64 {
    hasher.hash_one(keys.keys().iter().map(Key::as_bytes).collect::<Vec<_>>())
}
