//! Encryption keys, which a scenario names by arbitrary words.

use serf_core::keyring::{Key, Keyring};
use xxhash_rust::xxh3::xxh3_128;

use crate::scenario::format::invalid::Invalid;

/// Derives the key for a word. It is the same in every scenario.
pub(in crate::scenario) fn key(word: &str) -> Key {
    let bytes = xxh3_128(word.as_bytes()).to_le_bytes();
    Key::new(&bytes).expect("a key may have 16 bytes")
}

/// Returns the keyring with the first word as its primary key, or `None` if there are no words.
pub(in crate::scenario) fn ring(words: &[String]) -> Option<Keyring> {
    Keyring::from_keys(words.iter().map(|word| key(word))).ok()
}

pub(in crate::scenario) fn validate_ring(key: &str, words: &[String]) -> Result<(), Invalid> {
    let accepted = format!("1 to {} words", Keyring::MAX_KEYS);
    match words.len() {
        1..=Keyring::MAX_KEYS => Ok(()),
        0 => Err(Invalid::new(key, "empty", &accepted)),
        count => Err(Invalid::new(key, format!("{count} words"), &accepted)),
    }
}
