//! A flight recorder for a node's inputs and the hashes of its actions.
//!
//! A node created by [`Node::recorded`](crate::Node::recorded) records each input before processing
//! it, and a hash of each action when it is polled. The driver collects the data with
//! [`Node::take_journal`](crate::Node::take_journal). Nodes are deterministic, so
//! [applying](Input::apply) the inputs to a [rebuilt](Start::build) node reproduces the same
//! actions.
//!
//! ```text
//! journal = "serfjnl" | version (1) | build? | record*
//! build   = a record whose entry is 0xff and the writer's `BUILD`
//! record  = length of entry (3) | check of length (1) | checksum of entry (4) | entry
//! ```
//!
//! Integers are little-endian. The check is the complement of the XOR of the three length bytes,
//! and distinguishes a corrupt length from truncation. The checksum is the lower half of the 64-bit
//! XXH3 hash. Each [`Entry`] is encoded with postcard. The first is [`Entry::Start`], or
//! [`Entry::Checkpoint`] after a rotation. A truncated journal is readable up to its last complete
//! record.
//!
//! # Secrets
//!
//! Keys are recorded only as [fingerprints](KeyMark), and are omitted from the hash of a key
//! report. Encrypted traffic is recorded as ciphertext, so replay needs the keys. Plaintext input,
//! from the network or the application, is recorded as plaintext.
//!
//! # Storage and limits
//!
//! Recording is part of the core so that no driver can miss an input. When it is disabled, it costs
//! one branch per input. The runtimes write journals on a separate thread, the simulator keeps them
//! in memory, and `serf-sim replay` verifies them.
//!
//! When a file is full, the next one starts with a [`Checkpoint`] of the node's state without its
//! keyring. Queued messages may contain secrets, so the checkpoint is encrypted with the primary
//! key, if there is one.
//!
//! The size and number of files are bounded. If the writer's queue or the node's buffer overflows,
//! recording stops and the node keeps running.
//!
//! Events and outcomes are hashed as text, so replay needs the release that wrote the journal. The
//! format has its own version number.

mod checkpoint;
mod entry;
mod hash;
mod read;
mod tape;
#[cfg(test)]
mod tests;

pub(crate) use checkpoint::serialise;
pub use checkpoint::{Checkpoint, CheckpointError};
pub use entry::{Entry, Input, KeyMark, MissingKey, Start, StartError};
pub use hash::{HASH_LEN, hash_action};
pub use read::{Damage, DamageKind, Reader};
pub(crate) use tape::Tape;

/// The file header. Its last byte is the format version.
pub const HEADER: [u8; 8] = *b"serfjnl\x01";

/// Bytes in front of each entry.
const RECORD_HEADER: usize = 8;

/// The first byte of the record that names the build. No [`Entry`] starts with it.
const BUILD_TAG: u8 = 0xff;

/// Returns the bytes that precede the first entry: the header and the build record.
fn preamble() -> alloc::vec::Vec<u8> {
    let build = [&[BUILD_TAG], crate::BUILD.as_bytes()].concat();
    let record = record_header(&build).expect("the build id is short");
    [&HEADER[..], &record, &build].concat()
}

/// Returns the header of a record, or `None` if the entry has 16 MiB or more.
fn record_header(entry: &[u8]) -> Option<[u8; RECORD_HEADER]> {
    let len = u32::try_from(entry.len()).ok()?;
    let [a, b, c, 0] = len.to_le_bytes() else {
        return None;
    };
    let [d, e, f, g] = checksum(entry).to_le_bytes();
    Some([a, b, c, length_check([a, b, c]), d, e, f, g])
}

const fn length_check([a, b, c]: [u8; 3]) -> u8 {
    !(a ^ b ^ c)
}

fn checksum(entry: &[u8]) -> u32 {
    // The truncation is intended.
    xxhash_rust::xxh3::xxh3_64(entry) as u32
}
