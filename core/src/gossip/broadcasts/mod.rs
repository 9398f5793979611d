//! The transmit-limited broadcast queue (wire-protocol reference, section 6.11).
//!
//! Messages are stored as values and encoded into each packet, so a packet is written in one pass.
//! A message replaces the queued one with the same subject. Each queue is bounded by the member
//! table or by [`MAX_QUEUED`].

#[cfg(test)]
mod tests;

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::stats::QueueStats;
use crate::time::Instant;

/// The capacity of a queue that the member table does not bound. A full queue evicts the oldest of
/// its most transmitted messages.
pub(crate) const MAX_QUEUED: usize = 4096;

/// The number of consecutive messages that a fill skips for their size before it gives up.
const MAX_MISSES: u32 = 8;

/// A message that can be queued.
pub(crate) trait Broadcast {
    /// The key by which messages supersede each other.
    type Subject: Clone + Ord + Serialize + DeserializeOwned;

    /// Returns the subject, or `None` if no later message supersedes this one.
    fn subject(&self) -> Option<&Self::Subject>;
}

/// The result of offering a message to a packet.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Offer {
    /// It is in the packet.
    Packed,
    /// It does not fit, but a shorter one may.
    TooLong,
    /// The packet is full.
    Full,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Entry<M> {
    message: M,
    transmissions: u32,
    queued: Instant,
}

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Broadcasts<M: Broadcast> {
    /// A slab. The index of a removed entry can stay in its tier, so only a sweep frees it.
    entries: Vec<Option<Entry<M>>>,
    free: Vec<usize>,
    /// The indexes by number of transmissions, the newest last.
    tiers: Vec<VecDeque<usize>>,
    by_subject: BTreeMap<M::Subject, usize>,
    len: usize,
    limit: usize,
    displaced: u64,
    /// A reusable list of the entries offered to a packet, and whether each was packed.
    #[serde(skip)]
    offered: Vec<(usize, bool)>,
    #[serde(skip)]
    finished: Vec<M::Subject>,
}

impl<M: Broadcast> Broadcasts<M> {
    /// Creates a queue with a capacity of `limit` messages.
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            entries: Vec::new(),
            free: Vec::new(),
            tiers: Vec::new(),
            by_subject: BTreeMap::new(),
            len: 0,
            limit,
            displaced: 0,
            offered: Vec::new(),
            finished: Vec::new(),
        }
    }

    /// Queues a message. It replaces one with the same subject, or evicts one if the queue is full.
    pub(crate) fn push(&mut self, message: M, now: Instant) {
        let index = self.allocate();
        if let Some(subject) = message.subject()
            && let Some(replaced) = self.by_subject.insert(subject.clone(), index)
        {
            self.entries[replaced] = None;
            self.len -= 1;
        }
        while self.len >= self.limit
            && let Some(last) = self.tiers.iter_mut().rev().find_map(VecDeque::pop_front)
        {
            self.displaced += u64::from(self.release(last).is_some());
        }
        self.entries[index] = Some(Entry {
            message,
            transmissions: 0,
            queued: now,
        });
        self.len += 1;
        self.enqueue(index, 0);
    }

    /// Returns the transmissions of a subject's message, or `None` if it is not queued.
    pub(crate) fn transmissions(&self, subject: &M::Subject) -> Option<u32> {
        self.find(subject).map(|it| it.transmissions)
    }

    pub(crate) fn get(&self, subject: &M::Subject) -> Option<&M> {
        self.find(subject).map(|it| &it.message)
    }

    pub(crate) fn remove(&mut self, subject: &M::Subject) {
        if let Some(&index) = self.by_subject.get(subject) {
            self.release(index);
        }
    }

    /// Returns all messages. Their subjects must not be changed.
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut M> {
        self.entries.iter_mut().flatten().map(|it| &mut it.message)
    }

    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns all messages, in arbitrary order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &M> {
        self.entries.iter().flatten().map(|it| &it.message)
    }

    /// Returns the queue's statistics. Takes linear time.
    pub(crate) fn stats(&self, now: Instant) -> QueueStats {
        let ages = self.entries.iter().flatten().map(|it| now.since(it.queued));
        QueueStats {
            depth: self.len,
            age: ages.max().unwrap_or_default(),
            displaced: self.displaced,
        }
    }

    /// Offers messages to a packet: the least transmitted first, and among those the newest. A packed
    /// message counts as transmitted unless `limit` is `None`. At the limit it is removed, and its subject
    /// is reported by [`Self::take_finished`].
    pub(crate) fn fill(&mut self, limit: Option<u32>, mut offer: impl FnMut(&M) -> Offer) {
        let mut misses = 0;
        'full: for tier in &mut self.tiers {
            while let Some(&index) = tier.back() {
                if let Some(entry) = &self.entries[index] {
                    misses = match offer(&entry.message) {
                        Offer::Packed => 0,
                        Offer::TooLong if misses < MAX_MISSES => misses + 1,
                        Offer::TooLong | Offer::Full => break 'full,
                    };
                    self.offered.push((index, misses == 0));
                }
                tier.pop_back();
            }
        }
        self.requeue(limit);
    }

    /// Puts the offered entries back, which earlier would have packed them twice. Doing so in reverse
    /// preserves their order.
    fn requeue(&mut self, limit: Option<u32>) {
        while let Some((index, is_packed)) = self.offered.pop()
            && let Some(entry) = &mut self.entries[index]
        {
            let limit = limit.filter(|_| is_packed);
            entry.transmissions += u32::from(limit.is_some());
            let tier = entry.transmissions;
            if limit.is_none_or(|limit| tier < limit) {
                self.enqueue(index, tier as usize);
            } else {
                self.finished.extend(entry.message.subject().cloned());
                self.release(index);
            }
        }
    }

    /// Returns the next subject whose message has reached the retransmit limit.
    pub(crate) fn finished(&self) -> Option<&M::Subject> {
        self.finished.last()
    }

    /// Like [`Self::finished`], but removes the subject.
    pub(crate) fn take_finished(&mut self) -> Option<M::Subject> {
        self.finished.pop()
    }

    /// Releases the memory of an empty queue.
    pub(crate) fn shrink_if_idle(&mut self) {
        if self.is_empty() {
            (self.entries, self.free, self.tiers) = Default::default();
        }
    }

    fn find(&self, subject: &M::Subject) -> Option<&Entry<M>> {
        self.entries[*self.by_subject.get(subject)?].as_ref()
    }

    fn enqueue(&mut self, index: usize, tier: usize) {
        if tier == self.tiers.len() {
            self.tiers.push(VecDeque::new());
        }
        self.tiers[tier].push_back(index);
    }

    /// Returns an unused index. It sweeps only a slab that is half empty, which amortises the cost.
    fn allocate(&mut self) -> usize {
        if self.free.is_empty() && self.entries.len() > 2 * self.len {
            let is_used = |index: &usize| self.entries[*index].is_some();
            self.tiers.iter_mut().for_each(|tier| tier.retain(is_used));
            self.free
                .extend((0..self.entries.len()).filter(|it| !is_used(it)));
        }
        self.free.pop().unwrap_or_else(|| {
            self.entries.push(None);
            self.entries.len() - 1
        })
    }

    fn release(&mut self, index: usize) -> Option<M> {
        let Entry { message, .. } = self.entries[index].take()?;
        if let Some(subject) = message.subject() {
            self.by_subject.remove(subject);
        }
        self.len -= 1;
        Some(message)
    }
}
