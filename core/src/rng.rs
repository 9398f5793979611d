//! All randomness: ChaCha generators split from one seed, one per purpose.

use rand_chacha::ChaCha8Rng;
use rand_chacha::rand_core::{Rng as _, SeedableRng};
use serde::{Deserialize, Serialize};

/// The purpose of a generator. Each has its own stream, so an extra draw for one purpose does not
/// affect the others.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Purpose {
    /// Order of probing and choice of helpers.
    Probe = 1,
    /// Choice of gossip targets.
    Gossip = 2,
    /// Peers for push/pulls and redials.
    Sync = 3,
    /// Initial phases of timers, sequence numbers and hash keys.
    Setup = 4,
    /// Ids of queries and the choice of relays.
    Query = 5,
    /// Directions that separate equal coordinates.
    Coordinate = 6,
    /// Nonces of encrypted messages.
    Nonce = 7,
    Journal = 8,
}

/// A generator for one purpose.
#[derive(Debug, Serialize, Deserialize)]
#[serde(from = "Position", into = "Position")]
pub(crate) struct Rng(ChaCha8Rng);

/// Serialises the seed, the stream and the position in it.
type Position = ([u8; 32], u64, u128);

impl From<Position> for Rng {
    fn from((seed, stream, word): Position) -> Self {
        let mut rng = ChaCha8Rng::from_seed(seed);
        rng.set_stream(stream);
        rng.set_word_pos(word);
        Self(rng)
    }
}

impl From<Rng> for Position {
    fn from(rng: Rng) -> Self {
        rng.position()
    }
}

impl Clone for Rng {
    fn clone(&self) -> Self {
        self.position().into()
    }
}

impl Rng {
    pub(crate) fn new(seed: [u8; 32], purpose: Purpose) -> Self {
        let mut rng = ChaCha8Rng::from_seed(seed);
        rng.set_stream(purpose as u64);
        Self(rng)
    }

    fn position(&self) -> Position {
        let Self(rng) = self;
        (rng.get_seed(), rng.get_stream(), rng.get_word_pos())
    }

    pub(crate) fn next_u64(&mut self) -> u64 {
        self.0.next_u64()
    }

    pub(crate) fn next_u32(&mut self) -> u32 {
        self.0.next_u32()
    }

    /// Draws the random input of a nonce.
    pub(crate) fn nonce(&mut self) -> [u8; 12] {
        let mut drawn = [0; 12];
        self.0.fill_bytes(&mut drawn);
        drawn
    }

    /// Returns a number in `0..bound`, or zero if `bound` is zero. The bias is at most 2^-32 for
    /// bounds below 2^32.
    pub(crate) fn below(&mut self, bound: u64) -> u64 {
        let wide = u128::from(self.next_u64()) * u128::from(bound);
        (wide >> 64) as u64
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn same_seed_and_purpose_give_the_same_numbers_and_other_purposes_do_not() {
        let draw = |purpose| {
            let mut rng = Rng::new([7; 32], purpose);
            [rng.next_u64(), rng.next_u64()]
        };
        assert_eq!(draw(Purpose::Probe), draw(Purpose::Probe));
        assert_ne!(draw(Purpose::Probe), draw(Purpose::Gossip));
    }

    #[test]
    fn a_seed_draws_the_numbers_of_earlier_releases_also_through_clones() {
        for clones in [false, true] {
            let mut rng = Rng::new([7; 32], Purpose::Probe);
            // A round takes seven words, so it begins at every position of the generator's buffer.
            for _ in 0..100 {
                if clones {
                    rng = rng.clone();
                }
                let _ = (rng.next_u64(), rng.nonce(), rng.next_u32(), rng.next_u32());
            }
            assert_eq!(rng.next_u64(), 0x01ea_762d_68d0_b743);
        }
    }

    #[test]
    fn below_stays_below_and_reaches_both_ends() {
        let mut rng = Rng::new([1; 32], Purpose::Setup);
        let draws: alloc::vec::Vec<u64> = (0..200).map(|_| rng.below(5)).collect();
        assert!(draws.iter().all(|&n| n < 5));
        assert!((0..5).all(|n| draws.contains(&n)));
    }
}
