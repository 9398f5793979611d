//! The bytes of tags in a member's metadata (wire-protocol reference, section 7.11).

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

use super::msgpack::{Reader, append_map_len, append_text};

/// Key-value pairs that a member announces about itself.
pub type Tags = BTreeMap<String, String>;

/// The maximum size of encoded tags, in bytes.
pub const META_LIMIT: usize = 512;

/// First byte of metadata that holds tags; anything else is a bare role of the oldest protocol.
pub(crate) const MAGIC: u8 = 0xff;

/// Appends the map without the magic byte.
pub(crate) fn append_tags(out: &mut Vec<u8>, tags: &Tags) {
    append_map_len(out, tags.len());
    for (key, value) in tags {
        append_text(out, key.as_bytes());
        append_text(out, value.as_bytes());
    }
}

/// Returns the bytes after the tags, or none if the tags are malformed.
pub(crate) fn trailer(meta: &[u8]) -> &[u8] {
    let Some((&MAGIC, map)) = meta.split_first() else {
        return &[];
    };
    let mut reader = Reader::new(map);
    match after_short_tags(map) {
        Some(rest) => rest,
        None if reader.skip().is_ok() => reader.rest(),
        None => &[],
    }
}

/// The fast path for fewer than 16 tags of fewer than 32 bytes each. Returns `None` for others.
fn after_short_tags(map: &[u8]) -> Option<&[u8]> {
    let (&header @ 0x80..=0x8f, mut rest) = map.split_first()? else {
        return None;
    };
    for _ in 0..2 * (header & 0x0f) {
        let (&len @ 0xa0..=0xbf, text) = rest.split_first()? else {
            return None;
        };
        rest = text.get(usize::from(len & 0x1f)..)?;
    }
    Some(rest)
}

/// Decodes the map up to the first error.
pub(crate) fn read_tags(map: &[u8]) -> Tags {
    let mut tags = Tags::new();
    let mut reader = Reader::new(map);
    // The declared length is not trusted for allocation.
    for _ in 0..reader.map_len().unwrap_or(0) {
        let (Ok(key), Ok(value)) = (reader.text(), reader.text()) else {
            break;
        };
        tags.insert(text(key), text(value));
    }
    tags
}

pub(crate) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

/// Returns the value of one tag in metadata, without allocating.
pub(crate) fn find<'a>(meta: &'a [u8], wanted: &str) -> Option<&'a [u8]> {
    let mut reader = Reader::new(meta.strip_prefix(&[MAGIC])?);
    for _ in 0..reader.map_len().ok()? {
        let (key, value) = (reader.text().ok()?, reader.text().ok()?);
        if key == wanted.as_bytes() {
            return Some(value);
        }
    }
    None
}
