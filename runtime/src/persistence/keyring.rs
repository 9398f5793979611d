//! Saves the keyring when it changes. That is rare, so each save has its own thread.

use std::convert::Infallible;
use std::sync::{Arc, Mutex};

use async_channel::{Receiver, Sender};
use serf_core::Node;
use serf_core::keyring::Keyring;
use tracing::error;

use crate::command::{Kind, WeakCommandSender};
use crate::files::{FileError, StoredKeys, Writing};
use crate::threads::{lock, spawn};

/// The number of changes that a saved keyring includes, and the error if saving failed.
pub(super) type KeyringSaved = (u64, Option<String>);

#[derive(Debug)]
pub(crate) struct KeyringFile {
    /// The last change that came from the file. Writing it back could overwrite a newer edit.
    pub(super) loaded: Option<u64>,
    /// Locked during a write, so that an older keyring never overwrites a newer one.
    pub(super) stored: Arc<Mutex<StoredKeys>>,
    /// Reports outcomes to the driver.
    commands: WeakCommandSender,
    /// The keyring to write next, and its number of changes.
    latest: Arc<Mutex<Option<(Keyring, u64)>>>,
    /// Each thread holds a sender, so that the receiver ends with the last one.
    threads: (Sender<Infallible>, Receiver<Infallible>),
    writing: Writing,
}

impl KeyringFile {
    pub(crate) fn new(stored: StoredKeys, commands: WeakCommandSender, writing: Writing) -> Self {
        Self {
            loaded: None,
            stored: Arc::new(Mutex::new(stored)),
            commands,
            latest: Arc::default(),
            threads: async_channel::bounded(1),
            writing,
        }
    }

    /// Saves the node's keys. An inline write returns its outcome; a thread sends it as a command.
    pub(super) fn save(&self, node: &Node) -> Option<KeyringSaved> {
        let keys = node.keyring()?;
        if self.loaded == Some(node.keyring_changes()) {
            return None;
        }
        *lock(&self.latest) = Some((keys.clone(), node.keyring_changes()));
        let latest = Arc::clone(&self.latest);
        let stored = Arc::clone(&self.stored);
        let running = self.threads.0.clone();
        let save = move || {
            let mut stored = lock(&stored);
            // `None` if an earlier thread has written these keys.
            let (keys, changes) = lock(&latest).take()?;
            let failure = stored.save(&keys).err().map(|error| {
                error!(%error, "cannot save the changed keyring");
                // Scripts may match the prefix, which is HashiCorp Serf's.
                let FileError { path, reason, .. } = error;
                format!("Failed to write keyring file: {}: {reason}", path.display())
            });
            drop((stored, running));
            Some((changes, failure))
        };
        if self.writing == Writing::Inline {
            return save();
        }
        let commands = self.commands.clone();
        let save = move || {
            if let Some((changes, failure)) = save() {
                commands.send_blocking(Kind::KeyringSaved(changes, failure));
            }
        };
        if let Err(error) = spawn("serf-keyring", save) {
            error!(%error, "cannot start a thread to save the keys");
        }
        None
    }

    /// Waits for the writes in flight.
    pub(super) async fn close(self) {
        let (sender, all_ended) = self.threads;
        drop(sender);
        let _ = all_ended.recv().await;
    }
}

#[cfg(test)]
mod tests {
    use futures_lite::future::block_on;
    use serf_core::keyring::Key;
    use serf_core::{Config, Identity, Instant, Name, Params};

    use super::*;
    use crate::command::{self, Command};
    use crate::files::load_keyring;

    fn node(keys: &Keyring) -> Node {
        let identity = Identity::new(Name::new("a").unwrap(), ([127, 0, 0, 1], 1).into());
        let params = Params::new(Config::local()).unwrap();
        let node = Node::new(identity, params, [0; 32], Instant::ZERO).unwrap();
        node.with_keyring(keys.clone()).with_saved_keyring()
    }

    #[test]
    fn closing_waits_until_the_keys_are_saved() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("keyring.json");
        let keys = Keyring::new(Key::new(&[1; 32]).unwrap());
        let (commands, _commands) = command::channel();
        let file = KeyringFile::new(
            StoredKeys::new(path.clone(), None),
            commands.downgrade(),
            Writing::Background,
        );
        let node = node(&keys);
        file.save(&node);
        block_on(file.close());
        assert_eq!(load_keyring(&path).unwrap(), keys);
    }

    #[test]
    fn the_node_learns_why_its_keys_could_not_be_saved() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("gone").join("keyring.json");
        let mut node = node(&Keyring::new(Key::new(&[1; 32]).unwrap()));
        let other = Keyring::new(Key::new(&[2; 32]).unwrap());
        node.set_keyring(other, Instant::ZERO);
        let (sender, mut commands) = command::channel();
        let file = KeyringFile::new(
            StoredKeys::new(path, None),
            sender.downgrade(),
            Writing::Background,
        );
        file.save(&node);
        let Some(Command(Kind::KeyringSaved(1, Some(why)))) = block_on(commands.next()) else {
            panic!("it failed after the first change");
        };
        assert!(why.starts_with("Failed to write keyring file: /"), "{why}");
    }
}
