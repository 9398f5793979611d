//! The keys of an encrypted cluster (wire-protocol reference, section 8.7).

pub(crate) mod report;

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;

use base64::Engine as _;
use base64::alphabet::STANDARD;
use base64::engine::{GeneralPurpose, GeneralPurposeConfig};
use zeroize::Zeroizing;

/// Padded base64 that tolerates trailing bits, as existing key files do.
const BASE64: GeneralPurpose = GeneralPurpose::new(
    &STANDARD,
    GeneralPurposeConfig::new().with_decode_allow_trailing_bits(true),
);

/// A secret key: 16, 24 or 32 bytes for AES-128, AES-192 or AES-256.
///
/// Its bytes are never moved, and are zeroised on drop. Only [`to_base64`](Self::to_base64) formats
/// them.
#[derive(Clone, PartialEq, Eq)]
pub struct Key(Zeroizing<Box<[u8]>>);

impl Key {
    /// The longest key, in bytes.
    pub const MAX_LEN: usize = 32;

    /// Creates a key from a copy of these bytes.
    ///
    /// # Errors
    /// [`KeyringError::KeySize`].
    pub fn new(bytes: &[u8]) -> Result<Self, KeyringError> {
        match bytes.len() {
            16 | 24 | Self::MAX_LEN => Ok(Self(Zeroizing::new(bytes.into()))),
            len => Err(KeyringError::KeySize { len }),
        }
    }

    /// Parses a key from padded standard base64, ignoring line breaks.
    ///
    /// # Errors
    /// Returns [`KeyringError::Base64`] or [`KeyringError::KeySize`].
    pub fn from_base64(text: &str) -> Result<Self, KeyringError> {
        // A fixed buffer slightly larger than the longest key, so that overlong input allocates
        // nothing.
        let mut bytes = Zeroizing::new([0; 36]);
        let mut digits = Zeroizing::new([0; 48]);
        let given = text.bytes().filter(|byte| !matches!(byte, b'\r' | b'\n'));
        let count = given.clone().count();
        let Some(digits) = digits.get_mut(..count) else {
            let len = count / 4 * 3;
            return Err(KeyringError::KeySize { len });
        };
        for (place, digit) in digits.iter_mut().zip(given) {
            *place = digit;
        }
        let len = BASE64.decode_slice(digits, bytes.as_mut_slice());
        Self::new(&bytes[..len.map_err(|_| KeyringError::Base64)?])
    }

    /// Returns the key in padded standard base64. The string is zeroised on drop.
    #[must_use]
    pub fn to_base64(&self) -> Zeroizing<alloc::string::String> {
        Zeroizing::new(BASE64.encode(self.as_bytes()))
    }

    /// Returns the secret bytes.
    #[must_use]
    pub fn as_bytes(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Key({} bytes)", self.0.len())
    }
}

/// An ordered ring of keys: the first, the primary, encrypts; all are tried to decrypt.
///
/// It is never empty and never has a key twice.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Keyring(Vec<Key>);

impl Keyring {
    /// The maximum number of keys. A rotation needs two, and HashiCorp's agents can list about 40.
    pub const MAX_KEYS: usize = 64;

    /// Creates a keyring with one key.
    #[must_use]
    pub fn new(primary: Key) -> Self {
        Self(alloc::vec![primary])
    }

    /// Creates a keyring whose first key is the primary key. Duplicates are ignored.
    ///
    /// # Errors
    /// Returns [`KeyringError::NoKeys`] or [`KeyringError::Full`].
    pub fn from_keys(keys: impl IntoIterator<Item = Key>) -> Result<Self, KeyringError> {
        let mut keys = keys.into_iter();
        let mut ring = Self::new(keys.next().ok_or(KeyringError::NoKeys)?);
        for key in keys {
            ring.push(key)?;
        }
        Ok(ring)
    }

    /// Returns the primary key, which is used for encryption.
    #[must_use]
    pub fn primary(&self) -> &Key {
        &self.0[0]
    }

    /// Returns all keys, starting with the primary key.
    #[must_use]
    pub fn keys(&self) -> &[Key] {
        &self.0
    }

    /// Adds a key at the end. Returns `false` if it was already installed.
    ///
    /// # Errors
    /// Returns [`KeyringError::KeySize`] or [`KeyringError::Full`], and leaves the keyring unchanged.
    pub fn install(&mut self, key: &[u8]) -> Result<bool, KeyringError> {
        self.push(Key::new(key)?)
    }

    /// Makes a key the primary; the others keep their order. Returns `false` if it already was the
    /// primary.
    ///
    /// # Errors
    /// Returns [`KeyringError::Absent`], and leaves the keyring unchanged.
    pub fn use_key(&mut self, key: &[u8]) -> Result<bool, KeyringError> {
        let position = self.position(key).ok_or(KeyringError::Absent)?;
        self.0[..=position].rotate_right(1);
        Ok(position != 0)
    }

    /// Removes a key. Returns `false` if it was not installed.
    ///
    /// # Errors
    /// Returns [`KeyringError::RemovePrimary`] for the primary key, and leaves the keyring
    /// unchanged.
    pub fn remove(&mut self, key: &[u8]) -> Result<bool, KeyringError> {
        match self.position(key) {
            None => Ok(false),
            Some(0) => Err(KeyringError::RemovePrimary),
            Some(position) => {
                self.0.remove(position);
                Ok(true)
            }
        }
    }

    fn push(&mut self, key: Key) -> Result<bool, KeyringError> {
        if self.position(key.as_bytes()).is_some() {
            return Ok(false);
        }
        if self.0.len() == Self::MAX_KEYS {
            return Err(KeyringError::Full);
        }
        self.0.push(key);
        Ok(true)
    }

    fn position(&self, key: &[u8]) -> Option<usize> {
        self.0.iter().position(|other| other.as_bytes() == key)
    }
}

/// A keyring error. Its messages are stable, because scripts match them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum KeyringError {
    /// The key is not 16, 24 or 32 bytes long.
    #[error("key size must be 16, 24 or 32 bytes")]
    KeySize {
        /// The length in bytes; approximate for overlong base64 input.
        len: usize,
    },
    /// Text that is not base64.
    #[error("the key is not standard base64 with padding")]
    Base64,
    /// The key to use is not installed.
    #[error("Requested key is not in the keyring")]
    Absent,
    /// The primary key cannot be removed.
    #[error("Removing the primary key is not allowed")]
    RemovePrimary,
    /// The ring has [`Keyring::MAX_KEYS`] keys already.
    #[error("the keyring has {} keys already; remove one first", Keyring::MAX_KEYS)]
    Full,
    /// A ring needs at least one key.
    #[error("Keyring file contains no keys")]
    NoKeys,
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::format;
    use alloc::string::ToString;
    use proptest::prelude::*;

    fn key(fill: u8, len: usize) -> Key {
        Key::new(&alloc::vec![fill; len]).expect("a valid length")
    }

    fn fills(ring: &Keyring) -> Vec<u8> {
        ring.keys().iter().map(|key| key.as_bytes()[0]).collect()
    }

    #[test]
    fn a_rotation_installs_uses_and_removes() {
        let mut ring = Keyring::new(key(1, 16));
        assert_eq!(ring.install(&[2; 32]), Ok(true));
        assert_eq!(ring.install(&[3; 24]), Ok(true));
        assert_eq!(ring.install(&[2; 32]), Ok(false));
        assert_eq!(fills(&ring), [1, 2, 3]);

        assert_eq!(ring.use_key(&[3; 24]), Ok(true));
        assert_eq!(ring.use_key(&[3; 24]), Ok(false));
        assert_eq!(fills(&ring), [3, 1, 2]);
        assert_eq!(ring.primary(), &key(3, 24));

        assert_eq!(ring.remove(&[1; 16]), Ok(true));
        assert_eq!(ring.remove(&[1; 16]), Ok(false));
        assert_eq!(ring.remove(b"of no valid length"), Ok(false));
        assert_eq!(fills(&ring), [3, 2]);
    }

    #[test]
    fn errors_match_hashicorp_serf_and_change_nothing() {
        let mut ring = Keyring::new(key(1, 16));
        let before = ring.clone();
        for (result, text) in [
            (
                ring.install(&[0; 15]),
                "key size must be 16, 24 or 32 bytes",
            ),
            (
                ring.use_key(&[9; 16]),
                "Requested key is not in the keyring",
            ),
            (
                ring.remove(&[1; 16]),
                "Removing the primary key is not allowed",
            ),
        ] {
            assert_eq!(result.expect_err(text).to_string(), text);
        }
        let empty = Keyring::from_keys([]).expect_err("no keys");
        assert_eq!(empty.to_string(), "Keyring file contains no keys");
        assert_eq!(ring, before);
    }

    #[test]
    fn a_full_ring_takes_no_more_keys_but_still_rotates() {
        let limit = Keyring::MAX_KEYS as u8;
        let mut ring = Keyring::from_keys((0..limit).map(|fill| key(fill, 16))).expect("valid");
        assert_eq!(ring.install(&[limit; 16]), Err(KeyringError::Full));
        assert_eq!(ring.install(&[5; 16]), Ok(false));
        assert_eq!(ring.use_key(&[5; 16]), Ok(true));
        assert_eq!(ring.remove(&[0; 16]), Ok(true));
        assert_eq!(ring.install(&[limit; 16]), Ok(true));
        let too_many = (0..=limit).map(|fill| key(fill, 16));
        assert_eq!(Keyring::from_keys(too_many), Err(KeyringError::Full));
    }

    #[test]
    fn a_key_is_not_printed() {
        let ring = Keyring::new(Key::from_base64("QEFCQ0RFRkdISUpLTE1OTw==").expect("valid"));
        assert_eq!(format!("{ring:?}"), "Keyring([Key(16 bytes)])");
    }

    #[test]
    fn base64_is_parsed_like_hashicorp_serf() {
        let expected: Vec<u8> = (0x40..0x50).collect();
        // The second has trailing bits; the others are from files.
        for text in [
            "QEFCQ0RFRkdISUpLTE1OTw==",
            "QEFCQ0RFRkdISUpLTE1OTx==",
            "QEFCQ0RFRkdISUpLTE1OTw==\n",
            "QEFC\r\nQ0RFRkdISUpLTE1OTw=\n=\r\n\n\n\n\n",
        ] {
            assert_eq!(Key::from_base64(text).expect("valid").as_bytes(), expected);
        }
        for (text, error) in [
            ("", KeyringError::KeySize { len: 0 }),
            ("QEFC", KeyringError::KeySize { len: 3 }),
            ("QEFCQ0RFRkdISUpLTE1OTw", KeyringError::Base64),
            ("QEFCQ0RFRkdISUpLTE1OT-==", KeyringError::Base64),
            ("no base64!", KeyringError::Base64),
        ] {
            assert_eq!(Key::from_base64(text), Err(error), "{text}");
        }
        let long = "QEFC".repeat(1000);
        assert_eq!(
            Key::from_base64(&long),
            Err(KeyringError::KeySize { len: 3000 })
        );
    }

    proptest! {
        #[test]
        fn a_key_survives_base64(bytes in prop::collection::vec(any::<u8>(), 0..40)) {
            match Key::new(&bytes) {
                Ok(key) => prop_assert_eq!(Key::from_base64(&key.to_base64()), Ok(key)),
                Err(error) => {
                    prop_assert!(![16, 24, 32].contains(&bytes.len()));
                    prop_assert_eq!(error, KeyringError::KeySize { len: bytes.len() });
                }
            }
        }

        #[test]
        fn any_text_is_a_key_or_an_error(text in ".{0,60}") {
            if let Ok(key) = Key::from_base64(&text) {
                prop_assert_eq!(Key::new(key.as_bytes()), Ok(key));
            }
        }

        /// Compares the keyring with a plain list.
        #[test]
        fn any_operations_keep_the_order_and_no_key_twice(
            steps in prop::collection::vec((0..3u8, 0..6u8), 0..40),
        ) {
            let mut ring = Keyring::new(key(0, 16));
            let mut model = alloc::vec![0];
            for (operation, fill) in steps {
                let bytes = [fill; 16];
                let position = model.iter().position(|&other| other == fill);
                match (operation, position) {
                    (0, None) => {
                        prop_assert_eq!(ring.install(&bytes), Ok(true));
                        model.push(fill);
                    }
                    (0, Some(_)) => prop_assert_eq!(ring.install(&bytes), Ok(false)),
                    (1, None) => prop_assert_eq!(ring.use_key(&bytes), Err(KeyringError::Absent)),
                    (1, Some(at)) => {
                        prop_assert_eq!(ring.use_key(&bytes), Ok(at != 0));
                        model.remove(at);
                        model.insert(0, fill);
                    }
                    (_, Some(0)) => {
                        prop_assert_eq!(ring.remove(&bytes), Err(KeyringError::RemovePrimary));
                    }
                    (_, at) => {
                        prop_assert_eq!(ring.remove(&bytes), Ok(at.is_some()));
                        model.retain(|&other| other != fill);
                    }
                }
                prop_assert_eq!(fills(&ring), model.clone());
            }
        }
    }
}
