//! How many peers to try at once, in search of one that answers.
//!
//! One of the first few usually does. Each further round has four times as many, so that dead peers do not delay
//! live ones.

use serde::{Deserialize, Serialize};

/// The peers of the first round, and of any round.
const FIRST_PEERS: usize = 8;
const MAX_PEERS: usize = 256;

/// The size of the current round.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Fanout(usize);

impl Fanout {
    pub(crate) const fn new() -> Self {
        Self(FIRST_PEERS)
    }

    pub(crate) const fn peers(self) -> usize {
        self.0
    }

    /// Returns `true` after the first round.
    pub(crate) const fn has_widened(self) -> bool {
        self.0 > FIRST_PEERS
    }

    /// Moves on to the next round.
    pub(crate) fn widen(&mut self) {
        self.0 = MAX_PEERS.min(self.0 * 4);
    }

    pub(crate) fn limit_to(&mut self, most: usize) {
        self.0 = self.0.min(most);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rounds_grow_fourfold_up_to_a_limit() {
        let mut fanout = Fanout::new();
        for peers in [8, 32, 128, 256, 256] {
            assert_eq!(fanout.peers(), peers);
            fanout.widen();
        }
    }
}
