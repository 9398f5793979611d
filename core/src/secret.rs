//! Buffers that are zeroised before they are freed.
//!
//! Keys travel in queries and responses, so all their payloads are treated as secret, as is all
//! decrypted data.

use alloc::boxed::Box;
use alloc::vec::Vec;
use core::fmt;
use core::ops::Deref;

use serde::{Deserialize, Serialize};
use zeroize::{Zeroize as _, Zeroizing};

/// Bytes that are overwritten when they are dropped, and not printed.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Secret(Zeroizing<Box<[u8]>>);

impl From<&[u8]> for Secret {
    fn from(bytes: &[u8]) -> Self {
        Self(Zeroizing::new(bytes.into()))
    }
}

impl Deref for Secret {
    type Target = [u8];

    fn deref(&self) -> &[u8] {
        &self.0
    }
}

impl fmt::Debug for Secret {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} bytes", self.len())
    }
}

/// Truncates a buffer, and zeroises the removed bytes.
pub(crate) fn truncate(buf: &mut Vec<u8>, len: usize) {
    if let Some(tail) = buf.get_mut(len..) {
        tail.zeroize();
        buf.truncate(len);
    }
}

/// Extends a buffer with zeros to `len` bytes, and zeroises the old allocation if it moves.
pub(crate) fn extend(buf: &mut Vec<u8>, len: usize) {
    if len > buf.capacity() {
        let mut larger = Vec::with_capacity(len);
        larger.extend_from_slice(buf);
        truncate(buf, 0);
        *buf = larger;
    }
    buf.resize(len, 0);
}
