//! Coalesces bursts of events (wire-protocol reference, section 8.11).
//!
//! Events are buffered until none has arrived for the quiescent period, or the coalescing period
//! ends. The latest event for each member or name is then emitted. A zero period disables
//! buffering.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::time::Duration;

use super::ranking::Ranking;
use crate::clock::MAX_CLOCK_SKEW;
use crate::event::{MemberEvent, MemberEventKind};
use crate::member::Name;
use crate::time::Instant;
use crate::user_event::UserEvent;

/// The maximum number of buffered members or user events. Further events are emitted immediately.
pub const MAX_WAITING: usize = 1 << 14;

/// The timing of a coalescer.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Periods {
    /// The maximum time for which an event is buffered.
    pub coalesce: Duration,
    /// The idle time after which buffered events are emitted.
    pub quiescent: Duration,
}

impl Periods {
    /// Disables buffering.
    pub const OFF: Self = Self {
        coalesce: Duration::ZERO,
        quiescent: Duration::ZERO,
    };

    fn off(self) -> bool {
        self.coalesce.is_zero() || self.quiescent.is_zero()
    }
}

/// The timer of a burst of buffered events.
#[derive(Debug, Clone)]
struct Burst {
    periods: Periods,
    /// When the first and the last buffered event arrived.
    times: Option<(Instant, Instant)>,
}

impl Burst {
    const fn new(periods: Periods) -> Self {
        Self {
            periods,
            times: None,
        }
    }

    fn extend(&mut self, now: Instant) {
        let first = self.times.map_or(now, |(first, _)| first);
        self.times = Some((first, now));
    }

    fn deadline(&self) -> Option<Instant> {
        let (first, last) = self.times?;
        Some((first + self.periods.coalesce).min(last + self.periods.quiescent))
    }

    /// Returns `true` if the burst is over.
    fn end(&mut self, now: Instant) -> bool {
        let over = self.deadline().is_some_and(|deadline| deadline <= now);
        if over {
            self.times = None;
        }
        over
    }
}

/// Events of one kind for distinct members, sorted by name.
#[derive(Debug, Clone, PartialEq)]
pub struct MemberBurst {
    /// What happened to the members.
    pub kind: MemberEventKind,
    /// The events. Never empty.
    pub events: Vec<MemberEvent>,
}

/// Coalesces member events. A member's latest event is emitted if it is an update, or differs in
/// kind from the last one emitted.
#[derive(Debug, Clone)]
pub struct MemberCoalescer {
    burst: Burst,
    waiting: BTreeMap<Name, MemberEvent>,
    /// The last event emitted about each member. Reaped members are removed, so the member table
    /// bounds its size.
    handed_out: BTreeMap<Name, MemberEventKind>,
}

impl MemberCoalescer {
    /// Creates an empty coalescer.
    #[must_use]
    pub const fn new(periods: Periods) -> Self {
        Self {
            burst: Burst::new(periods),
            waiting: BTreeMap::new(),
            handed_out: BTreeMap::new(),
        }
    }

    /// Buffers an event, or returns it if it must be emitted at once.
    #[must_use = "an event that comes back does not wait"]
    pub fn push(&mut self, event: MemberEvent, now: Instant) -> Option<MemberEvent> {
        if self.burst.periods.off() {
            return Some(event);
        }
        let name = event.member.name().clone();
        if self.waiting.len() >= MAX_WAITING && !self.waiting.contains_key(&name) {
            self.mark_emitted(&name, event.kind);
            return Some(event);
        }
        self.waiting.insert(name, event);
        self.burst.extend(now);
        None
    }

    /// Returns when to call [`flush`](Self::flush), or `None` if nothing is buffered.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        self.burst.deadline()
    }

    /// Returns the buffered events if they are due, as one burst per kind.
    pub fn flush(&mut self, now: Instant) -> Vec<MemberBurst> {
        if self.burst.end(now) {
            self.drain()
        } else {
            Vec::new()
        }
    }

    /// Returns all buffered events immediately, for use at shutdown.
    pub fn drain(&mut self) -> Vec<MemberBurst> {
        self.burst.times = None;
        let mut kinds: BTreeMap<MemberEventKind, Vec<MemberEvent>> = BTreeMap::new();
        for (name, event) in core::mem::take(&mut self.waiting) {
            if self.mark_emitted(&name, event.kind) {
                kinds.entry(event.kind).or_default().push(event);
            }
        }
        kinds
            .into_iter()
            .map(|(kind, events)| MemberBurst { kind, events })
            .collect()
    }

    /// Records an emitted event. Returns `false` if it repeats the previous one.
    fn mark_emitted(&mut self, name: &Name, kind: MemberEventKind) -> bool {
        let before = match kind {
            MemberEventKind::Reap => self.handed_out.remove(name),
            kind => self.handed_out.insert(name.clone(), kind),
        };
        before != Some(kind) || kind == MemberEventKind::Update
    }
}

/// Coalesces user events that allow it, keeping the newest of each name.
///
/// The newest is the one with the latest [send time](UserEvent::sent_micros), unless an event without
/// one has a higher Lamport time than all that have one. Coalescers that get the same events in any order
/// end on the same one. Events with equal times that wait together are all kept.
#[derive(Debug, Clone)]
pub struct UserCoalescer {
    burst: Burst,
    /// The newest events of each name.
    waiting: BTreeMap<Arc<str>, Vec<UserEvent>>,
    count: usize,
    /// Outlasts the wait, so that a late older event is never emitted.
    rankings: BTreeMap<Arc<str>, Ranking>,
    /// Later send times are from a clock that has been corrected since.
    horizon: u64,
}

impl UserCoalescer {
    /// Creates an empty coalescer.
    #[must_use]
    pub const fn new(periods: Periods) -> Self {
        Self {
            burst: Burst::new(periods),
            waiting: BTreeMap::new(),
            count: 0,
            rankings: BTreeMap::new(),
            horizon: u64::MAX,
        }
    }

    /// Supplies the time since 1970. Call it before a push, or else an event that was sent while this
    /// host's clock was ahead supersedes later ones until that time has come.
    pub fn set_wall_time(&mut self, since_epoch: Duration) {
        self.horizon = (since_epoch.as_micros() as u64).saturating_add(MAX_CLOCK_SKEW);
    }

    /// Returns true if a newer event of this name is known.
    #[must_use]
    pub fn is_superseded(&self, event: &UserEvent) -> bool {
        let ranking = self.rankings.get(&event.name).filter(|_| event.coalesce);
        let latest = ranking.and_then(|it| it.latest(Some(event), self.horizon));
        latest.is_some_and(|it| {
            it != event && !(is_tie(it, event) && self.waiting.contains_key(&event.name))
        })
    }

    /// Returns true if a pushed event may still be emitted, or emitted again.
    #[must_use]
    pub fn retains(&self, event: &UserEvent) -> bool {
        let ranking = self.rankings.get(&event.name);
        ranking.is_some_and(|it| it.contains(event))
    }

    /// Holds an event back, or drops it if a newer one of its name has been pushed.
    ///
    /// Returns an event that is to be handled at once: this one, or an earlier one that it shows to be
    /// the newest after all.
    #[must_use = "an event that comes back does not wait"]
    pub fn push(&mut self, event: UserEvent, now: Instant) -> Option<UserEvent> {
        if self.burst.periods.off() || !event.coalesce {
            // An event without a sender may have lost its flag in a legacy push/pull.
            if event.from.is_none() {
                self.remember(&event);
            }
            return Some(event);
        }
        self.burst.extend(now);
        let is_superseded = self.is_superseded(&event);
        self.insert(event.clone());
        if is_superseded {
            return self.revise(&event.name);
        }
        let waiting = self.waiting.get(&event.name);
        if !waiting.is_some_and(|it| is_tie(&it[0], &event)) {
            self.discard(&event.name);
        }
        if self.count >= MAX_WAITING {
            return Some(self.emit(event));
        }
        self.count += 1;
        let events = self.waiting.entry(Arc::clone(&event.name)).or_default();
        events.push(event);
        None
    }

    /// Applies [`Event::UserEventDated`](crate::Event::UserEventDated). Returns an earlier event if that
    /// is the newest after all. It is to be handled at once, even if it has been handled before.
    #[must_use = "an event that comes back does not wait"]
    pub fn date(&mut self, copy: &UserEvent) -> Option<UserEvent> {
        self.rankings.get_mut(&copy.name)?.date(copy);
        self.revise(&copy.name)
    }

    /// Returns when to call [`flush`](Self::flush), or `None` if nothing is buffered.
    #[must_use]
    pub fn deadline(&self) -> Option<Instant> {
        self.burst.deadline()
    }

    /// Returns the buffered events if they are due, sorted by name.
    pub fn flush(&mut self, now: Instant) -> Vec<UserEvent> {
        if self.burst.end(now) {
            self.drain()
        } else {
            Vec::new()
        }
    }

    /// Returns all buffered events immediately, for use at shutdown.
    pub fn drain(&mut self) -> Vec<UserEvent> {
        self.burst.times = None;
        self.count = 0;
        let waiting = core::mem::take(&mut self.waiting).into_values();
        let sorted = waiting.flat_map(|mut events| {
            events.sort();
            events
        });
        sorted.map(|event| self.emit(event)).collect()
    }

    /// Drops older events of this name from now on. After a restart, call it with the last event of
    /// each name that was emitted. The event itself is never emitted, so it needs no payload.
    pub fn remember(&mut self, event: &UserEvent) {
        let mut event = event.clone();
        event.coalesce = false;
        self.insert(event.clone());
        self.emit(event);
    }

    fn insert(&mut self, event: UserEvent) {
        if self.rankings.len() >= 3 * MAX_WAITING {
            let mut times: Vec<_> = self.rankings.values().map(Ranking::ltime).collect();
            let cutoff = *times.select_nth_unstable(2 * MAX_WAITING).1;
            self.rankings
                .retain(|name, it| it.ltime() > cutoff || self.waiting.contains_key(name));
        }
        let ranking = self.rankings.entry(Arc::clone(&event.name)).or_default();
        ranking.insert(event, self.horizon);
    }

    /// Unless the newest event of a name waits, drops those that do, and returns it if another was
    /// emitted last.
    fn revise(&mut self, name: &str) -> Option<UserEvent> {
        let ranking = self.rankings.get(name)?;
        let latest = ranking.latest(None, self.horizon)?.clone();
        let is_due = latest.coalesce && ranking.emitted.as_ref() != Some(&latest);
        if let Some(waiting) = self.waiting.get_mut(name)
            && waiting.contains(&latest)
        {
            // If the latest event has won by its send time, the others that wait are superseded.
            let outdated = |it: &mut UserEvent| latest.sent_micros.is_some() && *it != latest;
            self.count -= waiting.extract_if(.., outdated).count();
            return None;
        }
        self.discard(name);
        is_due.then(|| self.emit(latest))
    }

    fn discard(&mut self, name: &str) {
        self.count -= self.waiting.remove(name).map_or(0, |events| events.len());
    }

    fn emit(&mut self, event: UserEvent) -> UserEvent {
        if let Some(ranking) = self.rankings.get_mut(&event.name) {
            ranking.emitted = Some(event.clone());
        }
        event
    }
}

fn is_tie(a: &UserEvent, b: &UserEvent) -> bool {
    (a.ltime, a.sent_micros) == (b.ltime, b.sent_micros)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::clock::LamportTime;
    use crate::event::Cause;
    use crate::member::Member;
    use crate::member::Profile;
    use crate::member::Status;
    use crate::member::Versions;
    use MemberEventKind::{Failed, Join, Leave, Reap, Update};
    use alloc::format;
    use alloc::string::{String, ToString};
    use alloc::vec;

    const PERIODS: Periods = Periods {
        coalesce: Duration::from_secs(3),
        quiescent: Duration::from_secs(1),
    };

    fn at(millis: u64) -> Instant {
        Instant::from_millis(millis)
    }

    fn member_event(name: &str, kind: MemberEventKind) -> MemberEvent {
        let name = Name::new(name).expect("a valid name");
        let addr = "127.0.0.1:7946".parse().expect("an address");
        let profile = Profile::new(name, addr, Versions::CURRENT, &[]);
        let member = Member {
            profile: Arc::new(profile),
            incarnation: 1,
            intent: crate::intent::Intent::NONE,
            status: Status::Alive,
            suspected: false,
            wire: crate::Wire::Native,
        };
        let cause = Cause::Announced;
        MemberEvent {
            kind,
            member,
            cause,
        }
    }

    fn user_event(name: &str, ltime: u64, payload: &str) -> UserEvent {
        UserEvent {
            ltime: LamportTime::new(ltime),
            payload: payload.as_bytes().into(),
            coalesce: true,
            ..UserEvent::new(name, b"")
        }
    }

    fn names(bursts: &[MemberBurst]) -> Vec<(MemberEventKind, Vec<String>)> {
        let name = |event: &MemberEvent| event.member.name().to_string();
        bursts
            .iter()
            .map(|burst| (burst.kind, burst.events.iter().map(name).collect()))
            .collect()
    }

    #[test]
    fn an_older_user_event_is_dropped_after_a_newer_one_was_delivered() {
        let second = Duration::from_secs(1);
        let mut coalescer = UserCoalescer::new(Periods {
            coalesce: second,
            quiescent: second,
        });
        let handed_out = [2, 1, 3].map(|time| {
            let mut event = UserEvent::new("deploy", b"");
            event.ltime = LamportTime::new(time);
            event.coalesce = true;
            assert_eq!(coalescer.push(event, Instant::ZERO), None);
            coalescer.drain().len()
        });
        assert_eq!(handed_out, [1, 0, 1]);
    }

    #[test]
    fn a_remembered_event_supersedes_older_ones_unless_its_time_is_in_the_future() {
        let sent = |ltime, seconds: u64| UserEvent {
            sent_micros: Some(seconds * 1_000_000),
            ..user_event("deploy", ltime, "")
        };
        let mut coalescer = UserCoalescer::new(PERIODS);
        coalescer.remember(&sent(2, 1_000));
        assert!(coalescer.is_superseded(&sent(3, 900)));
        assert!(coalescer.is_superseded(&user_event("deploy", 1, "")));
        assert!(!coalescer.is_superseded(&sent(1, 1_001)));
        coalescer.set_wall_time(Duration::from_secs(900));
        assert!(!coalescer.is_superseded(&sent(3, 900)));
    }

    proptest::proptest! {
        #[test]
        fn the_last_event_does_not_depend_on_the_order_or_path_of_arrival(
            // The Lamport time, the send time, whether that comes later, and whether a flush follows.
            events in proptest::collection::vec((1..5u64, 0..6u64, 0..2, 0..2), 1..8),
        ) {
            let last = |reverse: bool| {
                let mut all: Vec<_> = events.iter().enumerate().collect();
                if reverse {
                    all.reverse();
                }
                let mut coalescer = UserCoalescer::new(PERIODS);
                let mut ran = Vec::new();
                let mut dated_later = Vec::new();
                for (nth, &(ltime, sent, is_late, flushes)) in all {
                    let mut event = user_event("deploy", ltime, &nth.to_string());
                    if sent > 1 {
                        event.sent_micros = Some(sent);
                        event.from = Name::new("a").ok();
                    }
                    if sent > 1 && is_late == 1 && reverse {
                        dated_later.push(event.clone());
                        event.sent_micros = None;
                    }
                    ran.extend(coalescer.push(event, at(0)));
                    if flushes == 1 {
                        ran.extend(coalescer.drain());
                    }
                }
                ran.extend(dated_later.iter().filter_map(|it| coalescer.date(it)));
                ran.extend(coalescer.drain());
                ran.pop()
            };
            proptest::prop_assert_eq!(last(false), last(true));
        }
    }

    #[test]
    fn the_latest_event_of_each_member_counts_and_kinds_are_grouped() {
        let mut coalescer = MemberCoalescer::new(PERIODS);
        for (name, kind) in [("a", Failed), ("b", Join), ("c", Leave), ("a", Join)] {
            assert_eq!(coalescer.push(member_event(name, kind), at(0)), None);
        }
        assert_eq!(coalescer.flush(at(999)), []);
        let expected = vec![
            (Join, vec!["a".to_string(), "b".to_string()]),
            (Leave, vec!["c".to_string()]),
        ];
        assert_eq!(names(&coalescer.flush(at(1000))), expected);
        assert_eq!(coalescer.deadline(), None);
        assert_eq!(coalescer.flush(at(9000)), []);
    }

    #[test]
    fn a_delivered_event_is_not_repeated_unless_it_is_an_update() {
        let mut coalescer = MemberCoalescer::new(PERIODS);
        let mut handed_out = |kind| {
            let _ = coalescer.push(member_event("a", kind), at(0));
            !coalescer.drain().is_empty()
        };
        assert!(handed_out(Join));
        assert!(!handed_out(Join));
        assert!(handed_out(Update));
        assert!(handed_out(Update));
        assert!(handed_out(Failed));
        assert!(handed_out(Reap));
        assert!(handed_out(Reap));
        assert!(handed_out(Join));
    }

    #[test]
    fn members_that_are_reaped_are_forgotten() {
        let mut coalescer = MemberCoalescer::new(PERIODS);
        for n in 0..100 {
            for kind in [Join, Reap] {
                let _ = coalescer.push(member_event(&format!("{n}"), kind), at(0));
                coalescer.drain();
            }
        }
        assert!(coalescer.handed_out.is_empty());
    }

    #[test]
    fn events_wait_for_the_quiescent_period_up_to_the_maximum() {
        let mut coalescer = MemberCoalescer::new(PERIODS);
        assert_eq!(coalescer.deadline(), None);
        let _ = coalescer.push(member_event("a", Join), at(0));
        assert_eq!(coalescer.deadline(), Some(at(1000)));
        for millis in [900, 1800, 2700] {
            let _ = coalescer.push(member_event("b", Join), at(millis));
        }
        assert_eq!(coalescer.deadline(), Some(at(3000)));
        assert_eq!(coalescer.flush(at(3000)).len(), 1);
        let _ = coalescer.push(member_event("a", Leave), at(3500));
        assert_eq!(coalescer.deadline(), Some(at(4500)));
    }

    #[test]
    fn without_periods_nothing_waits() {
        let half = Periods {
            quiescent: Duration::ZERO,
            ..PERIODS
        };
        for periods in [Periods::OFF, half] {
            let event = member_event("a", Join);
            let mut coalescer = MemberCoalescer::new(periods);
            assert_eq!(coalescer.push(event.clone(), at(0)), Some(event));
            assert_eq!(coalescer.deadline(), None);
            let event = user_event("a", 1, "");
            let mut coalescer = UserCoalescer::new(periods);
            assert_eq!(coalescer.push(event.clone(), at(0)), Some(event));
            assert_eq!(coalescer.deadline(), None);
        }
    }

    #[test]
    fn only_the_latest_user_events_of_a_name_are_kept() {
        let mut coalescer = UserCoalescer::new(PERIODS);
        let b = user_event("b", 1, "1");
        let early = user_event("a", 4, "1");
        let late = user_event("a", 5, "2");
        let same = user_event("a", 5, "3");
        for event in [&b, &late, &early, &same] {
            assert_eq!(coalescer.push(event.clone(), at(0)), None);
        }
        assert_eq!(coalescer.flush(at(999)), []);
        assert_eq!(coalescer.flush(at(1000)), [late.clone(), same.clone(), b]);
        for event in [&late, &same] {
            assert_eq!(coalescer.push(event.clone(), at(2000)), None);
        }
        let latest = user_event("a", 6, "4");
        assert_eq!(coalescer.push(latest.clone(), at(2000)), None);
        assert_eq!(coalescer.drain(), [latest]);
        assert_eq!(coalescer.deadline(), None);
    }

    #[test]
    fn user_events_without_the_flag_are_not_delayed() {
        let mut coalescer = UserCoalescer::new(PERIODS);
        let mut event = user_event("a", 1, "");
        event.coalesce = false;
        assert_eq!(coalescer.push(event.clone(), at(0)), Some(event));
    }

    #[test]
    fn pending_events_are_bounded() {
        let mut members = MemberCoalescer::new(PERIODS);
        let mut users = UserCoalescer::new(PERIODS);
        for n in 0..MAX_WAITING {
            let name = format!("{n}");
            assert_eq!(members.push(member_event(&name, Join), at(0)), None);
            assert_eq!(users.push(user_event("a", 1, &name), at(0)), None);
        }
        assert!(members.push(member_event("more", Join), at(0)).is_some());
        assert_eq!(members.push(member_event("0", Leave), at(0)), None);
        assert!(users.push(user_event("b", 1, ""), at(0)).is_some());
        assert!(users.push(user_event("a", 1, "more"), at(0)).is_some());
        // A later event replaces the earlier ones.
        assert_eq!(users.push(user_event("a", 2, ""), at(0)), None);
        assert_eq!(users.push(user_event("b", 1, ""), at(0)), None);
        assert_eq!(users.drain().len(), 2);
    }
}
