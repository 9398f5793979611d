//! Recent user events, for deduplication and for push/pull (wire-protocol reference, section 8.4).
//!
//! HashiCorp Serf keeps a ring with one slot per Lamport time. A map of the times in the window is
//! equivalent, without the empty slots.
//!
//! [`MAX_PER_TIME`] and [`MAX_BYTES`] bound floods. A flood of distinct times raises the floor, so
//! that evicted events are not delivered twice. A flood of one time is refused.
//!
//! Only events advance the clock, so a time that stays without an event was missed.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;
use core::ops::Range;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::stored_size;
use crate::clock::LamportTime;
use crate::clock::window::{Refused, Window};
use crate::membership::table::pool::ProfilePool;
use crate::user_event::UserEvent;
use crate::wire::message::{self, EventId};

/// The maximum number of events with one time. Concurrent senders can share a time.
pub(crate) const MAX_PER_TIME: usize = 1024;

/// The size limit of all events: the sum of their [`stored_size`].
pub(crate) const MAX_BYTES: usize = 1 << 20;

/// Whether the node has been in a cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
enum Contact {
    /// It has not, so it cannot miss events.
    Never,
    /// It was restored. Events since then may be its own, or from another restored node, so they do
    /// not show what the cluster has sent.
    Before,
    Now,
}

/// The events of recent times.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct EventBuffer {
    /// Times below its floor were delivered, were reported as missed, or predate the join.
    window: Window,
    contact: Contact,
    /// The events of each time that has any, in order.
    by_time: BTreeMap<LamportTime, Vec<UserEvent>>,
    bytes: usize,
    /// The hash of all these events; see [`digest`](Self::digest).
    digest: u64,
    /// The missed times that have not been reported yet.
    missed: Vec<Range<LamportTime>>,
    /// Earlier times have an event, or have been recorded as missed.
    expired: LamportTime,
    #[serde(skip)]
    pub(crate) pool: Option<ProfilePool>,
}

impl EventBuffer {
    /// Creates a buffer for the last `times` Lamport times.
    pub(crate) const fn new(times: u64) -> Self {
        Self {
            window: Window::new(times),
            contact: Contact::Never,
            by_time: BTreeMap::new(),
            bytes: 0,
            digest: 0,
            missed: Vec::new(),
            // Clocks begin at 1.
            expired: LamportTime::new(1),
            pool: None,
        }
    }

    /// Records an event. `clock` is the event clock after it has witnessed the event's time.
    ///
    /// # Errors
    /// The event must be neither delivered nor rebroadcast.
    pub(crate) fn insert(
        &mut self,
        event: &message::UserEvent<'_>,
        clock: LamportTime,
    ) -> Result<UserEvent, Refused> {
        self.catch_up(clock);
        if event.ltime < self.window.floor() {
            return Err(Refused::TooOld);
        }
        let place = match self.by_time.get(&event.ltime) {
            None => 0,
            Some(events) => {
                let place = events.binary_search_by(|other| {
                    (&*other.name, &*other.payload).cmp(&(event.name, event.payload))
                });
                match place {
                    Ok(_) => return Err(Refused::Duplicate),
                    Err(_) if events.len() >= MAX_PER_TIME => return Err(Refused::Full),
                    Err(place) => place,
                }
            }
        };
        let size = stored_size(event.name, event.payload);
        if !self.make_room(size, event.ltime) {
            return Err(Refused::Full);
        }
        let mut event = UserEvent::from(event);
        if let Some(pool) = &self.pool {
            pool.share_event(&mut event);
        }
        self.bytes += size;
        self.digest = self.digest.wrapping_add(hash(&event));
        let events = self.by_time.entry(event.ltime).or_default();
        // Most times have one event, and a growing vector would reserve four.
        if events.is_empty() {
            events.reserve_exact(1);
        }
        events.insert(place, event.clone());
        Ok(event)
    }

    /// Evicts times before `ltime` until `size` more bytes fit. Returns `false` without effect if
    /// that is impossible.
    fn make_room(&mut self, size: usize, ltime: LamportTime) -> bool {
        if self.bytes + size <= MAX_BYTES {
            return true;
        }
        let retained = self.by_time.range(ltime..).map(|(_, events)| total(events));
        if retained.sum::<usize>() + size > MAX_BYTES {
            return false;
        }
        while self.bytes + size > MAX_BYTES
            && let Some((&oldest, _)) = self.by_time.first_key_value()
        {
            self.advance_floor(oldest.after(1));
        }
        true
    }

    /// Starts at `time` after a join. Earlier events are refused, and not reported as missed.
    pub(crate) fn begin(&mut self, time: LamportTime) {
        self.contact = Contact::Never;
        self.advance_floor(time);
        self.contact = Contact::Now;
    }

    /// Returns `true` after a push/pull with a cluster, in this run or a restored one.
    pub(crate) fn has_joined(&self) -> bool {
        self.contact != Contact::Never
    }

    /// Like [`begin`](Self::begin), for a node that is restored from a snapshot.
    pub(crate) fn restore(&mut self, time: LamportTime) {
        self.begin(time);
        self.contact = Contact::Before;
    }

    /// Keeps a restored node's events when the clock jumps, because the log accounts for them.
    pub(crate) fn on_chained_event(&mut self) {
        if self.contact == Contact::Before {
            self.contact = Contact::Now;
        }
    }

    /// Follows the clock after a push/pull. The times that the first one skips predate the join.
    pub(crate) fn follow(&mut self, clock: LamportTime) {
        self.catch_up(clock);
        if self.contact == Contact::Never {
            self.contact = Contact::Now;
        }
    }

    /// Takes the ranges that were missed since the last call, in order. Call it after anything that
    /// can raise the floor.
    pub(crate) fn take_missed(&mut self) -> Vec<Range<LamportTime>> {
        core::mem::take(&mut self.missed)
    }

    /// Raises the floor to the start of the window that ends at `clock`.
    fn catch_up(&mut self, clock: LamportTime) {
        let reach = self.window.reach(clock);
        if reach <= self.window.floor() {
            return;
        }
        if self.contact == Contact::Before {
            self.contact = Contact::Now;
            let last = self.by_time.last_key_value();
            if last.is_some_and(|(last, _)| last.after(1) < reach) {
                // The cluster's clock is far ahead of the buffered events, so they are not from this cluster.
                self.by_time.clear();
                self.bytes = 0;
                self.digest = 0;
            }
        }
        self.advance_floor(reach);
    }

    /// Raises the floor to `time`, and forgets what is before it.
    fn advance_floor(&mut self, time: LamportTime) {
        self.expire(time);
        while let Some(oldest) = self.by_time.first_entry()
            && *oldest.key() < time
        {
            let events = oldest.remove();
            self.bytes -= total(&events);
            self.digest = self.digest.wrapping_sub(digest(&events));
        }

        self.window.raise(time);
    }

    /// Records the times before `until` that have no event as missed. A late event is still accepted.
    pub(crate) fn expire(&mut self, until: LamportTime) {
        while self.expired < until {
            let next = self.by_time.range(self.expired..until).next();
            let end = next.map_or(until, |(time, _)| *time);
            if self.has_joined() && self.expired < end {
                self.missed.push(self.expired..end);
            }
            self.expired = until.min(end.after(1));
        }
    }

    /// Returns `true` if the cached size is right, and no event is below the floor.
    pub(crate) fn is_consistent(&self) -> bool {
        self.bytes == self.by_time.values().map(|it| total(it)).sum::<usize>()
            && self.by_time.range(..self.floor()).next().is_none()
    }

    /// Returns all events in order.
    pub(crate) fn iter(&self) -> impl DoubleEndedIterator<Item = &UserEvent> {
        self.by_time.values().flatten()
    }

    /// Returns true if an event is new, and the latest stored event of its name is coalesced.
    pub(crate) fn is_coalesced(&self, event: &message::UserEvent<'_>) -> bool {
        let mut named = self.iter().filter(|it| *it.name == *event.name);
        self.find(id(&event.into())).is_none() && named.next_back().is_some_and(|it| it.coalesce)
    }

    /// Returns the event with this id, if it is stored.
    pub(crate) fn find(&self, id: EventId) -> Option<&UserEvent> {
        let events = self.by_time.get(&id.ltime)?;
        events.iter().find(|event| hash(event) == id.hash)
    }

    /// Returns `true` if the event would be accepted.
    pub(crate) fn lacks(&self, id: EventId) -> bool {
        id.ltime >= self.window.floor() && self.find(id).is_none()
    }

    /// Returns a hash of the events in `times`, which must not begin below the floor.
    pub(crate) fn digest(&self, times: Range<LamportTime>) -> u64 {
        let before = self.by_time.range(..times.start);
        let after = self.by_time.range(times.end.max(times.start)..);
        let others = before.chain(after).map(|(_, events)| digest(events));
        self.digest.wrapping_sub(others.fold(0, u64::wrapping_add))
    }

    /// Returns the time after that of the newest event.
    pub(crate) fn end(&self) -> LamportTime {
        self.by_time
            .last_key_value()
            .map_or(self.floor(), |(time, _)| time.after(1))
    }

    /// The time before which events are refused.
    pub(crate) const fn floor(&self) -> LamportTime {
        self.window.floor()
    }
}

/// Returns the id by which a large event is offered.
pub(crate) fn id(event: &UserEvent) -> EventId {
    EventId {
        ltime: event.ltime,
        hash: hash(event),
    }
}

fn total(events: &[UserEvent]) -> usize {
    events
        .iter()
        .map(|it| stored_size(&it.name, &it.payload))
        .sum()
}

fn digest(events: &[UserEvent]) -> u64 {
    events.iter().map(hash).fold(0, u64::wrapping_add)
}

/// Hashes an event's identity. This function is part of the wire format.
fn hash(event: &UserEvent) -> u64 {
    message_hash(&event.message())
}

pub(crate) fn message_hash(event: &message::UserEvent<'_>) -> u64 {
    let name = xxh3_64_with_seed(event.name.as_bytes(), event.ltime.get());
    xxh3_64_with_seed(event.payload, name)
}

#[cfg(test)]
mod tests;
