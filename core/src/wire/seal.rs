//! The encryption envelope: AES-GCM (wire-protocol reference, section 2.4).
//!
//! ```text
//! sealed = version (0 or 1) | nonce (12 bytes) | ciphertext | tag (16 bytes)
//! packet = sealed
//! frame  = 10 | length of what follows (u32, big-endian) | sealed
//! ```
//!
//! The payload may be in either wire format. The cluster label and, on a stream, the five header
//! bytes are authenticated as associated data. Nodes write version 1. Version 0, used only by the
//! oldest protocol, pads the plaintext to 16-byte blocks.
//!
//! Encryption and decryption work in place, without allocating. A nonce must never be reused with
//! the same key. [`Sealer::nonce`] derives it from twelve random bytes and the message, which
//! protects against a generator that repeats after a virtual machine is restored or cloned.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;
use core::hash::Hasher as _;

use aes_gcm::aead::consts::U12;
use aes_gcm::{AeadInOut, Aes128Gcm, Aes256Gcm, AesGcm, KeyInit, Tag, aes};
use siphasher::sip128::{Hasher128 as _, SipHasher24};
use zeroize::{Zeroize as _, Zeroizing};

use super::label::Label;
use super::native::Frame;
use crate::keyring::{Key, Keyring};

/// The number of bytes that encryption adds to a packet.
pub const PACKET_OVERHEAD: usize = 1 + NONCE_LEN + TAG_LEN;

/// The number of bytes that encryption adds to a stream frame.
pub const FRAME_OVERHEAD: usize = FRAME_HEADER + PACKET_OVERHEAD;

/// The first byte of an encrypted frame. No plaintext frame of either wire format starts with it.
pub const FRAME_FIRST_BYTE: u8 = 10;

/// The length of a nonce in bytes.
pub const NONCE_LEN: usize = 12;

const TAG_LEN: usize = 16;
const FRAME_HEADER: usize = 5;
const PADDED_VERSION: u8 = 0;
/// The newest encryption version, and the only one that is written.
pub(crate) const VERSION: u8 = 1;
const BLOCK: usize = 16;

type Aes192Gcm = AesGcm<aes::Aes192, U12>;

/// Encrypts with a keyring's primary key, and decrypts with any of its keys.
///
/// Create a new sealer whenever the keyring changes. Keys are zeroised on drop and never printed.
#[derive(Clone)]
pub struct Sealer {
    /// The primary key comes first. Never empty.
    ciphers: Vec<Cipher>,
    /// The key for deriving nonces, which is itself derived from the primary key.
    nonce_key: Zeroizing<[u8; 16]>,
}

/// How one message is encrypted.
#[derive(Clone, Copy)]
pub(crate) struct Seal {
    /// The index of the key in the keyring.
    pub(crate) key: usize,
    pub(crate) version: u8,
    pub(crate) nonce: [u8; NONCE_LEN],
}

impl Seal {
    /// Selects the primary key and the current version.
    pub(crate) const fn new(nonce: [u8; NONCE_LEN]) -> Self {
        Self {
            key: 0,
            version: VERSION,
            nonce,
        }
    }
}

/// An expanded key.
///
/// The variants are boxed, so that each zeroises all of its memory. A smaller one would otherwise be padded with bytes from
/// the stack, where encryption with VAES leaves the round keys of other keys.
#[derive(Clone)]
enum Cipher {
    Aes128(Box<Aes128Gcm>),
    Aes192(Box<Aes192Gcm>),
    Aes256(Box<Aes256Gcm>),
}

impl Cipher {
    fn new(key: &Key) -> Self {
        let bytes = key.as_bytes();
        match bytes.len() {
            16 => Aes128Gcm::new_from_slice(bytes).map(|it| Self::Aes128(Box::new(it))),
            24 => Aes192Gcm::new_from_slice(bytes).map(|it| Self::Aes192(Box::new(it))),
            _ => Aes256Gcm::new_from_slice(bytes).map(|it| Self::Aes256(Box::new(it))),
        }
        .expect("a key has 16, 24 or 32 bytes")
    }

    fn encrypt(&self, nonce: [u8; NONCE_LEN], aad: &[u8], plain: &mut [u8]) -> [u8; TAG_LEN] {
        let nonce = nonce.into();
        match self {
            Self::Aes128(c) => c.encrypt_inout_detached(&nonce, aad, plain.into()),
            Self::Aes192(c) => c.encrypt_inout_detached(&nonce, aad, plain.into()),
            Self::Aes256(c) => c.encrypt_inout_detached(&nonce, aad, plain.into()),
        }
        .expect("messages are shorter than 64 GiB")
        .into()
    }

    /// Returns `false` and leaves `bytes` unchanged if authentication fails. The tag is compared in
    /// constant time, before decryption.
    fn decrypt(&self, nonce: [u8; NONCE_LEN], aad: &[u8], bytes: &mut [u8], tag: &Tag) -> bool {
        let nonce = nonce.into();
        match self {
            Self::Aes128(c) => c.decrypt_inout_detached(&nonce, aad, bytes.into(), tag),
            Self::Aes192(c) => c.decrypt_inout_detached(&nonce, aad, bytes.into(), tag),
            Self::Aes256(c) => c.decrypt_inout_detached(&nonce, aad, bytes.into(), tag),
        }
        .is_ok()
    }
}

/// The nonce reserved for deriving the nonce key. A random collision with it is as unlikely as any
/// other nonce collision.
const NONCE_KEY_NONCE: [u8; NONCE_LEN] = [0xff; NONCE_LEN];

/// Returns a fingerprint that identifies a key without revealing it: the tag of an empty message
/// under a reserved nonce.
pub(crate) fn key_check_value(key: &Key) -> [u8; 4] {
    let [a, b, c, d, ..] = Cipher::new(key).encrypt([0; NONCE_LEN], &[], &mut []);
    [a, b, c, d]
}

impl Sealer {
    /// Creates a sealer from a keyring.
    #[must_use]
    pub fn new(ring: &Keyring) -> Self {
        let sealer = Self::expand(ring);
        wipe_stack();
        sealer
    }

    /// A separate function, so that the key material it leaves on the stack is below the caller's
    /// frame.
    #[inline(never)]
    fn expand(ring: &Keyring) -> Self {
        let ciphers: Vec<Cipher> = ring.keys().iter().map(Cipher::new).collect();
        let mut nonce_key = Zeroizing::new([0; 16]);
        if let [primary, ..] = &ciphers[..] {
            primary.encrypt(NONCE_KEY_NONCE, &[], nonce_key.as_mut_slice());
        }
        Self { ciphers, nonce_key }
    }

    /// Derives a nonce as a keyed hash of `drawn` and all sealed data, so that different messages
    /// get different nonces even if `drawn` repeats.
    #[must_use]
    pub fn nonce(
        &self,
        drawn: [u8; NONCE_LEN],
        label: &Label,
        frame: bool,
        plain: &[u8],
    ) -> [u8; NONCE_LEN] {
        let mut hasher = SipHasher24::new_with_key(&self.nonce_key);
        let label = label.as_bytes();
        hasher.write(&drawn);
        hasher.write(&[frame.into(), label.len() as u8]);
        hasher.write(label);
        hasher.write(plain);
        let hash = hasher.finish128().as_u128().to_le_bytes();
        let mut nonce = [0; NONCE_LEN];
        nonce.copy_from_slice(&hash[..NONCE_LEN]);
        nonce
    }

    /// Encrypts the packet in `buf[start..]` in place. `nonce` must never be reused.
    pub fn seal_packet(
        &self,
        buf: &mut Vec<u8>,
        start: usize,
        nonce: [u8; NONCE_LEN],
        label: &Label,
    ) {
        self.seal(buf, start, Seal::new(nonce), label.as_bytes());
    }

    /// Encrypts the stream frame in `buf[start..]` in place. `nonce` must never be reused.
    pub fn seal_frame(
        &self,
        buf: &mut Vec<u8>,
        start: usize,
        nonce: [u8; NONCE_LEN],
        label: &Label,
    ) {
        self.seal_with_header(buf, start, Seal::new(nonce), label);
    }

    /// Encrypts a frame, and prepends its header.
    pub(crate) fn seal_with_header(
        &self,
        buf: &mut Vec<u8>,
        start: usize,
        seal: Seal,
        label: &Label,
    ) {
        let len = PACKET_OVERHEAD + padded_len(seal.version, buf.len() - start);
        let len = u32::try_from(len).expect("frames are shorter than 4 GiB");
        let mut header = [FRAME_FIRST_BYTE; FRAME_HEADER];
        header[1..].copy_from_slice(&len.to_be_bytes());
        let aad = FrameAad::new(header, label);
        self.seal(buf, start, seal, aad.as_bytes());
        insert(buf, start, &header);
    }

    /// Encrypts `buf[start..]` in place, and authenticates `aad` with it.
    pub(crate) fn seal(&self, buf: &mut Vec<u8>, start: usize, seal: Seal, aad: &[u8]) {
        let plain = buf.len() - start;
        let padded = padded_len(seal.version, plain);
        let padding = u8::try_from(padded - plain).expect("at most a block");
        buf.reserve(PACKET_OVERHEAD + usize::from(padding));
        buf.resize(start + padded, padding);
        // The keyring may have changed since the caller chose the key.
        let cipher = self.ciphers.get(seal.key).unwrap_or(&self.ciphers[0]);
        let tag = cipher.encrypt(seal.nonce, aad, &mut buf[start..]);
        buf.extend_from_slice(&tag);
        let mut header = [seal.version; 1 + NONCE_LEN];
        header[1..].copy_from_slice(&seal.nonce);
        insert(buf, start, &header);
    }

    /// Decrypts a packet in place. The label must already be removed.
    ///
    /// # Errors
    /// See [`SealError`]. Except after [`SealError::Padding`], the packet is unchanged and can be
    /// processed as plaintext.
    pub fn open_packet<'p>(
        &self,
        packet: &'p mut [u8],
        label: &Label,
    ) -> Result<&'p [u8], SealError> {
        self.open(packet, label.as_bytes()).map(|(_, plain)| plain)
    }

    /// Decrypts a complete stream frame in place. Use [`frame`] to find its end. Trailing bytes are
    /// ignored.
    ///
    /// # Errors
    /// See [`SealError`].
    pub fn open_frame<'p>(
        &self,
        received: &'p mut [u8],
        label: &Label,
    ) -> Result<&'p [u8], SealError> {
        self.open_frame_by(received, label).map(|(_, plain)| plain)
    }

    /// Like [`open_frame`](Self::open_frame), but also returns the index of the key used.
    pub(crate) fn open_frame_by<'p>(
        &self,
        received: &'p mut [u8],
        label: &Label,
    ) -> Result<(usize, &'p [u8]), SealError> {
        let Frame::Complete { len } = frame(received, usize::MAX)? else {
            return Err(SealError::TooShort {
                len: received.len(),
            });
        };
        let (header, sealed) = received[..len]
            .split_first_chunk_mut()
            .expect("a complete frame has a header");
        let aad = FrameAad::new(*header, label);
        self.open(sealed, aad.as_bytes())
    }

    /// Decrypts in place. Returns the index of the key used, and the plaintext.
    pub(crate) fn open<'p>(
        &self,
        sealed: &'p mut [u8],
        aad: &[u8],
    ) -> Result<(usize, &'p [u8]), SealError> {
        let too_short = SealError::TooShort { len: sealed.len() };
        let (&mut version, rest) = sealed.split_first_mut().ok_or(too_short)?;
        if version > VERSION {
            return Err(SealError::Version(version));
        }
        let (nonce, rest) = rest.split_first_chunk_mut().ok_or(too_short)?;
        let (bytes, tag) = rest.split_last_chunk_mut().ok_or(too_short)?;
        let nonce = *nonce;
        let tag = Tag::from(*tag);
        let mut ciphers = self.ciphers.iter();
        let key = ciphers.position(|cipher| cipher.decrypt(nonce, aad, bytes, &tag));
        let key = key.ok_or(SealError::NoKey)?;
        match version {
            PADDED_VERSION => without_padding(bytes).map(|plain| (key, plain)),
            _ => Ok((key, bytes)),
        }
    }
}

impl fmt::Debug for Sealer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Sealer({} keys)", self.ciphers.len())
    }
}

/// A frame's associated data: its header and the label.
struct FrameAad {
    bytes: [u8; FRAME_HEADER + Label::MAX_LEN],
    len: usize,
}

impl FrameAad {
    fn new(header: [u8; FRAME_HEADER], label: &Label) -> Self {
        let mut bytes = [0; FRAME_HEADER + Label::MAX_LEN];
        let label = label.as_bytes();
        let len = FRAME_HEADER + label.len();
        bytes[..FRAME_HEADER].copy_from_slice(&header);
        bytes[FRAME_HEADER..len].copy_from_slice(label);
        Self { bytes, len }
    }

    fn as_bytes(&self) -> &[u8] {
        &self.bytes[..self.len]
    }
}

/// Checks whether `received` contains a complete encrypted frame. Reads only the header.
///
/// `cap` is the maximum size in bytes, including the header. A larger size is rejected as soon as
/// the header arrives, so the caller never buffers more than `cap`.
///
/// # Errors
/// Returns [`SealError::Plain`], [`SealError::TooShort`] or [`SealError::TooLarge`]. Errors are
/// final.
pub fn frame(received: &[u8], cap: usize) -> Result<Frame, SealError> {
    let Some((&first, rest)) = received.split_first() else {
        return Ok(Frame::Partial);
    };
    if first != FRAME_FIRST_BYTE {
        return Err(SealError::Plain);
    }
    let Some((sealed_len, _)) = rest.split_first_chunk() else {
        return Ok(Frame::Partial);
    };
    let len = u64::from(u32::from_be_bytes(*sealed_len)) + FRAME_HEADER as u64;
    match usize::try_from(len) {
        Ok(len) if len < FRAME_OVERHEAD => Err(SealError::TooShort { len }),
        Ok(len) if len <= cap && len <= received.len() => Ok(Frame::Complete { len }),
        Ok(len) if len <= cap => Ok(Frame::Partial),
        _ => Err(SealError::TooLarge { len, cap }),
    }
}

const fn padded_len(version: u8, len: usize) -> usize {
    match version {
        PADDED_VERSION => len + BLOCK - len % BLOCK,
        _ => len,
    }
}

/// Strips the padding, in which every byte holds the padding's length. The data is already
/// authenticated, so the error is not a padding oracle.
fn without_padding(padded: &[u8]) -> Result<&[u8], SealError> {
    let padding = padded.last().copied().unwrap_or(0);
    let plain = padded.len().checked_sub(padding.into());
    match plain.map(|len| padded.split_at(len)) {
        Some((plain, tail))
            if padded.len().is_multiple_of(BLOCK)
                && (1..=BLOCK).contains(&tail.len())
                && tail.iter().all(|&byte| byte == padding) =>
        {
            Ok(plain)
        }
        _ => Err(SealError::Padding),
    }
}

/// Inserts `header` at `buf[start]`.
fn insert(buf: &mut Vec<u8>, start: usize, header: &[u8]) {
    let end = buf.len();
    buf.extend_from_slice(header);
    buf.copy_within(start..end, start + header.len());
    buf[start..start + header.len()].copy_from_slice(header);
}

/// Overwrites the stack below the caller, where key expansion and moves leave copies of keys.
/// Unoptimised builds use 4 KiB for that, or 9 KiB with VAES, which stores each round key four
/// times.
#[inline(never)]
fn wipe_stack() {
    [0_u8; 16 << 10].zeroize();
}

/// The reason why a packet or frame cannot be decrypted.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum SealError {
    /// The frame is not encrypted.
    #[error("not encrypted")]
    Plain,
    /// The data is shorter than an empty envelope.
    #[error("{len} bytes, too few for an encrypted message")]
    TooShort {
        /// The length in bytes.
        len: usize,
    },
    /// The frame's declared length exceeds the limit.
    #[error("a message of {len} bytes exceeds the limit of {cap}")]
    TooLarge {
        /// The length in bytes, including the header.
        len: u64,
        /// The limit in bytes.
        cap: usize,
    },
    /// The encryption version is unknown, or the data is not encrypted.
    #[error("unknown encryption version {0}")]
    Version(u8),
    /// Authentication failed: the key or label differs, or the data was modified.
    #[error("no installed key could decrypt the message")]
    NoKey,
    /// The padding is invalid. The version byte is not authenticated, so this may be a modified
    /// version 1 packet.
    #[error("an encrypted message with broken padding")]
    Padding,
}

#[cfg(test)]
mod tests;
