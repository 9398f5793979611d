//! The application's random numbers, which follow from the node's seed.

use std::fmt;
use std::sync::Mutex;

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng as _};

use crate::threads::lock;

/// A generator that all handles of a node share.
pub(crate) struct Random(Mutex<ChaCha8Rng>);

impl Random {
    /// Takes a stream of the seed that the node does not use.
    pub(crate) fn new(seed: [u8; 32]) -> Self {
        let mut generator = ChaCha8Rng::from_seed(seed);
        generator.set_stream(u64::MAX);
        Self(generator.into())
    }

    pub(crate) fn next(&self) -> u64 {
        lock(&self.0).next_u64()
    }
}

/// Omits the seed, from which the node's nonces follow too.
impl fmt::Debug for Random {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Random")
    }
}
