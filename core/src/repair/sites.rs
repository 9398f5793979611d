//! Which members may be behind a slow link.
//!
//! `region` tags say so if there are any. Otherwise a partition has shown it: the members that return together were
//! on the other side of the link that failed.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::broadcast::Broadcast;
use crate::context::Cx;
use crate::context::peer::Peer;
use crate::member::Slot;
use crate::membership::Members;
use crate::time::Instant;

/// How many far members get summaries from this site in each round of probes, on average.
const FETCHERS: u64 = 2;

/// Probe intervals within which returns and refutations belong to the same partition.
const EPISODE_PROBES: u32 = 15;

/// Fewer members than this on either side do not fill a link.
const SMALLEST_SITE: usize = 3;

const WORD_BITS: usize = u64::BITS as usize;

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct Sites {
    /// A bit for each slot whose member has returned in the latest episode.
    returned: Vec<u64>,
    returned_count: usize,
    /// Whether this node has refuted in that episode. A partition makes it refute, and restarts of its peers do not.
    has_refuted: bool,
    episode_end: Instant,
}

impl Sites {
    /// Notes that a failed member is alive again.
    pub(crate) fn on_return(&mut self, slot: Slot, cx: &Cx) {
        self.continue_episode(cx);
        self.returned_count += usize::from(!self.has_returned(slot));
        let (word, mask) = locate(slot);
        if self.returned.len() <= word {
            self.returned.resize(word + 1, 0);
        }
        self.returned[word] |= mask;
    }

    /// Notes that this node has refuted an accusation.
    pub(crate) fn on_refutation(&mut self, cx: &Cx) {
        self.continue_episode(cx);
        // Without the tree there is no repair, and a node times its probes as HashiCorp's does.
        self.has_refuted = cx.tree;
    }

    /// Forgets the previous episode, unless it is still going on. Its end is fixed, so that the churn of a large
    /// cluster does not add up to a partition.
    fn continue_episode(&mut self, cx: &Cx) {
        if self.episode_end <= cx.now && !cx.is_lagging() {
            *self = Self {
                episode_end: cx.now + cx.params.probe_interval * EPISODE_PROBES,
                ..Self::default()
            };
        }
    }

    fn has_returned(&self, slot: Slot) -> bool {
        let (word, mask) = locate(slot);
        self.returned.get(word).is_some_and(|bits| bits & mask != 0)
    }

    fn smaller_side(&self, members: &Members) -> usize {
        let own_side = members.table().live().saturating_sub(self.returned_count);
        own_side.min(self.returned_count)
    }

    /// Returns `true` if the latest episode was the end of a partition between two sites.
    pub(crate) fn were_apart(&self, members: &Members) -> bool {
        self.has_refuted && self.smaller_side(members) >= SMALLEST_SITE
    }

    /// Returns `true` if a member is in another site.
    pub(crate) fn is_far(&self, slot: Slot, members: &Members, cx: &Cx) -> bool {
        self.has_returned(slot) && self.were_apart(members) || members.is_in_other_region(slot, cx)
    }

    /// Returns the neighbours on the ring that were on this side of the latest partition.
    pub(crate) fn neighbours(&self, tree: &mut Broadcast, members: &Members, cx: &Cx) -> Vec<Peer> {
        let were_apart = self.were_apart(members);
        tree.neighbours(|slot| !(were_apart && self.has_returned(slot)), members, cx)
    }

    /// Returns `true` if a member may be offered a repair now. A few members of a far site fetch for all of it.
    pub(super) fn has_turn(&self, slot: Slot, members: &Members, cx: &Cx) -> bool {
        let Some(peer) = members.get(slot).filter(|_| self.is_far(slot, members, cx)) else {
            return true;
        };
        let rivals = if members.is_in_other_region(slot, cx) {
            members.size_of_region(&peer.profile)
        } else {
            self.smaller_side(members)
        };
        let turn = xxh3_64_with_seed(&cx.now.as_nanos().to_le_bytes(), peer.profile.id);
        turn % (rivals.max(1) as u64) < FETCHERS
    }
}

/// Returns the word of a slot, and its bit there.
const fn locate(slot: Slot) -> (usize, u64) {
    (slot as usize / WORD_BITS, 1 << (slot as usize % WORD_BITS))
}
