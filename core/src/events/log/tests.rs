use alloc::vec;

use super::*;
use crate::reconcile::{Delta, Request};
use crate::rng::{Purpose, Rng};
use crate::wire::native::Items;

const SECOND: Duration = Duration::from_secs(1);

fn add(log: &mut EventLog, origin: u64, previous: u64, time: u64) {
    let mut event = UserEvent::new("name", b"");
    event.ltime = LamportTime::new(time);
    if log.lacks(origin, event.ltime) {
        let (previous, seen) = (LamportTime::new(previous), Some(Instant::ZERO));
        log.insert(
            Logged {
                origin,
                previous,
                event,
                seen,
            },
            Instant::ZERO,
        );
    }
}

/// Returns the time of each delivery, or the range of each loss report.
fn released(log: &mut EventLog) -> Vec<Result<u64, Range<u64>>> {
    let times = |released| match released {
        Released::Event(event) => Ok(event.ltime.get()),
        Released::Missed(times) => Err(times.start.get()..times.end.get()),
    };
    log.take().into_iter().map(times).collect()
}

fn repair(log: &mut EventLog, peer: &EventLog) {
    let mut request = Request::everything(log.entries());
    request.since = log.needed_since().get();
    let mut delta = Delta::new(usize::MAX);
    peer.delta(&request, Duration::ZERO, Instant::ZERO, &mut delta);
    for item in Items::new(&delta.list) {
        match item.unwrap() {
            LogItem::Event(it, ..) => add(log, it.origin, it.previous.get(), it.event.ltime.get()),
            LogItem::Omitted(it) => log.on_omitted(it, Duration::ZERO, Instant::ZERO),
        }
    }
}

/// Returns a log with room for `events`, which has received the times 1 to 10 of origin 7.
fn peer(events: usize, floor: u64) -> EventLog {
    let mut log = EventLog::new(events * 100);
    log.raise_floor(LamportTime::new(floor), Instant::ZERO);
    (1..=10).for_each(|time| add(&mut log, 7, time - 1, time));
    log
}

#[test]
fn each_event_is_delivered_or_reported_once_and_in_order() {
    for seed in 0..200 {
        let mut rng = Rng::new([seed; 32], Purpose::Setup);
        let mut log = EventLog::new(100 * (1 + rng.below(60) as usize));
        for _ in 0..rng.below(200) {
            let time = 1 + rng.below(50);
            add(&mut log, 7, time - 1, time);
            assert!(log.held_bytes.max(log.history_bytes) <= log.capacity);
        }
        add(&mut log, 7, 49, 50);
        log.expire(SECOND, |_| false, Instant::ZERO + SECOND);
        let accounted = released(&mut log)
            .into_iter()
            .flat_map(|it| it.map_or_else(|lost| lost, |time| time..time + 1));
        assert!(accounted.eq(1..=50), "seed {seed}");
        assert_eq!(log.held_bytes, 0);
    }
}

#[test]
fn a_gap_blocks_only_its_own_origin_and_only_until_the_timeout() {
    let mut log = EventLog::new(1000);
    add(&mut log, 7, 3, 5);
    add(&mut log, 8, 0, 6);
    log.expire(SECOND, |_| false, Instant::from_millis(999));
    assert_eq!(released(&mut log), [Ok(6)]);
    log.expire(SECOND, |_| false, Instant::from_millis(1000));
    assert_eq!(released(&mut log), [Err(1..4), Ok(5)]);
}

#[test]
fn events_that_have_left_the_history_are_reported_at_once() {
    let (mut log, peer) = (EventLog::new(1000), peer(2, 0));
    add(&mut log, 7, 3, 4);
    repair(&mut log, &peer);
    assert_eq!(
        released(&mut log),
        [Err(1..4), Ok(4), Err(5..9), Ok(9), Ok(10)]
    );
    assert_eq!(log.checksum(), peer.checksum());
}

#[test]
fn events_that_have_left_the_history_are_awaited_while_a_link_may_still_hold_them() {
    let (mut log, peer) = (EventLog::new(1000), peer(2, 0));
    add(&mut log, 7, 0, 1);
    let mut delta = Delta::new(usize::MAX);
    let request = Request::everything(log.entries());
    peer.delta(&request, Duration::ZERO, Instant::ZERO, &mut delta);
    let Some(Ok(LogItem::Omitted(omitted))) = Items::new(&delta.list).next() else {
        panic!("the peer has only the last two events");
    };
    log.on_omitted(omitted, SECOND, Instant::ZERO);
    add(&mut log, 7, 1, 2);
    let mut older = omitted;
    older.age = Some(1_000);
    log.on_omitted(older, SECOND, Instant::ZERO + SECOND);
    assert_eq!(released(&mut log), [Ok(1), Ok(2), Err(3..9)]);
}

#[test]
fn events_that_a_newcomer_never_had_are_fetched_from_another_peer() {
    let mut log = EventLog::new(1000);
    repair(&mut log, &peer(10, 9));
    assert_eq!(released(&mut log), vec![]);
    repair(&mut log, &peer(10, 0));
    assert!(released(&mut log).into_iter().eq((1..=10).map(Ok)));
}

#[test]
fn a_newcomer_agrees_with_its_peers_without_receiving_the_past() {
    let (mut log, peer) = (EventLog::new(1000), peer(2, 0));
    log.raise_floor(LamportTime::new(11), Instant::ZERO);
    repair(&mut log, &peer);
    assert_eq!(
        (log.checksum(), released(&mut log)),
        (peer.checksum(), vec![])
    );
}

#[test]
fn a_forgotten_origin_can_go_on_but_is_not_delivered_twice() {
    let mut log = EventLog::new(1000);
    (1..=MAX_ORIGINS as u64 + 2).for_each(|n| add(&mut log, n, 0, n));
    log.take();
    add(&mut log, 1, 0, 1);
    add(&mut log, 2, 2, 20_000);
    log.expire(SECOND, |_| false, Instant::ZERO + SECOND);
    assert_eq!(released(&mut log), [Ok(20_000)]);
    assert_eq!(log.cursors.len(), MAX_ORIGINS);
}

#[test]
fn a_new_event_below_the_floor_is_reported_only_if_it_may_be_a_duplicate() {
    for (uncertain, expected) in [(0, Ok(11)), (20, Err(11..12))] {
        let mut log = peer(10, 20);
        log.uncertain = LamportTime::new(uncertain);
        let now = Instant::ZERO + SECOND;
        let mut event = UserEvent::new("name", b"");
        event.ltime = LamportTime::new(11);
        let logged = Logged {
            origin: 7,
            previous: LamportTime::new(10),
            event,
            seen: Some(now),
        };
        log.insert(logged, now);
        assert_eq!(released(&mut log), [expected]);
    }
}

#[test]
fn an_event_of_unknown_age_below_a_saved_floor_is_reported() {
    let mut log = EventLog::new(1000);
    let saved = EventCursors {
        event_clock: 0,
        floor: LamportTime::new(5),
        origins: BTreeMap::new(),
        gossiped: Default::default(),
    };
    log.restore(&saved, Instant::ZERO);
    add(&mut log, 7, 0, 2);
    assert_eq!(released(&mut log), [Err(1..3)]);
}

#[test]
fn a_gap_below_the_floor_is_reported_if_it_may_be_new() {
    let mut log = peer(10, 20);
    let now = Instant::ZERO + SECOND;
    let mut event = UserEvent::new("name", b"");
    event.ltime = LamportTime::new(25);
    let logged = Logged {
        origin: 7,
        previous: LamportTime::new(14),
        event,
        seen: Some(now),
    };
    log.insert(logged, now);
    log.expire(SECOND, |_| false, now + SECOND);
    assert_eq!(released(&mut log), [Err(11..15), Ok(25)]);
}

#[test]
fn an_event_at_the_floor_that_one_peer_lacks_is_still_awaited() {
    let mut restarted = EventLog::new(1000);
    restarted.ignore(7, LamportTime::new(10), None, Instant::ZERO);
    let mut log = EventLog::new(1000);
    log.raise_floor(LamportTime::new(10), Instant::ZERO);
    repair(&mut log, &restarted);
    repair(&mut log, &peer(10, 0));
    assert_eq!(released(&mut log), [Ok(10)]);
}

#[test]
fn events_below_the_floor_are_skipped_only_if_a_peer_knows_that_they_are_old() {
    let (mut restarted, mut log) = (EventLog::new(1000), EventLog::new(1000));
    restarted.ignore(7, LamportTime::new(10), None, Instant::ZERO);
    log.raise_floor(LamportTime::new(20), Instant::ZERO);
    repair(&mut log, &restarted);
    assert!(log.has_gaps() && log.lacks(7, LamportTime::new(10)));
    repair(&mut log, &peer(10, 0));
    assert!(!log.has_gaps() && released(&mut log).is_empty());
}

#[test]
fn a_new_event_below_the_floor_that_no_peer_supplies_is_reported() {
    let (now, mut log, mut peer) = (
        Instant::ZERO + SECOND,
        EventLog::new(1000),
        EventLog::new(1000),
    );
    log.raise_floor(LamportTime::new(20), Instant::ZERO);
    peer.ignore(7, LamportTime::new(10), Some(now), now);
    let mut delta = Delta::new(usize::MAX);
    peer.delta(
        &Request::everything(vec![]),
        Duration::ZERO,
        now,
        &mut delta,
    );
    let Some(Ok(LogItem::Omitted(omitted))) = Items::new(&delta.list).next() else {
        panic!("the peer has only a cursor");
    };
    log.on_omitted(omitted, Duration::ZERO, now);
    log.expire(SECOND, |_| false, now + SECOND);
    assert_eq!(released(&mut log), [Err(1..11)]);
}

#[test]
fn a_newcomer_s_first_report_of_a_sender_covers_a_clock_that_was_behind() {
    let mut log = EventLog::new(1000);
    log.raise_floor(LamportTime::new(20), Instant::ZERO);
    // The lost events have the times 3 and 24.
    add(&mut log, 7, 24, 25);
    log.expire(SECOND, |_| false, Instant::ZERO + SECOND);
    assert_eq!(released(&mut log), [Err(1..25), Ok(25)]);
}
