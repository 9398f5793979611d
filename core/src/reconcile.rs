//! Set reconciliation: finds the entries in which two nodes differ, without listing all of them.
//!
//! A data set is a list of [`Entry`]s. One node hashes its entries into buckets and sends this
//! summary. The other replies with a [`Request`] that lists its versions in the buckets that
//! differ. With n entries and few differences, both messages take O(√n) bytes.

use alloc::vec;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use crate::wire::native::{self, append_item};

/// Buckets in a summary, so that it fits in one packet.
const MAX_BUCKETS: usize = 512;

/// The version of an entry. Its meaning is up to the data set; an absent entry has `(0, 0)`.
pub(crate) type Version = (u64, u64);

/// One element of a data set.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Entry {
    /// A uniformly distributed hash.
    #[serde(with = "postcard::fixint::le")]
    pub(crate) key: u64,
    pub(crate) version: Version,
}

impl Entry {
    /// Returns the entry's contribution to a checksum. This function is part of the wire format.
    pub(crate) fn hash(self) -> u64 {
        let mix = |value: u64| {
            let product = u128::from(value) * 0x9e37_79b9_7f4a_7c15;
            (product >> 64) as u64 ^ product as u64
        };
        mix(mix(self.key ^ self.version.0) ^ self.version.1)
    }
}

/// Returns a summary: the salt, then a 16-bit hash for each bucket. A fresh salt reveals a
/// difference that a collision has hidden.
pub(crate) fn summarize(entries: &[Entry], salt: u32) -> Vec<u8> {
    let count = (entries.len().isqrt() * 3).next_multiple_of(8);
    let hashes = bucket_hashes(entries, count.clamp(8, MAX_BUCKETS), salt);
    salt.to_le_bytes()
        .into_iter()
        .chain(hashes.flatten())
        .collect()
}

fn bucket_hashes(entries: &[Entry], count: usize, salt: u32) -> impl Iterator<Item = [u8; 2]> {
    let mut sums = vec![0u64; count];
    for entry in entries {
        let sum = &mut sums[bucket(entry.key, count)];
        *sum = sum.wrapping_add(entry.hash());
    }
    let version = (salt.into(), 0);
    let salted = move |key| (Entry { key, version }.hash() as u16).to_le_bytes();
    sums.into_iter().map(salted)
}

const fn bucket(key: u64, count: usize) -> usize {
    (((key >> 32) * count as u64) >> 32) as usize
}

/// What a node has, so that a peer can send what is newer.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Request {
    /// One bit per bucket; set if `entries` lists everything that the requester has in it.
    buckets: Vec<u8>,
    entries: Vec<Entry>,
    /// A Lamport time before which the requester needs no history.
    pub(crate) since: u64,
    /// Whether more buckets differ than are requested. Only the requester knows this.
    #[serde(skip)]
    pub(crate) is_partial: bool,
}

impl Request {
    /// Requests updates of these entries only.
    pub(crate) fn listing(entries: Vec<Entry>) -> Self {
        Self {
            entries,
            ..Self::default()
        }
    }

    /// Requests everything that is newer than `entries`, or is not among them.
    pub(crate) fn everything(mut entries: Vec<Entry>) -> Self {
        sort_by_key(&mut entries);
        Self {
            buckets: vec![u8::MAX],
            entries,
            ..Self::default()
        }
    }

    /// Requests the buckets in which `entries` differ from a peer's summary, and lists about `max_listed` entries
    /// at most. Returns `None` if there are none, or if the summary is malformed.
    pub(crate) fn comparing(
        mut entries: Vec<Entry>,
        summary: &[u8],
        max_listed: usize,
    ) -> Option<Self> {
        let (salt, theirs) = summary.split_first_chunk()?;
        let theirs = theirs.as_chunks::<2>().0;
        if !(8..=MAX_BUCKETS).contains(&theirs.len()) || !theirs.len().is_multiple_of(8) {
            return None;
        }
        let mut buckets = vec![0; theirs.len() / 8];
        let count = theirs.len();
        let salt = u32::from_le_bytes(*salt);
        let own: Vec<_> = bucket_hashes(&entries, count, salt).collect();
        // A large set is repaired piece by piece. The salt gives every bucket its turn.
        let order = (0..count).map(|index| (index + salt as usize % count) % count);
        let mut differing = order.filter(|&index| own[index] != theirs[index]);
        let most = 1 + count * max_listed / entries.len().max(1);
        for index in differing.by_ref().take(most) {
            buckets[index / 8] |= 1 << (index % 8);
        }
        let request = Self {
            buckets,
            is_partial: differing.next().is_some(),
            ..Self::default()
        };
        entries.retain(|entry| request.covers(entry.key));
        let differs = request.buckets.iter().any(|bits| *bits != 0);
        differs.then_some(Self { entries, ..request })
    }

    /// Returns the requester's version of an entry; `None` if it does not ask for that entry.
    pub(crate) fn version(&self, key: u64) -> Option<Version> {
        let covered = self.covers(key);
        if !covered && !self.buckets.is_empty() {
            return None;
        }
        match self.entries.binary_search_by_key(&key, |entry| entry.key) {
            Ok(index) => Some(self.entries[index].version),
            Err(_) => covered.then_some((0, 0)),
        }
    }

    fn covers(&self, key: u64) -> bool {
        let index = bucket(key, self.buckets.len() * 8);
        let bits = self.buckets.get(index / 8);
        bits.is_some_and(|bits| bits >> (index % 8) & 1 == 1)
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        native::encode(self)
    }

    pub(crate) fn decode(bytes: &[u8]) -> Option<Self> {
        let mut request: Self = postcard::from_bytes(bytes).ok()?;
        sort_by_key(&mut request.entries);
        Some(request)
    }
}

fn sort_by_key(entries: &mut [Entry]) {
    entries.sort_by_key(|entry| entry.key);
}

/// The answer to a [`Request`]: an encoded list that exceeds its budget by at most one item.
#[derive(Debug)]
pub(crate) struct Delta {
    pub(crate) list: Vec<u8>,
    pub(crate) truncated: bool,
    budget: usize,
}

impl Delta {
    pub(crate) const fn new(budget: usize) -> Self {
        Self {
            list: Vec::new(),
            truncated: false,
            budget,
        }
    }

    /// Appends an item, or marks the delta as truncated if the budget is spent.
    pub(crate) fn push(&mut self, item: &impl Serialize) {
        self.truncated =
            self.list.len() >= self.budget || !append_item(&mut self.list, usize::MAX, item);
    }
}

#[cfg(test)]
mod tests {
    use xxhash_rust::xxh3::xxh3_64;

    use super::*;

    const MAX_LISTED: usize = 32_768;

    fn entries(count: u64) -> Vec<Entry> {
        let entry = |n: u64| Entry {
            key: xxh3_64(&n.to_le_bytes()),
            version: (1, 0),
        };
        (0..count).map(entry).collect()
    }

    #[test]
    fn equal_sets_need_no_request() {
        for count in [0, 1, 1000] {
            let summary = summarize(&entries(count), 7);
            assert_eq!(
                Request::comparing(entries(count), &summary, MAX_LISTED),
                None
            );
        }
    }

    #[test]
    fn a_request_for_a_large_set_is_bounded_and_covers_other_buckets_with_another_salt() {
        let [first, second] = [0, 256].map(|salt| {
            let summary = summarize(&entries(30_000), salt);
            Request::comparing(entries(150_000), &summary, MAX_LISTED).unwrap()
        });
        assert!(first.is_partial);
        assert!(first.entries.len() < MAX_LISTED * 11 / 10);
        assert!(first.entries.iter().all(|it| !second.covers(it.key)));
    }

    #[test]
    fn two_differences_among_ten_thousand_cost_less_than_two_kilobytes() {
        let mut newer = entries(10_000);
        newer[5].version = (2, 0);
        let summary = summarize(&newer, 7);
        let request = Request::comparing(entries(9_999), &summary, MAX_LISTED)
            .unwrap()
            .encode();
        assert!(summary.len() + request.len() < 2000);
        let request = Request::decode(&request).unwrap();
        let behind = |it: &&Entry| request.version(it.key).is_some_and(|v| v < it.version);
        let behind: Vec<_> = newer.iter().filter(behind).collect();
        assert_eq!(behind, [&newer[5], &newer[9_999]]);
    }
}
