//! The order of transmission: the least sent first, and among those the newest (wire-protocol
//! reference, section 6.11).
//!
//! Each tier is a row of indexes, the newest last. An index that is removed from the middle stays in
//! the row until it is compacted. The place stored with a message tells which index is current.

use alloc::vec::Vec;

use serde::{Deserialize, Serialize};

/// The index of a broadcast in the queue's slab.
pub(super) type Index = u32;

/// The number of consecutive broadcasts that a fill skips for their size before it gives up.
const MAX_MISSES: u32 = 8;

/// The result of offering a broadcast to a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Offer {
    /// It is in the packet.
    Packed,
    /// It does not fit, but a shorter one may.
    TooLong,
    /// The packet is full.
    Full,
}

/// A broadcast's tier, and its position in that tier's row.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Place {
    pub(super) position: u32,
    pub(super) tier: u16,
}

impl Place {
    /// In no tier.
    pub(super) const NONE: Self = Self {
        position: u32::MAX,
        tier: u16::MAX,
    };

    const fn new(tier: usize, position: usize) -> Self {
        Self {
            position: position as u32,
            tier: tier as u16,
        }
    }

    /// Returns the number of transmissions so far.
    pub(super) const fn transmits(self) -> u32 {
        self.tier as u32
    }
}

/// The storage of broadcasts and their places.
pub(super) trait Placed {
    fn place(&self, index: Index) -> Place;
    fn set_place(&mut self, index: Index, place: Place);
}

/// The broadcasts with the same number of transmissions.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct Tier {
    row: Vec<Index>,
    /// All indexes before this position are stale.
    start: usize,
    /// The number of current indexes.
    len: usize,
}

/// The transmission order of a queue. All calls must pass the same storage.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Tiers {
    /// Indexed by the number of transmissions.
    tiers: Vec<Tier>,
    /// Scratch space: the broadcasts in the current packet, with their transmissions so far.
    #[serde(skip)]
    taken: Vec<(Index, u32)>,
    /// Scratch space: the broadcasts of the current tier that did not fit.
    #[serde(skip)]
    missed: Vec<Index>,
}

impl Tiers {
    pub(super) const fn new() -> Self {
        Self {
            tiers: Vec::new(),
            taken: Vec::new(),
            missed: Vec::new(),
        }
    }

    /// Inserts a broadcast that is in no tier, to be sent first in its tier.
    pub(super) fn insert(&mut self, all: &mut impl Placed, index: Index, transmits: u32) {
        let number = transmits as usize;
        if number >= self.tiers.len() {
            self.tiers.resize(number + 1, Tier::default());
        }
        let tier = &mut self.tiers[number];
        tier.append(all, number, index);
        tier.len += 1;
    }

    /// Removes a broadcast from its tier.
    pub(super) fn remove(&mut self, all: &mut impl Placed, index: Index) {
        let number = usize::from(all.place(index).tier);
        all.set_place(index, Place::NONE);
        let tier = &mut self.tiers[number];
        tier.len -= 1;
        if tier.len * 2 < tier.row.len() {
            tier.compact(all, number);
        }
    }

    /// Returns the oldest of the most transmitted broadcasts.
    pub(super) fn last(&mut self, all: &impl Placed) -> Option<Index> {
        let number = self.tiers.iter().rposition(|tier| tier.len > 0)?;
        let Tier { row, start, .. } = &mut self.tiers[number];
        while !is_current(all, row[*start], number, *start) {
            *start += 1;
        }
        Some(row[*start])
    }

    /// Offers broadcasts to a packet, in order. A packed one moves up a tier unless `limit` is
    /// `None`. At the limit it is removed and passed to `finish`.
    pub(super) fn fill<P: Placed>(
        &mut self,
        all: &mut P,
        limit: Option<u32>,
        mut offer: impl FnMut(&P, Index) -> Offer,
        mut finish: impl FnMut(&mut P, Index),
    ) {
        let Self {
            tiers,
            taken,
            missed,
        } = self;
        let mut misses = 0;
        let mut full = false;
        for (number, tier) in tiers.iter_mut().enumerate() {
            let before = taken.len();
            let mut end = tier.row.len();
            while end > tier.start {
                let (index, at) = (tier.row[end - 1], end - 1);
                // Stale indexes are truncated along with the packed ones.
                if is_current(all, index, number, at) {
                    match offer(all, index) {
                        Offer::Packed => {
                            misses = 0;
                            taken.push((index, number as u32));
                        }
                        Offer::TooLong if misses < MAX_MISSES => {
                            misses += 1;
                            missed.push(index);
                        }
                        Offer::TooLong | Offer::Full => {
                            full = true;
                            break;
                        }
                    }
                }
                end = at;
            }
            tier.row.truncate(end);
            if end == tier.start {
                tier.row.truncate(0);
                tier.start = 0;
            }
            tier.len -= taken.len() - before;
            while let Some(index) = missed.pop() {
                tier.append(all, number, index);
            }
            if full {
                break;
            }
        }
        // Reinserting afterwards keeps duplicates out of the packet. Doing so in reverse preserves
        // the order.
        while let Some((index, before)) = self.taken.pop() {
            match limit {
                Some(limit) if before + 1 >= limit => finish(all, index),
                Some(_) => self.insert(all, index, before + 1),
                None => self.insert(all, index, before),
            }
        }
    }
}

impl Tier {
    /// Appends a broadcast to the row, which is read from its end.
    fn append(&mut self, all: &mut impl Placed, number: usize, index: Index) {
        all.set_place(index, Place::new(number, self.row.len()));
        self.row.push(index);
    }

    /// Removes the stale indexes from the row.
    fn compact(&mut self, all: &mut impl Placed, number: usize) {
        let mut kept = 0;
        for at in self.start..self.row.len() {
            let index = self.row[at];
            if is_current(all, index, number, at) {
                self.row[kept] = index;
                all.set_place(index, Place::new(number, kept));
                kept += 1;
            }
        }
        self.row.truncate(kept);
        self.start = 0;
    }
}

/// Returns `true` unless the index at this position of a row is stale.
fn is_current(all: &impl Placed, index: Index, tier: usize, position: usize) -> bool {
    all.place(index) == Place::new(tier, position)
}
