//! User events: sending, deduplication and delivery (wire-protocol reference, section 8.4).
//!
//! An event from the tree has an origin and passes through the [log](crate::events::log). A
//! gossiped event has none, and is deduplicated by the Lamport window of the event buffer. Tree events
//! enter that buffer too, because legacy members gossip them back and fetch them by push/pull.

pub(crate) mod buffer;
pub mod coalesce;
mod gossiped;
mod log;
mod ranking;
mod resume;
mod send_time;
mod time_set;

use alloc::vec::Vec;
use core::ops::Range;

use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use self::buffer::EventBuffer;
use self::gossiped::GossipedEvents;
use self::log::{EventLog, LogItem, Logged, Released, seen_at};
use self::send_time::{SendClock, wall_time_at};
use crate::clock::window::Refused;
use crate::clock::{LamportClock, LamportTime};
use crate::config::Params;
use crate::context::{Cx, GAP_TIMEOUT_PROBES};
use crate::error::CommandError;
use crate::event::Event;
use crate::limits::{LIFETIME_PROBES, MAX_QUEUED_BYTES, check_user_event};
use crate::membership::bans::Bans;
use crate::membership::scaling;
use crate::rng::Rng;
use crate::time::Instant;
use crate::user_event::UserEvent;
use crate::wire::message::{self, ChainedEvent, Sender};
use crate::wire::native::{self, Items};

/// Bytes of event history for each unit of `event_buffer`.
const HISTORY_PER_TIME: usize = 4096;

/// Bytes of bookkeeping that a stored event counts for, which also bounds the number of events.
const EVENT_OVERHEAD: usize = 96;

/// The bits that mark an origin whose coalesced events have send times. Version 0.1.2 drops those
/// when it repairs an event, but keeps its origin and age.
const DATING: u64 = 0xffff;

/// The events that predate a node's membership: those that are known to precede an instant or, without
/// one, those before a Lamport time.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Past(pub(crate) LamportTime, pub(crate) Option<Instant>);

impl Past {
    fn contains(self, time: LamportTime, age: Option<u32>, cx: &Cx) -> bool {
        match self.1 {
            Some(_) => age.is_some() && seen_at(age, cx.now) < self.1,
            None => time < self.0,
        }
    }
}

/// The user events that a node has received.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(crate) struct Events {
    pub(crate) clock: LamportClock,
    pub(crate) send_clock: SendClock,
    pub(crate) buffer: EventBuffer,
    pub(crate) log: EventLog,
    pub(crate) gossiped: GossipedEvents,
    /// When this node joined without replay, perhaps reaching only itself or other new nodes.
    pub(crate) joined_at: Option<Instant>,
    /// When this node began its first join. A retry moves it until another member has been seen.
    pub(crate) dialled_at: Option<Instant>,
    /// The origin of this run, and the time of its last event.
    own_chain: Option<(u64, LamportTime)>,
    /// The deadline for the gossiped events before a time.
    awaited: (Instant, LamportTime),
}

impl Events {
    pub(crate) fn new(params: &Params) -> Self {
        let history = (params.event_buffer as usize).saturating_mul(HISTORY_PER_TIME);
        Self {
            clock: LamportClock::new(),
            send_clock: SendClock::default(),
            buffer: EventBuffer::new(params.event_buffer),
            // All that a sender may queue can overtake one lost packet, and small events take more room here than there.
            log: EventLog::new(history).holding(2 * MAX_QUEUED_BYTES),
            gossiped: GossipedEvents::default(),
            joined_at: None,
            dialled_at: None,
            own_chain: None,
            awaited: Default::default(),
        }
    }

    /// Returns a copy for another node, which starts a chain of its own.
    pub(crate) fn fork(&self) -> Self {
        Self {
            own_chain: None,
            ..self.clone()
        }
    }

    /// Checks a new event of this node and gives it the next time.
    pub(crate) fn new_event<'a>(
        &mut self,
        name: &'a str,
        payload: &'a [u8],
        coalesce: bool,
        cx: &Cx,
    ) -> Result<message::UserEvent<'a>, CommandError> {
        let ltime = self.clock.time();
        let event = message::UserEvent {
            ltime,
            name,
            payload,
            coalesce,
        };
        check_user_event(&event, cx.params.user_event_size_limit)
            .map_err(CommandError::TooLarge)?;
        self.clock.tick();
        Ok(event)
    }

    /// Appends a new event to this node's chain.
    pub(crate) fn chain<'a>(
        &mut self,
        event: message::UserEvent<'a>,
        rng: &mut Rng,
        cx: &Cx,
    ) -> ChainedEvent<'a> {
        let (origin, previous) = self.own_chain.unwrap_or_else(|| {
            // The times tell two runs apart even if they have the same seed.
            let run = (rng.next_u64(), &cx.name, cx.now, event.ltime);
            (xxh3_64(&native::encode(&run)) | DATING, LamportTime::ZERO)
        });
        self.own_chain = Some((origin, event.ltime));
        ChainedEvent {
            origin,
            previous,
            event,
        }
    }

    /// Adds an event that is `age` milliseconds old to the log. Call
    /// [`deliver_events`](Self::deliver_events) afterwards.
    pub(crate) fn on_chained_event(
        &mut self,
        chained: &ChainedEvent<'_>,
        sender: Sender<'_>,
        age: Option<u32>,
        cx: &mut Cx,
    ) {
        let ChainedEvent {
            origin,
            previous,
            event,
        } = *chained;
        if previous >= event.ltime || !self.clock.witness(event.ltime) {
            cx.counters.dropped_implausible += 1;
        } else if self.log.lacks(origin, event.ltime) {
            self.buffer.on_chained_event();
            let buffered = self.buffer.insert(&event, self.clock.time());
            if buffered == Err(Refused::Full) {
                self.gossiped.explain(event.ltime..event.ltime.after(1));
            }
            let mut event = buffered.unwrap_or_else(|_| UserEvent::from(&event));
            event.from = sender.name.and_then(|name| name.try_into().ok());
            let is_stripped = event.coalesce && sender.name.is_none() && origin & DATING == DATING;
            let estimate = match age {
                Some(age) if is_stripped => wall_time_at(age, cx),
                _ => None,
            };
            event.sent_micros = self.send_clock.witness(sender.sent.or(estimate), age, cx);
            self.log.insert(
                Logged {
                    origin,
                    previous,
                    event,
                    seen: seen_at(age, cx.now),
                },
                cx.now,
            );
        } else {
            cx.counters.duplicate_events += 1;
        }
    }

    /// Applies a delta of the log, ignoring the events that are in `past`. Call
    /// [`deliver_events`](Self::deliver_events) afterwards.
    pub(crate) fn apply_log(&mut self, delta: &[u8], past: Past, cx: &mut Cx) {
        for item in Items::<LogItem<'_>>::new(delta) {
            // This node's next event must also follow those that it ignores.
            if let Ok(LogItem::Event(_, age, sender)) = item {
                self.send_clock.witness(sender.sent, age, cx);
            }
            match item {
                Ok(LogItem::Event(it, age, _)) if past.contains(it.event.ltime, age, cx) => self
                    .log
                    .ignore(it.origin, it.event.ltime, seen_at(age, cx.now), cx.now),
                Ok(LogItem::Omitted(it)) if past.contains(it.last, it.age, cx) => {
                    self.log
                        .ignore(it.origin, it.last, seen_at(it.age, cx.now), cx.now)
                }
                Ok(LogItem::Event(it, age, sender)) => self.on_chained_event(&it, sender, age, cx),
                Ok(LogItem::Omitted(it)) if self.clock.witness(it.last) => {
                    let in_transit = cx.params.probe_interval * LIFETIME_PROBES;
                    self.log.on_omitted(it, in_transit, cx.now);
                }
                Ok(LogItem::Omitted(_)) => cx.counters.dropped_implausible += 1,
                Err(_) => cx.counters.dropped_malformed += 1,
            }
        }
    }

    /// Returns `true` if the announcement of this node's first join may still be in flight.
    pub(crate) fn has_just_joined(&self, cx: &Cx) -> bool {
        let is_recent = |at| cx.now.since(at) < cx.params.probe_interval * GAP_TIMEOUT_PROBES;
        self.dialled_at.max(self.joined_at).is_some_and(is_recent)
    }

    /// Applies a delta of the gossiped events, and reports those that are too old to be delivered.
    pub(crate) fn apply_gossiped(&mut self, delta: &[u8], cx: &mut Cx) {
        // Repair brings the events from before the join soon after it. An event with an earlier time that
        // arrives later may be new, from a sender whose clock lags.
        let repaired = |at| at + cx.params.probe_interval * GAP_TIMEOUT_PROBES < cx.now;
        if self.joined_at.is_some_and(repaired) {
            self.gossiped.start = LamportTime::ZERO;
        }
        for event in Items::<message::UserEvent<'_>>::new(delta).flatten() {
            // An event that is not delivered is still kept, or the checksums would never agree.
            if self.on_gossiped_event(&event, cx).is_none()
                && self.clock.is_plausible(event.ltime)
                && self.gossiped.keep(UserEvent::from(&event))
            {
                self.report_unseen_times(cx);
                let is_old = event.ltime < self.buffer.floor();
                if !self.gossiped.is_accounted(&UserEvent::from(&event)) && is_old {
                    report_missed(event.ltime..event.ltime.after(1), cx);
                }
            }
        }
    }

    /// Delivers and returns an event without an origin, unless it is a duplicate or too old.
    pub(crate) fn on_gossiped_event(
        &mut self,
        event: &message::UserEvent<'_>,
        cx: &mut Cx,
    ) -> Option<UserEvent> {
        if !self.clock.witness(event.ltime) {
            cx.counters.dropped_implausible += 1;
            return None;
        }
        match self.buffer.insert(event, self.clock.time()) {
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
    pub(crate) fn deliver_events(&mut self, bans: &Bans, cx: &mut Cx) -> Vec<UserEvent> {
        self.report_unseen_times(cx);
        if self.log.has_gaps() {
            cx.watch_gaps();
        }
        let released = self
            .log
            .take()
            .into_iter()
            .filter_map(|released| match released {
                Released::Event(event) => {
                    let time = event.ltime..event.ltime.after(1);
                    self.gossiped.unseen.remove(time);
                    // A banned sender's event is not delivered. It stays in the log, so that checksums agree and no
                    // gap is reported.
                    if let Some(sender) = &event.from
                        && bans.contains(sender.into())
                    {
                        cx.counters.refused_members += 1;
                        return None;
                    }
                    if !self.gossiped.claim(&event) {
                        deliver(event.clone(), cx);
                    } else if event.sent_micros.is_some() {
                        cx.event(Event::UserEventDated(event.clone()));
                    }
                    Some(event)
                }
                Released::Missed(times) => {
                    self.gossiped.explain(times.clone());
                    report_missed(times, cx);
                    None
                }
            });
        released.collect()
    }

    /// Reports the times for which neither gossip nor a push/pull has brought an event. A quiet cluster
    /// would otherwise keep them in the buffer's window for good. Call it periodically. `is_gossiped` is `true` if some
    /// member sends its events by gossip.
    pub(crate) fn expire_gossip(&mut self, members: usize, is_gossiped: bool, cx: &mut Cx) {
        // After a join without replay, a time without an event may be that of an event from before the join.
        if !is_gossiped && self.joined_at.is_some() {
            return;
        }
        let (deadline, until) = self.awaited;
        if deadline <= cx.now && self.buffer.has_joined() && !self.log.has_gaps() {
            let period = scaling::push_pull_interval(cx.params.push_pull_interval, members);
            let wait = period.max(cx.params.probe_interval * GAP_TIMEOUT_PROBES);
            self.awaited = (cx.now + wait, self.clock.time());
            self.buffer.expire(until);
            self.report_unseen_until(until, cx);
        }
    }

    /// Reports the times that have left the buffer without an event, if they may belong to gossiped
    /// events. The others wait until the log explains them, or until a gossiped event turns up.
    fn report_unseen_times(&mut self, cx: &mut Cx) {
        let until = match self.gossiped.newest() {
            _ if self.log.is_empty() => self.buffer.floor(),
            Some(newest) => newest.after(cx.params.event_buffer),
            None => LamportTime::ZERO,
        };
        self.report_unseen_until(until, cx);
    }

    fn report_unseen_until(&mut self, until: LamportTime, cx: &mut Cx) {
        for times in self.buffer.take_missed() {
            self.gossiped.on_empty(times);
        }
        while let Some(times) = self.gossiped.unseen.pop_until(until) {
            self.gossiped.reported.insert(times.clone());
            report_missed(times, cx);
        }
    }
}

/// Returns the bytes that an event counts for in the buffer and in the log.
const fn stored_size(name: &str, payload: &[u8]) -> usize {
    name.len() + payload.len() + EVENT_OVERHEAD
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
