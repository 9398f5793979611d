//! Fragmentation and reassembly of payloads that are larger than a packet.
//!
//! A forwarder sends on each fragment as it arrives, so a large payload is pipelined down the tree.

use alloc::collections::BTreeMap;
use alloc::vec;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use crate::limits::BUFFERED_OVERHEAD;
use crate::time::Instant;
use crate::wire::message::{Fragment, Payload};

/// Bytes that an encoded fragment adds to its content.
const FRAGMENT_OVERHEAD: usize = 18;

/// Bounds on incomplete payloads. Above either, the least recently extended one is dropped.
const MAX_PARTIAL_BYTES: usize = 4 << 20;
const MAX_PARTIAL_PAYLOADS: usize = 512;

/// Encodes a payload as pieces of at most `limit` bytes.
pub(super) fn split(payload: &Payload<'_>, limit: usize) -> Vec<Vec<u8>> {
    let whole = payload.encode();
    if whole.len() <= limit {
        return vec![whole];
    }
    let chunks = whole.chunks(limit - FRAGMENT_OVERHEAD);
    let hash = xxh3_64(&whole);
    let count = chunks.len() as u32;
    let fragment = |(index, bytes)| Fragment {
        hash,
        index,
        count,
        bytes,
    };
    let fragments = (0..).zip(chunks).map(fragment);
    let wrap = match payload.is_batch() {
        true => Payload::BatchFragment,
        false => Payload::Fragment,
    };
    fragments.map(|it| wrap(it).encode()).collect()
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Partial {
    pieces: BTreeMap<u32, Vec<u8>>,
    bytes: usize,
    extended: Instant,
}

/// Payloads of which some fragments have arrived, by hash.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct Reassembly {
    partial: BTreeMap<u64, Partial>,
    bytes: usize,
}

impl Reassembly {
    /// Stores a fragment. Returns the encoded payload if this completes it.
    pub(super) fn insert(&mut self, fragment: &Fragment<'_>, now: Instant) -> Option<Vec<u8>> {
        while self.bytes >= MAX_PARTIAL_BYTES || self.partial.len() > MAX_PARTIAL_PAYLOADS {
            let (&oldest, _) = self.partial.iter().min_by_key(|(_, it)| it.extended)?;
            self.remove(oldest);
        }
        let partial = self.partial.entry(fragment.hash).or_default();
        partial.pieces.entry(fragment.index).or_insert_with(|| {
            partial.bytes += fragment.bytes.len() + BUFFERED_OVERHEAD;
            self.bytes += fragment.bytes.len() + BUFFERED_OVERHEAD;
            fragment.bytes.to_vec()
        });
        partial.extended = now;
        if partial.pieces.len() < fragment.count as usize {
            return None;
        }
        let pieces: Vec<_> = self.remove(fragment.hash)?.pieces.into_values().collect();
        Some(pieces.concat()).filter(|whole| xxh3_64(whole) == fragment.hash)
    }

    /// Drops the payloads for whose last fragment's arrival time `keep` returns false.
    pub(super) fn retain(&mut self, keep: impl Fn(Instant) -> bool) {
        self.partial.retain(|_, partial| keep(partial.extended));
        self.bytes = self.partial.values().map(|partial| partial.bytes).sum();
    }

    fn remove(&mut self, hash: u64) -> Option<Partial> {
        let partial = self.partial.remove(&hash)?;
        self.bytes -= partial.bytes;
        Some(partial)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn fragment(hash: u64, index: u32, bytes: &[u8]) -> Fragment<'_> {
        let count = u32::MAX;
        Fragment {
            hash,
            index,
            count,
            bytes,
        }
    }

    #[test]
    fn fragments_reassemble_in_any_order_and_with_duplicates() {
        let content: Vec<u8> = (0..5000).map(|n| n as u8).collect();
        let payload = Payload::Fragment(fragment(1, 2, &content));
        let pieces = split(&payload, 300);
        assert!(pieces.iter().all(|piece| piece.len() <= 300));
        let mut reassembly = Reassembly::default();
        let arrivals = pieces[3..6].iter().chain(pieces.iter().rev());
        let complete = arrivals.filter_map(|piece| match Payload::decode(piece) {
            Some(Payload::Fragment(it)) => reassembly.insert(&it, Instant::ZERO),
            other => panic!("not a fragment: {other:?}"),
        });
        assert_eq!(complete.collect::<Vec<_>>(), [payload.encode()]);
        assert_eq!(reassembly.bytes, 0);
    }

    #[test]
    fn payloads_that_never_complete_take_bounded_memory() {
        let mut reassembly = Reassembly::default();
        for n in 0..6000 {
            reassembly.insert(&fragment(0, n, &[0; 1000]), Instant::from_millis(1));
            reassembly.insert(&fragment(n.into(), 0, &[]), Instant::ZERO);
            assert!(reassembly.bytes < MAX_PARTIAL_BYTES + 2000);
            assert!(reassembly.partial.len() <= MAX_PARTIAL_PAYLOADS + 1);
        }
    }
}
