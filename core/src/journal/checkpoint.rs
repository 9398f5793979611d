//! The first entry of a rotated journal.

use alloc::borrow::Cow;
use alloc::vec::Vec;
use core::convert::Infallible;

use postcard::ser_flavors::Flavor;
use serde::{Deserialize, Serialize};

use super::{KeyMark, MissingKey};
use crate::keyring::Keyring;
use crate::rng::Rng;
use crate::time::Instant;
use crate::wire::label::Label;
use crate::wire::msgpack::Sink;
use crate::wire::seal::{PACKET_OVERHEAD, Sealer};

/// A whole node at one instant.
///
/// Only the version of this crate that wrote it can read it. The queues of an encrypted node may
/// hold secrets, such as a key that is being distributed, so the checkpoint is encrypted with the
/// primary key. The keyring is omitted.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint<'a> {
    /// The time of the checkpoint in nanoseconds, on the node's clock.
    pub at: u64,
    /// The fingerprints of the node's keys, the primary first. Empty without encryption.
    pub keys: Vec<KeyMark>,
    /// The serialised node, encrypted if it had keys.
    pub(crate) node: Cow<'a, [u8]>,
}

impl Checkpoint<'_> {
    /// `nonces` must not be used for anything else, or a replayed node would draw different
    /// numbers.
    pub(super) fn new(
        at: Instant,
        mut node: Vec<u8>,
        keys: Option<&Keyring>,
        nonces: &mut Rng,
    ) -> Self {
        if let Some(keys) = keys {
            let sealer = Sealer::new(keys);
            let label = Label::none();
            let nonce = sealer.nonce(nonces.nonce(), &label, false, &node);
            sealer.seal_packet(&mut node, 0, nonce, &label);
        }
        Self {
            at: at.as_nanos(),
            keys: keys.map(KeyMark::all).unwrap_or_default(),
            node: Cow::Owned(node),
        }
    }

    /// Returns the time of the checkpoint.
    #[must_use]
    pub const fn at(&self) -> Instant {
        Instant::from_nanos(self.at)
    }
}

/// Serialises a node, with room to encrypt it in place.
#[inline]
pub(crate) fn serialise(node: &impl Serialize) -> Vec<u8> {
    /// A dynamic sink, so that the serialiser is compiled once for both passes.
    struct Output<'a>(&'a mut dyn Sink);

    impl Flavor for Output<'_> {
        type Output = ();
        type PushError = Infallible;
        type FinalizeError = Infallible;

        fn try_push(&mut self, byte: u8) -> Result<(), Infallible> {
            self.try_extend(&[byte])
        }

        fn try_extend(&mut self, bytes: &[u8]) -> Result<(), Infallible> {
            self.0.put(bytes);
            Ok(())
        }

        fn finalize(self) -> Result<(), Infallible> {
            Ok(())
        }
    }

    let write = |sink: &mut dyn Sink| {
        postcard::serialize_with_flavor(node, Output(sink))
            .expect("every field of a node is serialisable");
    };
    // A reallocation, also for the seal, would leave plaintext in freed memory.
    let mut capacity = PACKET_OVERHEAD;
    write(&mut capacity);
    let mut saved = Vec::with_capacity(capacity);
    write(&mut saved);
    saved
}

/// The reason why a node cannot resume from a checkpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CheckpointError {
    /// A required key was not supplied.
    #[error(transparent)]
    MissingKey(MissingKey),
    /// It was written by another version of this crate.
    #[error("the checkpoint was written by another version of Serf")]
    Unknown,
}
