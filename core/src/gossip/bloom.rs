//! A set of hashes in a byte for each: a Bloom filter whose bits for one hash lie in one word.
//!
//! It never denies a hash that is in it, and claims one in thirty that are not. Which ones depends on its
//! salt, so that what one filter hides the next one shows. The bytes go over the wire, where
//! [`native`](crate::wire::native) describes them.

use alloc::boxed::Box;
use alloc::vec;

const WORD: usize = size_of::<u64>();

/// A filter, as somebody has written it.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Bloom<'a> {
    salt: u64,
    words: &'a [[u8; WORD]],
}

impl<'a> Bloom<'a> {
    /// Writes a filter for about `count` hashes, which come in rows. `salt` has to be random.
    pub(crate) fn write(
        salt: u64,
        count: usize,
        rows: impl Iterator<Item = &'a [u32]>,
    ) -> Box<[u8]> {
        let mut all = vec![[0; WORD]; 2 + count / WORD];
        all[0] = salt.to_le_bytes();
        let words = &mut all[1..];
        for row in rows {
            for &hash in row {
                let (word, bits) = place(hash, salt, words.len());
                words[word] = (u64::from_le_bytes(words[word]) | bits).to_le_bytes();
            }
        }
        all.into_flattened().into()
    }

    /// `None` if it has no salt.
    pub(crate) fn read(bytes: &'a [u8]) -> Option<Self> {
        let (salt, words) = bytes.as_chunks().0.split_first()?;
        let salt = u64::from_le_bytes(*salt);
        Some(Self { salt, words })
    }

    #[inline]
    pub(crate) fn contains(&self, hash: u32) -> bool {
        let (word, bits) = place(hash, self.salt, self.words.len());
        let word = self.words.get(word);
        word.is_some_and(|word| u64::from_le_bytes(*word) & bits == bits)
    }
}

/// In which of so many words a hash has which bits.
#[inline]
fn place(hash: u32, salt: u64, words: usize) -> (usize, u64) {
    let mixed = u64::from(hash).wrapping_mul(salt);
    let word = (mixed >> 32).wrapping_mul(words as u64) >> 32;
    let bit = |at: u32| 1 << (mixed >> at & 63);
    (word as usize, bit(14) | bit(20) | bit(26))
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use xxhash_rust::xxh3::xxh3_64;

    use super::*;

    fn random(nth: u32) -> u64 {
        xxh3_64(&nth.to_le_bytes())
    }

    #[test]
    fn all_that_is_in_it_is_found_and_what_one_salt_hides_another_shows() {
        let hashes = |from: u32| (from..from + 10_000).map(|nth| random(nth) as u32);
        let mut hidden: Vec<u32> = hashes(10_000).collect();
        for (round, most) in (0..).zip([500, 30, 3, 0]) {
            let bytes = Bloom::write(
                random(round),
                10_000,
                hashes(0).collect::<Vec<_>>().chunks(99),
            );
            let filter = Bloom::read(&bytes).expect("it has a salt");
            assert!(hashes(0).all(|hash| filter.contains(hash)));
            hidden.retain(|hash| filter.contains(*hash));
            assert!(hidden.len() <= most, "{} in round {round}", hidden.len());
        }
    }

    #[test]
    fn one_without_words_is_empty_and_one_without_a_salt_is_none() {
        assert!(Bloom::read(&[0xff; 7]).is_none());
        assert!(Bloom::read(&[0xff; 15]).is_some_and(|it| !it.contains(7)));
    }
}
