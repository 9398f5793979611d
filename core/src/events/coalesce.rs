//! Coalesces bursts of events (wire-protocol reference, section 8.11).
//!
//! Events are buffered until none has arrived for the quiescent period, or the coalescing period
//! ends. The latest event for each member or name is then emitted. A zero period disables
//! buffering.

use alloc::collections::BTreeMap;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::cmp::Ordering;
use core::time::Duration;

use crate::clock::{LamportTime, MAX_CLOCK_SKEW};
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

/// When those that wait are due.
#[derive(Debug, Clone)]
struct Burst {
    periods: Periods,
    /// When the first and the last of those waiting came.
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

    /// True if the burst is over.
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
    /// What was last handed out about each member. Those that are reaped are forgotten, so that
    /// this grows no further than the member table.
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

    /// Lets an event wait. Returns it if it is to be handed out at once.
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

    /// Notes what is handed out; false if that says nothing new.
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
/// Two events are ordered by their [send times](UserEvent::sent_micros) if both have one, and otherwise
/// by their Lamport times. Events that rank equally are all kept.
#[derive(Debug, Clone)]
pub struct UserCoalescer {
    burst: Burst,
    /// The newest events of each name.
    waiting: BTreeMap<Arc<str>, Vec<UserEvent>>,
    count: usize,
    /// The times of the newest event of each name, so that a late older one is never emitted.
    newest: BTreeMap<Arc<str>, (LamportTime, Option<u64>)>,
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
            newest: BTreeMap::new(),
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
        event.coalesce && self.rank(event).is_lt()
    }

    /// Holds an event back, or drops it if a newer one of its name has been pushed. Returns the event
    /// if it is to be handled at once.
    #[must_use = "an event that comes back does not wait"]
    pub fn push(&mut self, event: UserEvent, now: Instant) -> Option<UserEvent> {
        if self.burst.periods.off() || !event.coalesce {
            // An event without a sender may have lost its flag in a legacy push/pull.
            if event.from.is_none() {
                self.remember(&event);
            }
            return Some(event);
        }
        let rank = self.rank(&event);
        if rank.is_ge() {
            self.remember(&event);
            if rank.is_gt() {
                let outdated = self.waiting.remove(&event.name);
                self.count -= outdated.map_or(0, |events| events.len());
            }
            if self.count >= MAX_WAITING {
                return Some(event);
            }
            self.count += 1;
            let events = self.waiting.entry(Arc::clone(&event.name)).or_default();
            events.push(event);
        }
        self.burst.extend(now);
        None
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
        let waiting = core::mem::take(&mut self.waiting);
        waiting.into_values().flatten().collect()
    }

    /// Drops older events of this name from now on. After a restart, call it with the last event of
    /// each name that was emitted.
    pub fn remember(&mut self, event: &UserEvent) {
        if self.newest.len() >= 3 * MAX_WAITING {
            let mut times: Vec<_> = self.newest.values().copied().collect();
            let cutoff = *times.select_nth_unstable(2 * MAX_WAITING).1;
            self.newest
                .retain(|name, time| *time > cutoff || self.waiting.contains_key(name));
        }
        if self.rank(event).is_gt() {
            self.newest
                .insert(Arc::clone(&event.name), (event.ltime, event.sent_micros));
        }
    }

    /// Compares an event with the newest of its name.
    fn rank(&self, event: &UserEvent) -> Ordering {
        match (self.newest.get(&event.name), event.sent_micros) {
            (Some(&(ltime, Some(newest))), Some(sent)) if newest <= self.horizon => {
                (sent, event.ltime).cmp(&(newest, ltime))
            }
            (Some((ltime, _)), _) => event.ltime.cmp(ltime),
            (None, _) => Ordering::Greater,
        }
    }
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
    fn an_older_user_event_is_dropped_after_a_newer_one_was_handed_out() {
        let second = Duration::from_secs(1);
        let mut coalescer = UserCoalescer::new(Periods {
            coalesce: second,
            quiescent: second,
        });
        let handed_out = [2, 1, 3].map(|time| {
            let mut event = UserEvent::new("deploy", b"");
            (event.ltime, event.coalesce) = (LamportTime::new(time), true);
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
    fn what_was_handed_out_is_not_repeated_unless_it_is_an_update() {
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
    fn events_wait_for_quiet_but_not_for_ever() {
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
    fn of_user_events_of_one_name_those_of_the_latest_time_count() {
        let mut coalescer = UserCoalescer::new(PERIODS);
        let b = user_event("b", 1, "1");
        let (early, late, same) = (
            user_event("a", 4, "1"),
            user_event("a", 5, "2"),
            user_event("a", 5, "3"),
        );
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
    fn user_events_that_forbid_it_do_not_wait() {
        let mut coalescer = UserCoalescer::new(PERIODS);
        let mut event = user_event("a", 1, "");
        event.coalesce = false;
        assert_eq!(coalescer.push(event.clone(), at(0)), Some(event));
    }

    #[test]
    fn what_waits_is_bounded() {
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
        // A later one takes the place of those before it.
        assert_eq!(users.push(user_event("a", 2, ""), at(0)), None);
        assert_eq!(users.push(user_event("b", 1, ""), at(0)), None);
        assert_eq!(users.drain().len(), 2);
    }
}
