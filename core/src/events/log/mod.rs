//! Delivers each sender's events in order and at most once, and keeps a history for repair.
//!
//! The Lamport times of one sender's events increase strictly, and each event names the time of
//! its predecessor. This chain does the work of a sequence number: it reveals duplicates and gaps
//! exactly. Unlike a counter, it also gives a gap as a range of times, which is what applications and
//! snapshots use.
//!
//! - `gap`: the events that are known to be missing, and when they are given up
//! - `delta`: what repair reads from the log and applies to it

mod delta;
mod gap;
#[cfg(test)]
mod tests;

use alloc::collections::{BTreeMap, VecDeque};
use alloc::vec::Vec;
use core::ops::Range;
use core::time::Duration;

use serde::{Deserialize, Serialize};

pub(crate) use self::delta::{LogItem, seen_at};
use self::gap::Gap;
use super::stored_size;
use crate::clock::LamportTime;
use crate::reconcile::Entry;
use crate::snapshot::EventCursors;
use crate::time::Instant;
use crate::user_event::UserEvent;
use crate::wire::message::ChainedEvent;

/// Origins that are remembered. Above this, those that have been idle longest are forgotten.
const MAX_ORIGINS: usize = 16_384;

/// An event with its position in its origin's chain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Logged {
    pub(crate) origin: u64,
    pub(crate) previous: LamportTime,
    pub(crate) event: UserEvent,
    /// When the tree brought the event, here or to the peer that repaired it. `None` if that was
    /// before the clock started.
    pub(crate) seen: Option<Instant>,
}

impl Logged {
    pub(crate) fn message(&self) -> ChainedEvent<'_> {
        ChainedEvent {
            origin: self.origin,
            previous: self.previous,
            event: self.event.message(),
        }
    }

    fn size(&self) -> usize {
        stored_size(&self.event.name, &self.event.payload)
    }
}

/// What the log has for the application.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) enum Released {
    Event(UserEvent),
    /// At least one event with a time in this range is lost.
    Missed(Range<LamportTime>),
}

/// How far one origin's chain has been followed.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
struct Cursor {
    /// The last event that was delivered, ignored or reported as missed.
    last: LamportTime,
    /// When the newest event that is not in the history was first seen, if that is known.
    absent: Option<Instant>,
    /// The last event that was evicted from the history.
    evicted: LamportTime,
}

#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(crate) struct EventLog {
    checksum: u64,
    cursors: BTreeMap<u64, Cursor>,
    /// Events before this time predate the node's membership.
    floor: LamportTime,
    /// When the floor was set. A later event below it, from a sender whose clock lags, still counts.
    floor_set: Instant,
    /// Events before this time may have been delivered without a trace in the cursors, so they are
    /// reported instead.
    pub(crate) uncertain: LamportTime,
    gaps: BTreeMap<u64, Gap>,
    held_bytes: usize,
    /// Delivered events, oldest first.
    history: VecDeque<Logged>,
    history_bytes: usize,
    /// The limit on `history_bytes`.
    capacity: usize,
    /// The limit on `held_bytes`.
    held_capacity: usize,
    #[serde(skip)]
    released: Vec<Released>,
}

impl EventLog {
    /// Returns a log that keeps `capacity` bytes of history, and holds as many behind gaps.
    pub(crate) fn new(capacity: usize) -> Self {
        Self {
            capacity,
            held_capacity: capacity,
            ..Self::default()
        }
    }

    /// Lets the log hold at least `bytes` behind gaps.
    pub(crate) fn holding(mut self, bytes: usize) -> Self {
        self.held_capacity = self.held_capacity.max(bytes);
        self
    }

    /// Returns true if the event has been neither received nor given up.
    pub(crate) fn lacks(&self, origin: u64, time: LamportTime) -> bool {
        let held = |gap: &Gap| gap.held.contains_key(&time);
        time > self.last(origin) && !self.gaps.get(&origin).is_some_and(held)
    }

    /// Returns the time of the last event of an origin that is accounted for.
    pub(crate) fn last(&self, origin: u64) -> LamportTime {
        self.cursors
            .get(&origin)
            .map_or(LamportTime::ZERO, |it| it.last)
    }

    /// Adds an event that the log [`lacks`](Self::lacks). Call [`take`](Self::take) afterwards.
    pub(crate) fn insert(&mut self, logged: Logged, now: Instant) {
        let origin = logged.origin;
        if logged.previous <= self.last(origin) {
            self.release(logged);
            self.release_held(origin, now);
        } else {
            self.held_bytes += logged.size();
            self.gap(origin, now)
                .held
                .insert(logged.event.ltime, logged);
        }
        self.enforce_bounds(now);
    }

    /// Takes what has become ready for the application, in order.
    pub(crate) fn take(&mut self) -> Vec<Released> {
        core::mem::take(&mut self.released)
    }

    /// Skips an origin's events up to `last`, which predate this node's membership.
    pub(crate) fn ignore(
        &mut self,
        origin: u64,
        last: LamportTime,
        seen: Option<Instant>,
        now: Instant,
    ) {
        if last > self.last(origin) {
            self.advance(origin, last).absent = seen;
            self.release_held(origin, now);
            self.enforce_bounds(now);
        }
    }

    /// Ignores the events before `floor` that were sent until `now`.
    pub(crate) fn raise_floor(&mut self, floor: LamportTime, now: Instant) {
        if floor > self.floor {
            self.floor = floor;
            self.floor_set = now;
        }
    }

    /// Returns the time of each origin's last event that is accounted for.
    pub(crate) fn save(&self) -> BTreeMap<u64, LamportTime> {
        let cursors = self.cursors.iter();
        cursors.map(|(origin, it)| (*origin, it.last)).collect()
    }

    /// Replaces the floor of a snapshot by its cursors. Nothing below the saved floor is ignored any more,
    /// because the age of an event no longer shows whether it followed the join.
    pub(crate) fn restore(&mut self, saved: &EventCursors, now: Instant) {
        self.floor = LamportTime::ZERO;
        self.uncertain = saved.gossiped.until.max(saved.floor);
        for (&origin, &last) in &saved.origins {
            self.ignore(origin, last, None, now);
        }
    }

    /// Returns true if the events of the last `period` fill half of the history.
    pub(crate) fn is_half_filled_within(&self, period: Duration, now: Instant) -> bool {
        let is_recent = |logged: &&Logged| logged.seen.is_some_and(|at| now.since(at) < period);
        let recent = self.history.iter().filter(is_recent);
        recent.map(Logged::size).sum::<usize>() > self.capacity / 2
    }

    /// Returns true if no origin is known.
    pub(crate) fn is_empty(&self) -> bool {
        self.cursors.is_empty() && self.gaps.is_empty()
    }

    pub(crate) fn has_gaps(&self) -> bool {
        !self.gaps.is_empty()
    }

    fn gap(&mut self, origin: u64, since: Instant) -> &mut Gap {
        let new = || Gap {
            since,
            ..Gap::default()
        };
        self.gaps.entry(origin).or_insert_with(new)
    }

    fn advance(&mut self, origin: u64, last: LamportTime) -> &mut Cursor {
        let cursor = self.cursors.entry(origin).or_default();
        self.checksum ^= share(origin, cursor.last) ^ share(origin, last);
        cursor.last = last;
        cursor
    }

    /// Returns `true` if an event is known to have been seen after the floor was set.
    fn is_after_floor(&self, seen: Option<Instant>) -> bool {
        seen.is_some_and(|at| at > self.floor_set)
    }

    /// Advances past events without delivering them, and reports those that concern this run.
    fn lose(&mut self, origin: u64, last: LamportTime, seen: Option<Instant>) {
        let first = self.last(origin).after(1);
        if first > last {
            return;
        }
        self.advance(origin, last).absent = seen;
        if last >= self.floor || self.is_after_floor(seen) {
            // Without a cursor, only a snapshot tells where the missed range begins. The time of the join does
            // not, because a sender's clock can be behind it.
            let saved = self.floor.min(self.uncertain);
            let first = match first.get() == 1 && last >= saved {
                true => first.max(saved),
                false => first,
            };
            self.released.push(Released::Missed(first..last.after(1)));
        }
    }

    fn release(&mut self, logged: Logged) {
        let origin = logged.origin;
        let time = logged.event.ltime;
        let predates_floor = time < self.floor && !self.is_after_floor(logged.seen);
        if time < self.uncertain || predates_floor {
            self.lose(origin, time, logged.seen);
        } else if time > self.last(origin) {
            self.advance(origin, time);
            self.history_bytes += logged.size();
            self.released.push(Released::Event(logged.event.clone()));
            self.history.push_back(logged);
        }
    }

    /// Releases the held events that have no missing predecessor any more.
    fn release_held(&mut self, origin: u64, progress: Instant) {
        let Some(mut gap) = self.gaps.remove(&origin) else {
            return;
        };
        while gap.end() <= self.last(origin) {
            let Some((_, next)) = gap.held.pop_first() else {
                return;
            };
            self.held_bytes -= next.size();
            self.release(next);
        }
        gap.since = progress.max(gap.end_seen().unwrap_or_default());
        self.gaps.insert(origin, gap);
    }

    /// Gives up the origin's missing events up to `last`, and reports them.
    fn skip(&mut self, origin: u64, last: LamportTime, seen: Option<Instant>, progress: Instant) {
        loop {
            let gap = self.gaps.get(&origin);
            let end = gap.map_or(last, |gap| gap.end().min(last));
            self.lose(origin, end, seen);
            self.release_held(origin, progress);
            if end == last {
                return;
            }
        }
    }

    fn enforce_bounds(&mut self, now: Instant) {
        while (self.held_bytes > self.held_capacity || self.gaps.len() > MAX_ORIGINS)
            && let Some((&origin, gap)) = self.gaps.iter().min_by_key(|(_, gap)| gap.since)
        {
            self.skip(origin, gap.end(), gap.end_seen(), now);
        }
        while self.history_bytes > self.capacity
            && let Some(oldest) = self.history.pop_front()
        {
            self.history_bytes -= oldest.size();
            if let Some(cursor) = self.cursors.get_mut(&oldest.origin) {
                cursor.evicted = oldest.event.ltime;
                cursor.absent = cursor.absent.max(oldest.seen);
            }
        }
        // All nodes forget the same origins, so their checksums still agree. The floor keeps a
        // forgotten origin's events from being delivered again.
        while self.cursors.len() > MAX_ORIGINS
            && let Some((last, origin)) = self.cursors.iter().map(|(id, it)| (it.last, *id)).min()
        {
            self.cursors.remove(&origin);
            self.checksum ^= share(origin, last);
            self.raise_floor(last.after(1), now);
            self.uncertain = self.uncertain.max(last.after(1));
        }
    }

    /// Returns `true` if the byte counts match the stored events, and respect their limits.
    pub(crate) fn is_consistent(&self) -> bool {
        let held = self.gaps.values().flat_map(|gap| gap.held.values());
        self.held_bytes == held.map(Logged::size).sum::<usize>()
            && self.history_bytes == self.history.iter().map(Logged::size).sum::<usize>()
            && self.held_bytes <= self.held_capacity
            && self.history_bytes <= self.capacity
    }
}

const fn entry(origin: u64, last: LamportTime) -> Entry {
    Entry {
        key: origin,
        version: (last.get(), 0),
    }
}

/// Returns a cursor's contribution to the checksum.
fn share(origin: u64, last: LamportTime) -> u64 {
    if last == LamportTime::ZERO {
        0
    } else {
        entry(origin, last).hash()
    }
}
