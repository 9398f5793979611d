//! The cluster label that prefixes packets and streams (wire-protocol reference, section 2.3).
//!
//! A label prevents clusters from merging by accident. It is not secret, but encryption
//! authenticates it.

use alloc::boxed::Box;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

/// The first byte of a labelled packet or stream. No other data starts with it.
pub const FIRST_BYTE: u8 = 244;

/// The name of a cluster: up to 255 bytes, or none.
#[derive(Debug, Clone, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Label(Box<[u8]>);

impl Label {
    /// The maximum length in bytes.
    pub const MAX_LEN: usize = 255;

    /// Returns the empty label, which adds no header.
    #[must_use]
    pub fn none() -> Self {
        Self::default()
    }

    /// Creates a label. An empty string means no label.
    ///
    /// # Errors
    /// Fails if `label` is longer than [`MAX_LEN`](Self::MAX_LEN).
    pub fn new(label: &str) -> Result<Self, LabelTooLong> {
        match label.len() {
            0..=Self::MAX_LEN => Ok(Self(label.as_bytes().into())),
            len => Err(LabelTooLong { len }),
        }
    }

    /// Returns the label's bytes.
    #[must_use]
    pub const fn as_bytes(&self) -> &[u8] {
        &self.0
    }

    /// Returns the length of the label header in bytes.
    #[must_use]
    pub const fn header_len(&self) -> usize {
        match self.0.len() {
            0 => 0,
            len => 2 + len,
        }
    }

    /// Appends the header for a packet or an outbound stream.
    pub fn append_header(&self, out: &mut Vec<u8>) {
        if let Ok(len @ 1..) = u8::try_from(self.0.len()) {
            out.extend_from_slice(&[FIRST_BYTE, len]);
            out.extend_from_slice(&self.0);
        }
    }

    /// Verifies a packet's label and returns the length of its header.
    ///
    /// # Errors
    /// Fails if the label differs, or with [`LabelError::Partial`] if the header is truncated.
    pub fn check(&self, packet: &[u8]) -> Result<usize, LabelError> {
        let found = match packet {
            [] if !self.0.is_empty() => return Err(LabelError::Partial),
            [FIRST_BYTE] => return Err(LabelError::Partial),
            [FIRST_BYTE, 0, ..] => return Err(LabelError::Empty),
            [FIRST_BYTE, len, rest @ ..] => match rest.get(..usize::from(*len)) {
                Some(found) => found,
                None => return Err(LabelError::Partial),
            },
            _ => &[],
        };
        // Most clusters have no label, and `memcmp` is slow for the dangling pointer of an empty slice.
        if found.is_empty() && self.0.is_empty() || found == &*self.0 {
            Ok(self.header_len())
        } else if found.is_empty() {
            Err(LabelError::Absent)
        } else {
            Err(LabelError::Other)
        }
    }
}

/// The error for a label that exceeds [`Label::MAX_LEN`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("a label has at most {} bytes, this one has {len}", Label::MAX_LEN)]
pub struct LabelTooLong {
    /// The label's length in bytes.
    pub len: usize,
}

/// The reason why a packet or stream has the wrong label.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum LabelError {
    /// The header is incomplete. On a stream, wait for more data.
    #[error("a truncated label")]
    Partial,
    /// The header contains an empty label.
    #[error("an empty label")]
    Empty,
    /// The expected label is missing.
    #[error("a missing label")]
    Absent,
    /// The label is another cluster's, or none was expected.
    #[error("the label of another cluster")]
    Other,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_matching_label_is_accepted() {
        let label = Label::new("one").expect("short");
        let mut packet = Vec::new();
        label.append_header(&mut packet);
        assert_eq!(packet, b"\xf4\x03one");
        assert_eq!(label.header_len(), packet.len());
        packet.push(7);
        assert_eq!(label.check(&packet), Ok(5));
        let other = Label::new("two").expect("short");
        assert_eq!(other.check(&packet), Err(LabelError::Other));
        assert_eq!(Label::none().check(&packet), Err(LabelError::Other));
        assert_eq!(label.check(b"\x07"), Err(LabelError::Absent));
        assert_eq!(label.check(b"\xf4\x00\x07"), Err(LabelError::Empty));
        for cut in 0..5 {
            assert_eq!(
                label.check(&packet[..cut]),
                Err(LabelError::Partial),
                "{cut}"
            );
        }
    }

    #[test]
    fn without_a_label_nothing_is_added() {
        let label = Label::none();
        let mut packet = Vec::new();
        label.append_header(&mut packet);
        assert!(packet.is_empty());
        assert_eq!(label.check(b"\x07"), Ok(0));
        assert_eq!(label.check(b""), Ok(0));
    }

    #[test]
    fn a_label_has_at_most_255_bytes() {
        assert_eq!(Label::new(&"x".repeat(256)), Err(LabelTooLong { len: 256 }));
        let longest = Label::new(&"x".repeat(255)).expect("just short enough");
        let mut packet = Vec::new();
        longest.append_header(&mut packet);
        assert_eq!(longest.check(&packet), Ok(257));
    }
}
