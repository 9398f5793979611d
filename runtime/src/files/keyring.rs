//! The keyring file: a JSON array of keys in base64, the primary first.

use std::hash::{BuildHasher as _, RandomState};
use std::path::{Path, PathBuf};

use serf_core::keyring::{Key, Keyring};
use zeroize::Zeroizing;

use super::replace::{load, save};
use super::{FileError, FileErrorReason, Subject, parse};

const WHAT: &str = "keyring file";

/// Reads a keyring file, which must exist and have at least one key.
///
/// # Errors
/// See [`FileErrorReason`]; the error never shows a key.
pub fn load_keyring(path: &Path) -> Result<Keyring, FileError> {
    let subject = Subject { what: WHAT, path };
    let text = Zeroizing::new(load(subject)?);
    let error = |reason| subject.error("read", reason);
    let keys: Vec<Zeroizing<String>> =
        parse(&text, "a JSON array of keys in base64").map_err(error)?;
    let keys = keys.iter().enumerate().map(|(i, key)| {
        let number = i + 1;
        Key::from_base64(key).map_err(|error| FileErrorReason::Key { number, error })
    });
    let keys: Vec<Key> = keys.collect::<Result<_, _>>().map_err(error)?;
    Keyring::from_keys(keys).map_err(|keyring| error(keyring.into()))
}

/// Atomically replaces a keyring file. A new file is readable only by its owner.
///
/// # Errors
/// Fails on an I/O error, leaving the old file intact.
pub fn save_keyring(path: &Path, keyring: &Keyring) -> Result<(), FileError> {
    let subject = Subject { what: WHAT, path };
    let texts: Vec<_> = keyring.keys().iter().map(Key::to_base64).collect();
    let texts: Vec<&str> = texts.iter().map(|text| text.as_str()).collect();
    // Growing the buffer would leave a copy of the keys behind.
    let mut json = Zeroizing::new(Vec::with_capacity(64 * (texts.len() + 1)));
    serde_json::to_writer_pretty(&mut *json, &texts).expect("texts are always JSON");
    save(subject, &json)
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

    pub(crate) fn load_if_changed(&mut self) -> Result<Option<Keyring>, FileError> {
        let keys = load_keyring(&self.path)?;
        let before = self.hash.replace(hash(&self.hasher, &keys));
        Ok((before != self.hash).then_some(keys))
    }
}

fn hash(hasher: &RandomState, keys: &Keyring) -> u64 {
    hasher.hash_one(keys.keys().iter().map(Key::as_bytes).collect::<Vec<_>>())
}
