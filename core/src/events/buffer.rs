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

use crate::clock::LamportTime;
use crate::clock::window::{Refused, Window};
use crate::membership::table::pool::ProfilePool;
use crate::message::{self, EventId};
use crate::user_event::UserEvent;

/// The maximum number of events with one time. Concurrent senders can share a time.
pub(crate) const MAX_PER_TIME: usize = 1024;

/// The size limit of all events: their names, payloads and [`OVERHEAD`].
pub(crate) const MAX_BYTES: usize = 1 << 20;

/// The bytes charged per event, which also bounds their number.
const OVERHEAD: usize = 64;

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
        let size = size(event.name, event.payload);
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
                // The cluster is so far ahead that these events cannot be from it.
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
    events.iter().map(|it| size(&it.name, &it.payload)).sum()
}

fn digest(events: &[UserEvent]) -> u64 {
    events.iter().map(hash).fold(0, u64::wrapping_add)
}

/// Hashes an event's identity. This function is part of the wire format.
fn hash(event: &UserEvent) -> u64 {
    let name = xxh3_64_with_seed(event.name.as_bytes(), event.ltime.get());
    xxh3_64_with_seed(&event.payload, name)
}

fn size(name: &str, payload: &[u8]) -> usize {
    name.len() + payload.len() + OVERHEAD
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::collections::BTreeSet;
    use alloc::string::String;
    use alloc::vec;
    use proptest::prelude::*;

    fn t(time: u64) -> LamportTime {
        LamportTime::new(time)
    }

    fn insert(
        buffer: &mut EventBuffer,
        ltime: u64,
        name: &str,
        payload: &[u8],
        clock: u64,
    ) -> Result<(), Refused> {
        let message = message::UserEvent {
            ltime: t(ltime),
            name,
            payload,
            coalesce: false,
        };
        let event = buffer.insert(&message, t(clock))?;
        assert_eq!(event.message(), message);
        Ok(())
    }

    fn names(buffer: &EventBuffer) -> Vec<&str> {
        buffer.iter().map(|event| &*event.name).collect()
    }

    #[test]
    fn buffers_with_the_same_events_of_some_times_have_the_same_digest_of_these() {
        let (mut old, mut young) = (EventBuffer::new(8), EventBuffer::new(8));
        for time in [3, 5, 6, 7] {
            assert_eq!(insert(&mut old, time, "a", b"1", 8), Ok(()));
        }
        for time in [6, 5] {
            assert_eq!(insert(&mut young, time, "a", b"1", 8), Ok(()));
        }
        let digests = |from, until| [&old, &young].map(|it| it.digest(t(from)..t(until)));
        for (from, until, same) in [(4, 7, true), (5, 6, true), (3, 7, false), (5, 8, false)] {
            let [old, young] = digests(from, until);
            assert_eq!(old == young, same, "from {from} until {until}");
        }
        assert_eq!(insert(&mut young, 5, "a", b"2", 8), Ok(()));
        assert_ne!(old.digest(t(4)..t(7)), young.digest(t(4)..t(7)));
        // Evicted events do not count.
        old.follow(t(14));
        assert_eq!(old.digest(t(0)..t(20)), old.digest(t(6)..t(8)));
        old.follow(t(30));
        assert_eq!(old.digest(t(0)..t(40)), 0);
    }

    #[test]
    fn time_name_and_payload_are_the_identity() {
        let mut buffer = EventBuffer::new(512);
        assert_eq!(insert(&mut buffer, 5, "b", b"1", 6), Ok(()));
        assert_eq!(
            insert(&mut buffer, 5, "b", b"1", 6),
            Err(Refused::Duplicate)
        );
        assert_eq!(insert(&mut buffer, 5, "b", b"2", 6), Ok(()));
        assert_eq!(insert(&mut buffer, 5, "a", b"1", 6), Ok(()));
        assert_eq!(insert(&mut buffer, 4, "b", b"1", 6), Ok(()));
        assert_eq!(names(&buffer), ["b", "a", "b", "b"]);
    }

    #[test]
    fn coalescing_is_not_part_of_the_identity() {
        let mut buffer = EventBuffer::new(512);
        let mut event = message::UserEvent {
            ltime: t(1),
            name: "n",
            payload: b"",
            coalesce: false,
        };
        assert!(buffer.insert(&event, t(2)).is_ok());
        event.coalesce = true;
        assert_eq!(buffer.insert(&event, t(2)), Err(Refused::Duplicate));
    }

    #[test]
    fn events_older_than_the_window_are_refused() {
        let mut buffer = EventBuffer::new(4);
        assert_eq!(insert(&mut buffer, 1, "a", b"", 5), Ok(()));
        assert_eq!(insert(&mut buffer, 1, "a", b"", 5), Err(Refused::Duplicate));
        assert_eq!(insert(&mut buffer, 1, "a", b"", 6), Err(Refused::TooOld));
        assert_eq!(names(&buffer), [""; 0]);
        assert_eq!(buffer.bytes, 0);
    }

    #[test]
    fn events_before_the_start_are_refused_and_dropped() {
        let mut buffer = EventBuffer::new(512);
        assert_eq!(insert(&mut buffer, 5, "a", b"", 6), Ok(()));
        assert_eq!(insert(&mut buffer, 7, "b", b"", 8), Ok(()));
        buffer.begin(t(7));
        assert_eq!(names(&buffer), ["b"]);
        assert_eq!(insert(&mut buffer, 6, "c", b"", 8), Err(Refused::TooOld));
        assert_eq!(insert(&mut buffer, 7, "c", b"", 8), Ok(()));
    }

    #[test]
    fn a_flood_of_one_time_stops_at_the_bound_and_later_times_go_on() {
        let mut buffer = EventBuffer::new(512);
        for n in 0..MAX_PER_TIME {
            let name = alloc::format!("{n}");
            assert_eq!(insert(&mut buffer, 5, &name, b"", 6), Ok(()));
        }
        assert_eq!(insert(&mut buffer, 5, "more", b"", 6), Err(Refused::Full));
        assert_eq!(insert(&mut buffer, 5, "0", b"", 6), Err(Refused::Duplicate));
        assert_eq!(insert(&mut buffer, 6, "more", b"", 7), Ok(()));
    }

    #[test]
    fn a_flood_of_bytes_pushes_out_the_oldest_which_is_never_delivered_again() {
        let mut buffer = EventBuffer::new(512);
        let payload = vec![0; 9216];
        let mut time = 1;
        while buffer.floor() == t(0) {
            assert_eq!(
                insert(&mut buffer, time, "flood", &payload, time + 1),
                Ok(())
            );
            time += 1;
        }
        assert!(buffer.bytes <= MAX_BYTES);
        assert_eq!(
            insert(&mut buffer, 1, "flood", &payload, time),
            Err(Refused::TooOld)
        );
        assert_eq!(insert(&mut buffer, time, "small", b"", time + 1), Ok(()));
    }

    #[test]
    fn an_event_is_refused_if_its_time_has_no_capacity_left() {
        let mut buffer = EventBuffer::new(512);
        let half = vec![0; MAX_BYTES / 2];
        assert_eq!(insert(&mut buffer, 5, "a", &half, 6), Ok(()));
        assert_eq!(insert(&mut buffer, 5, "b", &half, 6), Err(Refused::Full));
        assert_eq!(insert(&mut buffer, 4, "b", &half, 6), Err(Refused::Full));
        assert_eq!(insert(&mut buffer, 6, "b", &half, 7), Ok(()));
        let huge = vec![0; MAX_BYTES];
        assert_eq!(insert(&mut buffer, 7, "c", &huge, 8), Err(Refused::Full));
    }

    #[test]
    fn an_oversized_event_evicts_nothing() {
        let mut buffer = EventBuffer::new(512);
        for time in [5, 6] {
            assert_eq!(insert(&mut buffer, time, "a", b"", time + 1), Ok(()));
        }
        let huge = vec![0; MAX_BYTES];
        assert_eq!(insert(&mut buffer, 7, "b", &huge, 8), Err(Refused::Full));
        assert_eq!((names(&buffer), buffer.floor()), (vec!["a", "a"], t(0)));
    }

    /// The buffer of a node in a cluster.
    fn joined(times: u64) -> EventBuffer {
        let mut buffer = EventBuffer::new(times);
        buffer.begin(t(1));
        buffer
    }

    /// Returns the missed ranges as pairs of numbers.
    fn missed(buffer: &mut EventBuffer) -> Vec<(u64, u64)> {
        let missed = buffer.take_missed().into_iter();
        missed.map(|it| (it.start.get(), it.end.get())).collect()
    }

    #[test]
    fn times_that_pass_the_floor_without_an_event_are_missed() {
        let mut buffer = joined(4);
        for time in [1, 3, 6, 7] {
            assert_eq!(insert(&mut buffer, time, "a", b"", time + 1), Ok(()));
        }
        assert_eq!(missed(&mut buffer), [(2, 3)]);
        buffer.follow(t(9));
        assert_eq!(missed(&mut buffer), [(4, 5)]);
        buffer.follow(t(20));
        assert_eq!(missed(&mut buffer), [(5, 6), (8, 16)]);
        assert_eq!(missed(&mut buffer), []);
    }

    #[test]
    fn times_before_the_first_join_are_not_missed() {
        let mut buffer = EventBuffer::new(4);
        assert_eq!(insert(&mut buffer, 20, "a", b"", 21), Ok(()));
        buffer.follow(t(30));
        assert_eq!(missed(&mut buffer), []);
        buffer.begin(t(30));
        buffer.follow(t(40));
        assert_eq!(missed(&mut buffer), [(30, 36)]);
    }

    #[test]
    fn a_time_without_an_event_counts_as_missed_only_once_the_event_would_be_refused() {
        let mut buffer = joined(4);
        // A peer without events is ahead, and another peer has them.
        buffer.follow(t(5));
        for time in 1..5 {
            assert_eq!(insert(&mut buffer, time, "a", b"", 5), Ok(()));
        }
        buffer.follow(t(9));
        assert_eq!(missed(&mut buffer), []);
    }

    #[test]
    fn early_gossip_to_a_restored_node_hides_no_missed_events() {
        for restored in [true, false] {
            let mut buffer = joined(4);
            if restored {
                buffer.restore(t(20));
            } else {
                buffer.begin(t(20));
            }
            // A local event, and a push/pull with another restored node.
            assert_eq!(insert(&mut buffer, 20, "own", b"", 21), Ok(()));
            buffer.follow(t(21));
            buffer.follow(t(40));
            let expected = if restored { (20, 36) } else { (21, 36) };
            assert_eq!(missed(&mut buffer), [expected]);
            assert_eq!(insert(&mut buffer, 39, "b", b"", 40), Ok(()));
            buffer.follow(t(60));
            assert_eq!(missed(&mut buffer), [(36, 39), (40, 56)], "it had rejoined");
        }
    }

    #[test]
    fn a_restored_node_that_receives_all_events_misses_none() {
        for times in [1, 4] {
            let mut buffer = EventBuffer::new(times);
            buffer.restore(t(20));
            for time in 20..40 {
                assert_eq!(insert(&mut buffer, time, "a", b"", time + 1), Ok(()));
            }
            assert_eq!(missed(&mut buffer), []);
        }
    }

    #[test]
    fn an_enormous_leap_is_one_gap() {
        let mut buffer = joined(4);
        buffer.follow(t(1 << 63));
        assert_eq!(missed(&mut buffer), [(1, (1 << 63) - 4)]);
    }

    proptest! {
        #[test]
        fn in_any_order_each_event_of_the_window_comes_once(
            events in prop::collection::vec((1..40_u64, "[ab]", 0..2_u8), 0..200),
        ) {
            let mut buffer = EventBuffer::new(8);
            let mut clock = 1;
            let mut delivered = BTreeSet::new();
            for (ltime, name, payload) in events {
                clock = clock.max(ltime + 1);
                let fresh = !delivered.contains(&(ltime, name.clone(), payload));
                let outcome = insert(&mut buffer, ltime, &name, &[payload], clock);
                let expected = match (ltime + 8 >= clock, fresh) {
                    (false, _) => Err(Refused::TooOld),
                    (true, false) => Err(Refused::Duplicate),
                    (true, true) => Ok(()),
                };
                prop_assert_eq!(outcome, expected);
                if outcome.is_ok() {
                    delivered.insert((ltime, name, payload));
                }
                let kept: Vec<(u64, String, u8)> = buffer
                    .iter()
                    .map(|e| (e.ltime.get(), String::from(&*e.name), e.payload[0]))
                    .collect();
                let expected: Vec<_> =
                    delivered.iter().filter(|e| e.0 + 8 >= clock).cloned().collect();
                prop_assert_eq!(kept, expected);
                let bytes: usize = buffer.iter().map(|e| size(&e.name, &e.payload)).sum();
                prop_assert_eq!(bytes, buffer.bytes);
            }
        }

        #[test]
        fn each_time_below_the_floor_is_either_delivered_or_missed(
            steps in prop::collection::vec((1..60_u64, 0..8_u8, prop::bool::ANY), 0..100),
        ) {
            let mut buffer = joined(8);
            let mut clock = 1;
            let (mut delivered_times, mut gaps) = (BTreeSet::new(), Vec::new());
            for (time, payload, is_event) in steps {
                clock = clock.max(time + 1);
                if !is_event {
                    buffer.follow(t(clock));
                } else if insert(&mut buffer, time, "a", &vec![0; 1 << (13 + payload)], clock).is_ok() {
                    delivered_times.insert(time);
                }
                gaps.extend(missed(&mut buffer));
                prop_assert!(gaps.is_sorted_by(|a, b| a.1 <= b.0), "{:?}", gaps);
                prop_assert!(gaps.iter().all(|gap| gap.1 <= buffer.floor().get()));
                for behind in 1..buffer.floor().get() {
                    let is_missed = gaps.iter().any(|gap| (gap.0..gap.1).contains(&behind));
                    prop_assert!(is_missed != delivered_times.contains(&behind), "time {}", behind);
                }
            }
        }
    }
}
