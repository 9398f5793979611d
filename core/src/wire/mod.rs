//! Wire formats.
//!
//! [`native`] is this implementation's format, and [`memberlist`] is HashiCorp's. Both encode the
//! same [messages](crate::message), and the first byte distinguishes them. [`seal`] (encryption)
//! and [`label`] wrap either format. Memberlist records and tags use MessagePack.
//!
//! ```text
//! packet = label | sealed (native packet or memberlist packet)
//! stream = label | sealed (native frame or memberlist frame); the response has no label
//! ```
//!
//! The label and the encryption are present only if they are configured.

use core::fmt;

use serde::{Deserialize, Serialize};

#[cfg(test)]
mod fixtures;
pub mod label;
pub mod memberlist;
pub(crate) mod message;
pub(crate) mod msgpack;
pub mod native;
pub(crate) mod query;
pub mod seal;
pub(crate) mod tags;

#[cfg(feature = "internal")]
pub use msgpack::MsgpackElement;

/// A wire format.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum Wire {
    /// This implementation's own format.
    Native,
    /// The format of HashiCorp's memberlist, which nodes also accept by default.
    Memberlist,
}

impl Wire {
    /// Returns the name used in command output.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Native => "native",
            Self::Memberlist => "memberlist",
        }
    }

    /// Detects the format from the first byte of an unlabelled, decrypted packet or frame.
    #[must_use]
    pub const fn of(first_byte: u8) -> Option<Self> {
        if native::is_first_byte(first_byte) {
            Some(Self::Native)
        } else if memberlist::is_first_byte(first_byte) {
            Some(Self::Memberlist)
        } else {
            None
        }
    }
}

impl fmt::Display for Wire {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.pad(self.as_str())
    }
}

/// The wire formats that a node sends and accepts.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum Wires {
    /// Both formats, preferring the native one for peers that support it.
    #[default]
    Auto,
    /// Only the native format. HashiCorp's agents cannot join.
    Native,
    /// Only the memberlist format, like HashiCorp's agent.
    Memberlist,
}

impl Wires {
    /// Returns the name used in configuration.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Auto => "auto",
            Self::Native => "native",
            Self::Memberlist => "memberlist",
        }
    }

    /// Returns `true` if `wire` is accepted.
    #[must_use]
    pub const fn include(self, wire: Wire) -> bool {
        matches!(
            (self, wire),
            (Self::Auto, _) | (Self::Native, Wire::Native) | (Self::Memberlist, Wire::Memberlist)
        )
    }

    /// Returns the format to send to a peer.
    #[must_use]
    pub(crate) const fn best(self, understands_native: bool) -> Wire {
        match self {
            Self::Auto if understands_native => Wire::Native,
            Self::Native => Wire::Native,
            Self::Auto | Self::Memberlist => Wire::Memberlist,
        }
    }
}

/// Parses the names that [`Wires::as_str`] returns.
impl core::str::FromStr for Wires {
    type Err = UnknownWires;

    fn from_str(text: &str) -> Result<Self, UnknownWires> {
        [Self::Auto, Self::Native, Self::Memberlist]
            .into_iter()
            .find(|wires| wires.as_str() == text)
            .ok_or(UnknownWires)
    }
}

/// The error returned when parsing [`Wires`] fails.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("unknown wire format: expected auto, native or memberlist")]
pub struct UnknownWires;

/// Marks the capability list that follows the tags in a member's metadata: the first byte of each
/// supported format, then [`EXTENSIONS`], [`TREE`] and [`BATCHES`]. A run id and a release may follow.
///
/// HashiCorp's agents ignore bytes after the tags but forward metadata verbatim, so the list
/// reaches every member. No MessagePack value starts with this byte.
const CAPABILITIES: u8 = 0xc1;

/// Advertises the kinds from 16 on. No wire format starts with this byte.
pub(crate) const EXTENSIONS: u8 = 0xd1;

/// Advertises the broadcast tree and delta repair: kinds from 30 on.
pub(crate) const TREE: u8 = 0xd2;

/// Advertises batches of membership updates. Direct messages on links and requests came with them.
pub(crate) const BATCHES: u8 = 0xd3;

/// The bytes of a run id. Each holds seven bits, so that none can be mistaken for a capability.
pub(crate) const RUN_ID_LEN: usize = 5;

/// Appends the capability list to encoded tags. Returns `false` and leaves `meta` unchanged if it
/// does not fit, in which case peers use the memberlist format.
pub(crate) fn append_spoken(meta: &mut alloc::vec::Vec<u8>) -> bool {
    let room = tags::META_LIMIT.saturating_sub(meta.len());
    let spoken = [CAPABILITIES, native::FIRST_BYTE, EXTENSIONS, TREE, BATCHES];
    meta.extend_from_slice(match room {
        0 | 1 => &[],
        2..5 => &spoken[..room],
        _ => &spoken,
    });
    room >= 2
}

/// Removes the capability for batches from metadata, along with the run id that follows it.
pub(crate) fn remove_batches(meta: &mut alloc::vec::Vec<u8>) {
    let trailer = tags::trailer(meta);
    if let Some(index) = trailer.iter().position(|byte| *byte == BATCHES) {
        meta.truncate(meta.len() - trailer.len() + index);
    }
}

/// Returns `true` if the metadata's capability list has this byte.
pub(crate) fn advertises(meta: &[u8], capability: u8) -> bool {
    matches!(tags::trailer(meta), [CAPABILITIES, list @ ..] if list.contains(&capability))
}

/// Returns `true` if the metadata advertises the native format.
pub(crate) fn understands_native(meta: &[u8]) -> bool {
    advertises(meta, native::FIRST_BYTE)
}

/// Appends a run id to metadata that ends with the capability list, if it fits.
pub(crate) fn append_run_id(meta: &mut alloc::vec::Vec<u8>, id: u32) {
    if advertises(meta, BATCHES) && meta.len() + RUN_ID_LEN <= tags::META_LIMIT {
        meta.extend((0..RUN_ID_LEN).rev().map(|n| (id >> (7 * n)) as u8 & 0x7f));
    }
}

/// Returns the run id in metadata.
pub(crate) fn run_id(meta: &[u8]) -> Option<u32> {
    let list = tags::trailer(meta).strip_prefix(&[CAPABILITIES])?;
    let start = list.iter().position(|byte| *byte < 0x80)?;
    let bytes = list.get(start..start + RUN_ID_LEN)?.iter();
    Some(bytes.fold(0, |id, byte| id << 7 | u32::from(*byte)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tags::{self, META_LIMIT, Tags};
    use alloc::vec;

    #[test]
    fn a_run_id_follows_the_capabilities_and_looks_like_none_of_them() {
        let mut meta = vec![0xff, 0x80];
        append_spoken(&mut meta);
        assert_eq!(run_id(&meta), None);
        append_run_id(&mut meta, 0xd4d5_d6d7);
        assert_eq!(meta, b"\xff\x80\xc1\xb1\xd1\xd2\xd3\x0d\x26\x57\x2d\x57");
        assert_eq!(run_id(&meta), Some(0xd4d5_d6d7));
        assert_eq!(run_id(&meta[..meta.len() - 1]), None);
    }

    #[test]
    fn capabilities_follow_the_tags_without_changing_them() {
        let tags: Tags = [("role".into(), "web".into())].into();
        let mut meta = tags::encode(&tags).expect("small tags");
        assert!(!understands_native(&meta));
        assert!(append_spoken(&mut meta));
        assert!(understands_native(&meta) && advertises(&meta, EXTENSIONS));
        assert_eq!(tags::decode(&meta), tags);
        meta.push(0xb7);
        assert!(understands_native(&meta), "and a later format");
    }

    #[test]
    fn bytes_inside_the_tags_are_not_capabilities() {
        let tricky = b"\xff\x81\xa1k\xa2\xc1\xb1";
        assert!(!understands_native(tricky));
        assert!(!understands_native(b"\xff\x81\xa1k\xa9\xc1\xb1"));
        assert!(!understands_native(b"\xc1\xb1"), "a bare role");
        assert!(!understands_native(b"\xff\x80\xc1"));
        assert!(!understands_native(b"\xff\x80\xb1"));
        assert!(understands_native(b"\xff\x80\xc1\xb0\xb1"));
        // Tags in longer forms.
        let long = b"\xff\x81\xa1k\xda\x00\x01v\xc1\xb1";
        assert!(understands_native(long));
        assert!(!understands_native(&long[..long.len() - 1]));
        assert!(!understands_native(b"\xff\xde\x00\x01\xa1k\xc1\xb1"));
    }

    #[test]
    fn capabilities_are_omitted_if_the_tags_fill_the_metadata() {
        let mut meta = vec![0xff; META_LIMIT - 1];
        assert!(!append_spoken(&mut meta));
        assert_eq!(meta.len(), META_LIMIT - 1);
        for free in [2, 3, 4] {
            meta.truncate(META_LIMIT - free);
            assert!(append_spoken(&mut meta));
            assert_eq!(meta.len(), META_LIMIT);
        }
    }

    #[test]
    fn the_formats_share_no_first_byte() {
        assert_eq!(Wire::of(native::FIRST_BYTE), Some(Wire::Native));
        for byte in 0..=u8::MAX {
            assert!(!(native::is_first_byte(byte) && memberlist::is_first_byte(byte)));
        }
        assert_eq!(Wire::of(label::FIRST_BYTE), None);
        assert_eq!(Wire::of(b'G'), None);
    }
}
