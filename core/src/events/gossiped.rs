//! Events that arrived by gossip or in a legacy push/pull, and so without an origin.
//!
//! Such an event is either from a legacy member, or a legacy member's copy of a tree event. The two
//! look the same.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::ops::Range;

use serde::{Deserialize, Serialize};

use super::buffer::{self, EventBuffer};
use super::time_set::{MAX_REMEMBERED, TimeSet};
use crate::clock::LamportTime;
use crate::limits::MAX_USER_EVENT;
use crate::reconcile::{Delta, Entry, Request};
use crate::snapshot::GossipCursor;
use crate::user_event::UserEvent;

/// Events kept for repair. All nodes keep the same number, so that their checksums agree.
const MAX_RECENT: usize = 512;

type Key = (LamportTime, u64);

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct GossipedEvents {
    checksum: u64,
    recent: BTreeMap<Key, UserEvent>,
    /// Deliveries that are remembered in case the tree brings the same event.
    unclaimed: BTreeSet<Key>,
    /// Earlier events predate this node's membership.
    pub(crate) start: LamportTime,
    /// The times that have been reported as missed.
    pub(crate) reported: TimeSet,
    /// Hashes of the events that an earlier run accounted for, until repair brings them again.
    restored: BTreeSet<u32>,
    /// Times that have left the event buffer without an event, and that the log has not explained yet.
    pub(crate) unseen: TimeSet,
    /// Times that the log accounts for although the event buffer has nothing for them.
    explained: TimeSet,
}

impl GossipedEvents {
    /// Keeps an event for repair. Returns false if it is already kept, or too old or large for that.
    pub(crate) fn keep(&mut self, event: UserEvent) -> bool {
        let key = key(&event);
        let allowed = event.name.len() + event.payload.len() <= MAX_USER_EVENT;
        if !allowed || self.recent.insert(key, event).is_some() {
            return false;
        }
        self.checksum ^= key.1;
        if self.recent.len() > MAX_RECENT
            && let Some((oldest, _)) = self.recent.pop_first()
        {
            self.checksum ^= oldest.1;
            return oldest != key;
        }
        true
    }

    /// Records that an event was delivered.
    pub(crate) fn on_delivered(&mut self, event: &UserEvent) {
        self.keep(event.clone());
        self.unclaimed.insert(key(event));
        if self.unclaimed.len() > MAX_REMEMBERED {
            self.unclaimed.pop_first();
        }
    }

    /// Records that the log delivers or reports the events of these times.
    pub(crate) fn explain(&mut self, times: Range<LamportTime>) {
        self.unseen.remove(times.clone());
        self.explained.remove(times.clone());
        self.explained.insert(times);
    }

    /// Records times for which the event buffer has got no event.
    pub(crate) fn on_empty(&mut self, times: Range<LamportTime>) {
        self.unseen.insert(times.clone());
        for explained in self.explained.overlapping(times) {
            self.unseen.remove(explained);
        }
    }

    /// Returns true if a gossiped copy of this tree event was delivered. Each copy counts once, so an
    /// equal event from another sender is still delivered.
    pub(crate) fn claim(&mut self, event: &UserEvent) -> bool {
        !self.unclaimed.is_empty() && self.unclaimed.remove(&key(event))
    }

    /// Returns true if a kept event that was not delivered needs no report.
    pub(crate) fn is_accounted(&mut self, event: &UserEvent) -> bool {
        self.restored.remove(&(key(event).1 as u32))
            || event.ltime < self.start
            || self.reported.contains(event.ltime)
    }

    /// `until` is that of the previous run.
    pub(crate) fn save(&self, until: LamportTime) -> GossipCursor {
        let recent = self.recent.keys().map(|(_, hash)| *hash as u32);
        let restored = self.restored.iter().copied();
        let mut hashes = Vec::from_iter(recent.chain(restored).take(MAX_RECENT));
        // A set is quickest to fill in order.
        hashes.sort_unstable();
        let unclaimed = self.unclaimed.last().map(|(time, _)| time.after(1));
        GossipCursor {
            from: self.start.max(self.floor()),
            until: until.max(unclaimed.unwrap_or_default()),
            hashes: hashes.into_iter().collect(),
        }
    }

    pub(crate) fn restore(&mut self, saved: &GossipCursor) {
        self.start = saved.from;
        self.restored = saved.hashes.clone();
    }

    pub(crate) fn newest(&self) -> Option<LamportTime> {
        self.recent.last_key_value().map(|((time, _), _)| *time)
    }

    pub(crate) const fn checksum(&self) -> u64 {
        self.checksum
    }

    pub(crate) fn is_consistent(&self) -> bool {
        self.recent.keys().fold(0, |sum, key| sum ^ key.1) == self.checksum
    }

    pub(crate) fn entries(&self) -> Vec<Entry> {
        self.recent
            .keys()
            .map(|&(_, key)| Entry {
                key,
                version: (1, 0),
            })
            .collect()
    }

    /// Returns the time before which a peer's events would not be kept.
    pub(crate) fn floor(&self) -> LamportTime {
        match self.recent.keys().next() {
            Some((oldest, _)) if self.recent.len() >= MAX_RECENT => *oldest,
            _ => LamportTime::ZERO,
        }
    }

    /// Writes the events that a requester lacks, including those that only the buffer still has.
    pub(crate) fn delta(&self, request: &Request, buffer: &EventBuffer, out: &mut Delta) {
        let since = LamportTime::new(request.since);
        let floor = self.floor();
        let older = buffer.iter().take_while(|it| it.ltime <= floor);
        let older = older.map(|it| (key(it), it)).filter(|(key, _)| {
            key.0 >= since && self.unclaimed.contains(key) && !self.recent.contains_key(key)
        });
        let recent = self.recent.range((since, 0)..).map(|(key, it)| (*key, it));
        for ((_, hash), event) in older.chain(recent) {
            if request.version(hash) == Some((0, 0)) {
                out.push(&event.message());
            }
        }
    }
}

fn key(event: &UserEvent) -> Key {
    (event.ltime, buffer::id(event).hash)
}
