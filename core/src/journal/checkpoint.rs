//! The first entry of a rotated journal.

use alloc::borrow::Cow;
use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

use super::{KeyMark, MissingKey};
use crate::keyring::Keyring;
use crate::rng::Rng;
use crate::time::Instant;
use crate::wire::label::Label;
use crate::wire::seal::Sealer;

/// A whole node at one instant.
///
/// It is good for the version of this crate that wrote it. What an encrypted node has in its queues
/// may be secret, even a new key on its way to the others, so all of it is sealed with the node's
/// primary key; the keys themselves are left out.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Checkpoint<'a> {
    /// When that was, in nanoseconds of the node's own time.
    pub at: u64,
    /// The marks of the keys that it had, the primary first; none if it did not encrypt.
    pub keys: Vec<KeyMark>,
    /// The node; sealed if it had keys.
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
            let (sealer, label) = (Sealer::new(keys), Label::none());
            let nonce = sealer.nonce(nonces.nonce(), &label, false, &node);
            sealer.seal_packet(&mut node, 0, nonce, &label);
        }
        Self {
            at: at.as_nanos(),
            keys: keys.map(KeyMark::all).unwrap_or_default(),
            node: Cow::Owned(node),
        }
    }

    /// When it was made.
    #[must_use]
    pub const fn at(&self) -> Instant {
        Instant::from_nanos(self.at)
    }
}

/// Why a node cannot go on from a checkpoint.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum CheckpointError {
    /// A required key was not supplied.
    #[error(transparent)]
    MissingKey(MissingKey),
    /// It was written by another version of this crate.
    #[error("the checkpoint was written by another version of Serf")]
    Unknown,
}
