//! The handle's methods for encryption keys.

use serf_core::keyring::Keyring;
use serf_core::{KeyOperation, KeyReport, Outcome};

use super::Handle;
use crate::api::error::{CallError, Stopped};
use crate::command::{Call, Kind};
use crate::files::{FileError, Writing};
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
    /// Runs a keyring operation on every member, including this one, and waits for all responses or
    /// the timeout. The report lists the members that succeeded, failed and did not respond.
    ///
    /// To rotate keys, install the new key, use it, then remove the old one. Start each step only
    /// when the previous report is [complete](KeyReport::is_complete).
    ///
    /// # Errors
    /// Fails if too many queries are in flight, or the node is leaving or has stopped.
    pub async fn key_operation(&self, operation: KeyOperation) -> Result<KeyReport, CallError> {
        match self.call(Call::Keys(operation)).await? {
            Outcome::Keys(report) => Ok(report),
            _ => unreachable!("a key operation ends with its own kind of outcome"),
        }
    }

    /// Returns the node's current keys, or `None` if it does not encrypt.
    ///
    /// # Errors
    /// Fails if the node has stopped.
    pub async fn keyring(&self) -> Result<Option<Keyring>, Stopped> {
        self.with_node(|node, _| node.keyring().cloned()).await
    }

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
