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
            let bytes: usize = buffer.iter().map(|e| stored_size(&e.name, &e.payload)).sum();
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
