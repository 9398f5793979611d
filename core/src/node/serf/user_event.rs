//! User events: sending, deduplication and delivery (wire-protocol reference, section 8.4).
//!
//! An event from the tree has an origin and passes through the [log](crate::serf::event_log). A
//! gossiped event has none, and is deduplicated by the Lamport window of the event buffer. Tree events
//! enter that buffer too, because legacy members gossip them back and fetch them by push/pull.

use alloc::vec::Vec;
use core::ops::Range;

use xxhash_rust::xxh3::xxh3_64;

use super::Serf;
use crate::error::CommandError;
use crate::event::Event;
use crate::message::{self, ChainedEvent};
use crate::node::cx::Cx;
use crate::node::repair::watch_gaps;
use crate::serf::clock::LamportTime;
use crate::serf::event::UserEvent;
use crate::serf::event_log::{LogItem, Logged, Released, seen_at};
use crate::serf::limits::check_user_event;
use crate::serf::window::Refused;
use crate::time::Instant;
use crate::wire::native::{self, Items};

/// An upper bound on the bytes of a packet that are not messages.
pub(in crate::node) const PACKET_OVERHEAD: usize = 64;

impl Serf {
    /// Checks a new event of this node and gives it the next time.
    pub(in crate::node) fn new_event<'a>(
        &mut self,
        name: &'a str,
        payload: &'a [u8],
        coalesce: bool,
        cx: &Cx,
    ) -> Result<message::UserEvent<'a>, CommandError> {
        let ltime = self.clocks.event.time();
        let event = message::UserEvent {
            ltime,
            name,
            payload,
            coalesce,
        };
        check_user_event(&event, cx.params.user_event_size_limit)
            .map_err(CommandError::TooLarge)?;
        self.clocks.event.tick();
        Ok(event)
    }

    /// Appends a new event to this node's chain.
    pub(in crate::node) fn chain<'a>(
        &mut self,
        event: message::UserEvent<'a>,
        cx: &Cx,
    ) -> ChainedEvent<'a> {
        let (origin, previous) = self.own_chain.unwrap_or_else(|| {
            // The times tell two runs apart even if they have the same seed.
            let run = (self.query_rng.next_u64(), &cx.name, cx.now, event.ltime);
            (xxh3_64(&native::encode(&run)), LamportTime::ZERO)
        });
        self.own_chain = Some((origin, event.ltime));
        ChainedEvent {
            origin,
            previous,
            event,
        }
    }

    /// Adds an event to the log. Call [`deliver_events`](Self::deliver_events) afterwards.
    pub(in crate::node) fn on_chained_event(
        &mut self,
        chained: &ChainedEvent<'_>,
        seen: Option<Instant>,
        cx: &mut Cx,
    ) {
        let ChainedEvent {
            origin,
            previous,
            event,
        } = *chained;
        if previous >= event.ltime || !self.clocks.event.witness(event.ltime) {
            cx.counters.dropped_implausible += 1;
        } else if self.log.lacks(origin, event.ltime) {
            let buffered = self.events.insert(&event, self.clocks.event.time());
            let event = buffered.unwrap_or_else(|_| UserEvent::from(&event));
            self.log.insert(
                Logged {
                    origin,
                    previous,
                    event,
                    seen,
                },
                cx.now,
            );
        } else {
            cx.counters.duplicate_events += 1;
        }
    }

    /// Applies a delta of the log, ignoring the events before `from`. Call
    /// [`deliver_events`](Self::deliver_events) afterwards.
    pub(in crate::node) fn apply_log(&mut self, delta: &[u8], from: LamportTime, cx: &mut Cx) {
        for item in Items::<LogItem<'_>>::new(delta) {
            match item {
                Ok(LogItem::Event(it, age)) if it.event.ltime < from => {
                    self.log
                        .ignore(it.origin, it.event.ltime, seen_at(age, cx.now), cx.now)
                }
                Ok(LogItem::Omitted(it)) if it.last < from => {
                    self.log
                        .ignore(it.origin, it.last, seen_at(it.age, cx.now), cx.now)
                }
                Ok(LogItem::Event(it, age)) => self.on_chained_event(&it, seen_at(age, cx.now), cx),
                Ok(LogItem::Omitted(it)) if self.clocks.event.witness(it.last) => {
                    self.log.on_omitted(it, cx.now);
                }
                Ok(LogItem::Omitted(_)) => cx.counters.dropped_implausible += 1,
                Err(_) => cx.counters.dropped_malformed += 1,
            }
        }
    }

    /// Applies a delta of the gossiped events, and reports those that are too old to be delivered.
    pub(in crate::node) fn apply_gossiped(&mut self, delta: &[u8], cx: &mut Cx) {
        for event in Items::<message::UserEvent<'_>>::new(delta).flatten() {
            // One that is not delivered is still kept, or the checksums would never agree.
            if self.on_gossiped_event(&event, cx).is_none()
                && self.clocks.event.believes(event.ltime)
                && self.gossiped.keep(UserEvent::from(&event))
            {
                self.report_unseen_times(cx);
                let first = self.gossiped.accounted.max(self.log.floor());
                if (first..self.events.floor()).contains(&event.ltime) {
                    report_missed(event.ltime..event.ltime.after(1), cx);
                }
            }
        }
    }

    /// Delivers and returns an event without an origin, unless it is a duplicate or too old.
    pub(in crate::node) fn on_gossiped_event(
        &mut self,
        event: &message::UserEvent<'_>,
        cx: &mut Cx,
    ) -> Option<UserEvent> {
        if !self.clocks.event.witness(event.ltime) {
            cx.counters.dropped_implausible += 1;
            return None;
        }
        match self.events.insert(event, self.clocks.event.time()) {
            Ok(event) => {
                self.gossiped.on_delivered(&event);
                self.report_unseen_times(cx);
                deliver(event.clone(), cx);
                return Some(event);
            }
            Err(Refused::Duplicate) => cx.counters.duplicate_events += 1,
            Err(Refused::TooOld) => cx.counters.dropped_old_events += 1,
            Err(Refused::Full) => cx.counters.dropped_flooding_events += 1,
        }
        None
    }

    /// Gives the application the events and loss reports that are ready. Returns the events.
    pub(in crate::node) fn deliver_events(&mut self, cx: &mut Cx) -> Vec<UserEvent> {
        self.report_unseen_times(cx);
        if self.log.has_gaps() {
            watch_gaps(cx);
        }
        let released = self
            .log
            .take()
            .into_iter()
            .filter_map(|released| match released {
                Released::Event(event) => {
                    let time = event.ltime..event.ltime.after(1);
                    self.gossiped.unseen.remove(time);
                    if !self.gossiped.claim(&event) {
                        deliver(event.clone(), cx);
                    }
                    Some(event)
                }
                Released::Missed(times) => {
                    self.gossiped.unseen.remove(times.clone());
                    report_missed(times, cx);
                    None
                }
            });
        released.collect()
    }

    /// Reports the times that have left the buffer without an event, if they may belong to gossiped
    /// events. The others wait until the log explains them, or until a gossiped event turns up.
    fn report_unseen_times(&mut self, cx: &mut Cx) {
        for times in self.events.take_missed() {
            self.gossiped.unseen.insert(times);
        }
        let until = match self.gossiped.newest() {
            _ if self.log.is_empty() => self.events.floor(),
            Some(newest) => newest.after(cx.params.event_buffer),
            None => return,
        };
        while let Some(times) = self.gossiped.unseen.pop_until(until) {
            self.gossiped.accounted = self.gossiped.accounted.max(times.end);
            report_missed(times, cx);
        }
    }
}

fn deliver(event: UserEvent, cx: &mut Cx) {
    cx.counters.user_events += 1;
    cx.event(Event::User(event));
}

fn report_missed(times: Range<LamportTime>, cx: &mut Cx) {
    cx.counters.events_missed += 1;
    cx.event(Event::EventsMissed {
        from: times.start,
        until: times.end,
    });
}
