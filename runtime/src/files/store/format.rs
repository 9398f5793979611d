//! The bytes of a store. Integers are little-endian.
//!
//! ```text
//! file    = "serf store 1\n" synced commit*
//! synced  = length:u64 crc32:u32              a prefix of the file that is known to be durable
//! commit  = length:u64 crc32:u32 change*      the checksum covers the length and the changes
//! change  = table:field key:field value:field
//! field   = length:u32 bytes                  a value of length 2^32 - 1 is a deletion
//! ```
//!
//! An invalid commit after the synced prefix is an interrupted write, and is ignored. One within the
//! prefix means that the file is damaged, unless the file just ends early. A copy does if its size was
//! taken before a commit, and its header read after it.

use std::collections::BTreeMap;

const MAGIC: &[u8] = b"serf store 1\n";
const PREFIX_LEN: usize = 12;
const DELETED: u32 = u32::MAX;

/// The offset of the synced length.
pub(super) const SYNCED_AT: u64 = MAGIC.len() as u64;

/// Values by table and key.
type Values<'a> = BTreeMap<(&'a [u8], &'a [u8]), &'a [u8]>;

/// A table, a key, and a value or `None` for a deletion.
pub(super) type Change<'a> = (&'a [u8], &'a [u8], Option<&'a [u8]>);

/// The valid part of a file.
pub(super) struct Contents<'a> {
    pub(super) values: Values<'a>,
    /// Its length.
    pub(super) end: u64,
    /// Whether the file ends before its synced prefix does.
    pub(super) is_cut_short: bool,
}

fn prefix(length: u64, body: &[u8]) -> Vec<u8> {
    let mut checksum = crc32fast::Hasher::new();
    checksum.update(&length.to_le_bytes());
    checksum.update(body);
    [
        &length.to_le_bytes()[..],
        &checksum.finalize().to_le_bytes(),
    ]
    .concat()
}

/// Encodes the synced length.
pub(super) fn synced(length: u64) -> Vec<u8> {
    prefix(length, &[])
}

/// Encodes one commit.
pub(super) fn commit<'a>(changes: impl Iterator<Item = Change<'a>>) -> Vec<u8> {
    let mut bytes = vec![0; PREFIX_LEN];
    for field in changes.flat_map(|(table, key, value)| [Some(table), Some(key), value]) {
        let length = field.map_or(DELETED, |field| field.len() as u32);
        bytes.extend_from_slice(&length.to_le_bytes());
        bytes.extend_from_slice(field.unwrap_or_default());
    }
    let (head, body) = bytes.split_at_mut(PREFIX_LEN);
    head.copy_from_slice(&prefix(body.len() as u64, body));
    bytes
}

/// Returns the size of a value within a commit.
pub(super) fn size(table: &[u8], key: &[u8], value: &[u8]) -> u64 {
    (table.len() + key.len() + value.len() + 3 * size_of::<u32>()) as u64
}

/// Encodes a whole file with these values.
pub(super) fn file<'a>(values: impl Iterator<Item = Change<'a>>) -> Vec<u8> {
    let commit = commit(values);
    let length = MAGIC.len() + PREFIX_LEN + commit.len();
    [MAGIC, &synced(length as u64), &commit].concat()
}

/// Returns `None` if the file is damaged.
pub(super) fn parse(file: &[u8]) -> Option<Contents<'_>> {
    let (head, mut rest) = file.strip_prefix(MAGIC)?.split_at_checked(PREFIX_LEN)?;
    // This field is overwritten in place, so a power loss can tear it.
    let stated = u64::from_le_bytes(*head.first_chunk()?);
    let durable = (synced(stated) == head).then_some(stated);
    let mut values = Values::new();
    while let Some(mut body) = next_commit(&mut rest) {
        while !body.is_empty() {
            let key = (next_field(&mut body)??, next_field(&mut body)??);
            match next_field(&mut body)? {
                Some(value) => values.insert(key, value),
                None => values.remove(&key),
            };
        }
    }
    let length = file.len() as u64;
    let end = (file.len() - rest.len()) as u64;
    // Without a synced length, only a file that is valid to its end can be trusted.
    let required = durable.unwrap_or(length);
    let is_cut_short = length < required && is_incomplete(rest);
    // A file is created with a commit, which holds all that earlier files did.
    let has_commit = end > SYNCED_AT + PREFIX_LEN as u64;
    let is_usable = has_commit && (end >= required || is_cut_short);
    is_usable.then_some(Contents {
        values,
        end,
        is_cut_short,
    })
}

/// Returns `true` if the bytes end before the commit that they begin.
fn is_incomplete(bytes: &[u8]) -> bool {
    let Some((head, body)) = bytes.split_at_checked(PREFIX_LEN) else {
        return true;
    };
    let length = head.first_chunk().map(|it| u64::from_le_bytes(*it));
    length.is_some_and(|length| length > body.len() as u64)
}

fn next_commit<'a>(bytes: &mut &'a [u8]) -> Option<&'a [u8]> {
    let (head, rest) = bytes.split_at_checked(PREFIX_LEN)?;
    let length = u64::from_le_bytes(*head.first_chunk()?);
    let (body, rest) = rest.split_at_checked(length.try_into().ok()?)?;
    if prefix(length, body) != head {
        return None;
    }
    *bytes = rest;
    Some(body)
}

/// Returns `Some(None)` for a deletion.
fn next_field<'a>(bytes: &mut &'a [u8]) -> Option<Option<&'a [u8]>> {
    let length = u32::from_le_bytes(*bytes.split_off(..4)?.first_chunk()?);
    match length {
        DELETED => Some(None),
        length => bytes.split_off(..length as usize).map(Some),
    }
}
