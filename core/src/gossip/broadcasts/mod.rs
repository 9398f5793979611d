//! The transmit-limited broadcast queue (wire-protocol reference, section 6.11).
//!
//! Messages are stored as values and encoded into each packet, so a packet is written in one pass.
//! A message replaces the queued one with the same subject. Each queue is bounded by the member
//! table or by [`MAX_QUEUED`].

#[cfg(test)]
mod tests;

use alloc::vec::Vec;
use core::hash::{BuildHasher, Hash};

use foldhash::quality::FixedState;
use serde::{Deserialize, Serialize};

pub(crate) use super::tiers::Offer;
use super::tiers::{Index, Place, Placed, Tiers};
use crate::membership::table::index;
use crate::stats::QueueStats;
use crate::time::Instant;

/// The capacity of a queue that the member table does not bound. A full queue evicts the oldest of
/// its most transmitted messages.
pub(crate) const MAX_QUEUED: usize = 4096;

/// A message that can be queued.
pub(crate) trait Broadcast {
    /// The key by which messages supersede each other.
    type Subject: Clone + Eq + Hash;

    /// Returns the subject, or `None` if no later message supersedes this one.
    fn subject(&self) -> Option<&Self::Subject>;
}

#[derive(Debug, Clone, Serialize, Deserialize)]
struct Entry<M> {
    /// `None` if the entry is free.
    message: Option<M>,
    place: Place,
    queued: Instant,
}

impl<M> Placed for Vec<Entry<M>> {
    fn place(&self, index: Index) -> Place {
        self[index as usize].place
    }

    fn set_place(&mut self, index: Index, place: Place) {
        self[index as usize].place = place;
    }
}

#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(bound(serialize = "M: Serialize", deserialize = "M: Deserialize<'de>"))]
pub(crate) struct Broadcasts<M: Broadcast> {
    /// A slab; an entry is in a tier, or free.
    entries: Vec<Entry<M>>,
    free: Vec<Index>,
    tiers: Tiers,
    #[serde(skip)]
    by_subject: index::Index,
    len: usize,
    limit: usize,
    displaced: u64,
    #[serde(skip)]
    finished: Vec<M::Subject>,
}

fn hash<S: Hash>(subject: &S) -> u64 {
    FixedState::with_seed(0).hash_one(subject)
}

impl<M: Broadcast> Broadcasts<M> {
    /// Creates a queue with a capacity of `limit` messages.
    pub(crate) fn new(limit: usize) -> Self {
        Self {
            entries: Vec::new(),
            free: Vec::new(),
            tiers: Tiers::new(),
            by_subject: index::Index::default(),
            len: 0,
            limit,
            displaced: 0,
            finished: Vec::new(),
        }
    }

    /// Rebuilds the index, which is not saved.
    pub(crate) fn reindex(&mut self) {
        self.by_subject = index::Index::default();
        let subjects = self.entries.iter().enumerate();
        for (index, entry) in subjects {
            if let Some(subject) = entry.message.as_ref().and_then(M::subject) {
                let rehash = |other| subject_of(&self.entries, other).map_or(0, hash);
                self.by_subject
                    .insert(hash(subject), index as Index, rehash);
            }
        }
    }

    /// Queues a message. It replaces one with the same subject, or evicts one if the queue is full.
    pub(crate) fn push(&mut self, message: M, now: Instant) {
        let same = message.subject().and_then(|subject| self.find(subject));
        let index = match same {
            Some(index) => {
                self.tiers.remove(&mut self.entries, index);
                index
            }
            None => {
                if self.len >= self.limit {
                    self.displace();
                }
                self.len += 1;
                let index = self.free.pop().unwrap_or(self.entries.len() as Index);
                if let Some(subject) = message.subject() {
                    let entries = &self.entries;
                    let rehash = |other| subject_of(entries, other).map_or(0, hash);
                    self.by_subject.insert(hash(subject), index, rehash);
                }
                index
            }
        };
        let entry = Entry {
            message: Some(message),
            place: Place::NONE,
            queued: now,
        };
        match self.entries.get_mut(index as usize) {
            Some(place) => *place = entry,
            None => self.entries.push(entry),
        }
        self.tiers.insert(&mut self.entries, index, 0);
    }

    /// Returns the transmissions of a subject's message, or `None` if it is not queued.
    pub(crate) fn transmissions(&self, subject: &M::Subject) -> Option<u32> {
        let index = self.find(subject)?;
        Some(self.entries[index as usize].place.transmits())
    }

    pub(crate) fn get(&self, subject: &M::Subject) -> Option<&M> {
        self.entries[self.find(subject)? as usize].message.as_ref()
    }

    pub(crate) fn remove(&mut self, subject: &M::Subject) {
        if let Some(index) = self.find(subject) {
            self.tiers.remove(&mut self.entries, index);
            self.release(index);
        }
    }

    /// Returns all messages. Their subjects must not be changed.
    pub(crate) fn iter_mut(&mut self) -> impl Iterator<Item = &mut M> {
        let entries = self.entries.iter_mut();
        entries.filter_map(|entry| entry.message.as_mut())
    }

    pub(crate) const fn len(&self) -> usize {
        self.len
    }

    pub(crate) const fn is_empty(&self) -> bool {
        self.len == 0
    }

    /// Returns all messages, in arbitrary order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &M> {
        let entries = self.entries.iter();
        entries.filter_map(|entry| entry.message.as_ref())
    }

    /// Returns the queue's statistics. Takes linear time.
    pub(crate) fn stats(&self, now: Instant) -> QueueStats {
        let waiting = self.entries.iter().filter(|entry| entry.message.is_some());
        let ages = waiting.map(|entry| now.since(entry.queued));
        QueueStats {
            depth: self.len,
            age: ages.max().unwrap_or_default(),
            displaced: self.displaced,
        }
    }

    /// Offers messages to a packet, least transmitted first. A packed message counts as transmitted
    /// unless `limit` is `None`. At the limit it is removed, and its subject is reported by
    /// [`Self::take_finished`].
    pub(crate) fn fill(&mut self, limit: Option<u32>, mut offer: impl FnMut(&M) -> Offer) {
        if self.is_empty() {
            return;
        }
        let mut over = Vec::new();
        self.tiers.fill(
            &mut self.entries,
            limit,
            |entries, index| {
                let message = entries[index as usize].message.as_ref();
                message.map_or(Offer::TooLong, &mut offer)
            },
            |_, index| over.push(index),
        );
        for index in over {
            let message = self.release(index);
            let subject = message.as_ref().and_then(M::subject);
            self.finished.extend(subject.cloned());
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

    /// Releases the memory of an empty queue after a burst.
    pub(crate) fn shrink_if_idle(&mut self) {
        const KEEP: usize = 64;
        if self.is_empty() && self.entries.capacity() > KEEP {
            let finished = core::mem::take(&mut self.finished);
            *self = Self {
                finished,
                displaced: self.displaced,
                ..Self::new(self.limit)
            };
        }
    }

    fn find(&self, subject: &M::Subject) -> Option<Index> {
        let same = |index| subject_of(&self.entries, index) == Some(subject);
        self.by_subject.find(hash(subject), same)
    }

    /// Evicts the oldest of the most transmitted messages.
    fn displace(&mut self) {
        let Some(index) = self.tiers.last(&self.entries) else {
            return;
        };
        self.tiers.remove(&mut self.entries, index);
        self.release(index);
        self.displaced += 1;
    }

    /// Frees the entry of a message that is in no tier.
    fn release(&mut self, index: Index) -> Option<M> {
        let message = self.entries[index as usize].message.take()?;
        if let Some(subject) = message.subject() {
            self.by_subject.remove(hash(subject), index);
        }
        self.free.push(index);
        self.len -= 1;
        Some(message)
    }
}

fn subject_of<M: Broadcast>(entries: &[Entry<M>], index: Index) -> Option<&M::Subject> {
    entries[index as usize].message.as_ref()?.subject()
}
