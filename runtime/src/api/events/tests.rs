//! Subscriptions without a node.

use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Wake;

use futures_lite::future::{block_on, poll_once};
use serf_core::{LamportTime, MessageIntake, Name, Query, UserEvent};

use super::*;

fn event(score: u8) -> Event {
    Event::HealthChanged { score }
}

#[test]
fn a_burst_that_exceeds_the_capacity_is_kept_whole() {
    let (mut publisher, subscriptions) = channel(3);
    let mut events = subscriptions.subscribe();
    // Two are unread already.
    for score in 0..2 {
        publisher.publish(event(score));
        publisher.end_burst();
    }
    for score in 2..100 {
        publisher.publish(event(score));
    }
    for score in 0..100 {
        assert_eq!(block_on(events.next()), Some(Ok(event(score))));
    }
}

#[test]
fn a_slow_subscriber_gets_a_lag_count_and_a_fast_one_misses_none() {
    let (mut publisher, subscriptions) = channel(3);
    let (mut slow, mut fast) = (subscriptions.subscribe(), subscriptions.subscribe());
    block_on(async {
        for score in 0..5 {
            publisher.publish(event(score));
            publisher.end_burst();
            assert_eq!(fast.next().await, Some(Ok(event(score))));
        }
        assert_eq!(slow.next().await, Some(Err(Lagged { missed: 2 })));
        assert_eq!(slow.next().await, Some(Ok(event(2))));
    });
}

#[test]
fn the_position_counts_read_and_dropped_user_events_only() {
    let (mut publisher, subscriptions) = channel(2);
    let mut events = subscriptions.subscribe();
    let user = Event::User(UserEvent::new("deploy", b""));
    for next in [user.clone(), Event::ClusterStateChanged, event(0), user] {
        publisher.publish(next);
        publisher.end_burst();
    }
    // The lag report, the notice, the other event and the second user event.
    for position in [1, 1, 1, 2] {
        block_on(events.next());
        assert_eq!(events.position(), position);
    }
}

#[test]
fn messages_wait_for_a_subscriber_and_outlast_other_events() {
    let (mut publisher, subscriptions) = channel(1);
    let message = |mebibytes: usize| Event::Message {
        from: Name::new("a").unwrap(),
        payload: vec![0; mebibytes << 20].into(),
    };
    publisher.publish(message(64));
    drop(subscriptions.subscribe());
    let mut events = subscriptions.subscribe();
    for next in [event(1), event(2), message(0)] {
        publisher.end_burst();
        publisher.publish(next);
    }
    assert_eq!(publisher.message_intake(), MessageIntake::Paused);
    for expected in [
        Err(Lagged { missed: 1 }),
        Ok(message(64)),
        Ok(event(2)),
        Ok(message(0)),
    ] {
        assert!(block_on(events.next()) == Some(expected));
    }
    assert_eq!(publisher.message_intake(), MessageIntake::Open);
}

fn user(name: &str) -> Event {
    Event::User(UserEvent::new(name, b""))
}

fn drain(mut events: Events) -> Vec<Event> {
    std::iter::from_fn(|| block_on(events.next()).map(Result::unwrap)).collect()
}

#[test]
fn state_notices_are_merged_and_displace_no_event() {
    let (mut publisher, subscriptions) = channel(1);
    let mut events = subscriptions.subscribe();
    let notices = (0..2_000).map(|n| Event::StateChanged {
        member: Name::new(&n.to_string()).unwrap(),
    });
    let mut expected = vec![user("deploy"), Event::ClusterStateChanged];
    expected.extend(notices);
    for event in expected.iter().chain(&expected[1..]) {
        publisher.publish(event.clone());
        publisher.end_burst();
    }
    for event in expected {
        assert_eq!(block_on(events.next()), Some(Ok(event)));
    }
    publisher.publish(Event::ClusterStateChanged);
    drop(publisher);
    assert_eq!(drain(events), [Event::ClusterStateChanged]);
}

#[test]
fn a_subscription_buffers_only_what_it_selects() {
    let (mut publisher, subscriptions) = channel(3);
    let by_name = vec![EventFilter::user_event("a"), EventFilter::query("b")];
    let by_name = subscriptions.select(by_name);
    let by_kind = subscriptions.select(vec![EventFilter::Queries, EventFilter::Diagnostics]);
    let query = |name| Event::Query(Query::new(name, b""));
    let missed = Event::EventsMissed {
        from: LamportTime::new(1),
        until: LamportTime::new(2),
    };
    let message = Event::Message {
        from: Name::new("a").unwrap(),
        payload: [].into(),
    };
    let all = [user("a"), query("b"), missed, query("a"), event(1), message];
    for event in all.iter().cloned().chain((0..10).map(|_| user("b"))) {
        publisher.publish(event);
        publisher.end_burst();
    }
    drop(publisher);
    assert_eq!(drain(by_name), all[..3]);
    assert_eq!(drain(by_kind), [query("b"), query("a"), event(1)]);
    let late = subscriptions.select(vec![EventFilter::Messages]);
    assert_eq!(drain(late), all[5..]);
}

#[test]
fn a_subscriber_sees_what_comes_after_it_subscribed() {
    let (mut publisher, subscriptions) = channel(3);
    publisher.publish(event(0));
    let mut first = subscriptions.subscribe();
    publisher.publish(event(1));
    let mut second = subscriptions.subscribe();
    publisher.publish(event(2));
    assert_eq!(publisher.subscribers(), 2);
    assert_eq!(block_on(first.next()), Some(Ok(event(1))));
    assert_eq!(block_on(second.next()), Some(Ok(event(2))));
}

#[test]
fn a_closed_subscription_yields_its_buffer_and_ends() {
    let (mut publisher, subscriptions) = channel(3);
    let mut events = subscriptions.subscribe();
    publisher.publish(event(7));
    drop(publisher);
    assert_eq!(block_on(events.next()), Some(Ok(event(7))));
    assert_eq!(block_on(events.next()), None);
    assert_eq!(block_on(subscriptions.subscribe().next()), None);
}

fn numbered(number: u8) -> Event {
    Event::Message {
        from: Name::new("a").unwrap(),
        payload: [number].into(),
    }
}

#[test]
fn subscribers_that_take_turns_pass_over_one_that_is_behind() {
    let (mut publisher, subscriptions) = channel(8);
    let filters = vec![EventFilter::Messages, EventFilter::Diagnostics];
    let shared = subscriptions.share(filters, Sharing::in_turn(2));
    let [busy, mut idle] = shared.try_into().unwrap();
    publisher.publish(numbered(0));
    for number in 1..4 {
        publisher.publish(numbered(number));
        assert_eq!(block_on(idle.next()), Some(Ok(numbered(number))));
    }
    publisher.publish(event(7));
    drop(publisher);
    assert_eq!(drain(idle), [event(7)]);
    assert_eq!(drain(busy), [numbered(0), event(7)]);
}

#[test]
fn a_key_selects_the_subscriber_or_else_its_successor() {
    let (mut publisher, subscriptions) = channel(8);
    publisher.publish(numbered(2));
    let sharing = Sharing::by_key(3, |_, payload| u64::from(payload[0]));
    let shared = subscriptions.share(vec![EventFilter::Messages], sharing);
    let [first, second, third] = shared.try_into().unwrap();
    for number in [0, 1, 3] {
        publisher.publish(numbered(number));
    }
    drop(second);
    publisher.publish(numbered(4));
    drop(publisher);
    assert_eq!(drain(first), [0, 3].map(numbered));
    assert_eq!(drain(third), [2, 1, 4].map(numbered));
}

#[test]
fn a_message_whose_key_panics_still_arrives() {
    let (mut publisher, subscriptions) = channel(8);
    let sharing = Sharing::by_key(2, |_, payload| u64::from(payload[8]));
    let shared = subscriptions.share(vec![EventFilter::Messages], sharing);
    publisher.publish(numbered(0));
    drop(publisher);
    let all = Vec::from_iter(shared.into_iter().flat_map(drain));
    assert_eq!(all, [numbered(0)]);
}

#[test]
fn subscribers_that_take_turns_pass_over_one_that_is_busy() {
    let (mut publisher, subscriptions) = channel(8);
    let shared = subscriptions.share(vec![EventFilter::Messages], Sharing::in_turn(2));
    let [_busy, mut idle] = shared.try_into().unwrap();
    for number in 0..4 {
        assert_eq!(block_on(poll_once(idle.next())), None);
        publisher.publish(numbered(number));
        let next = block_on(poll_once(idle.next()));
        assert_eq!(next, Some(Some(Ok(numbered(number)))));
    }
}

#[test]
fn subscribers_that_all_wait_take_turns() {
    let (mut publisher, subscriptions) = channel(8);
    let mut shared = subscriptions.share(vec![EventFilter::Messages], Sharing::in_turn(3));
    for number in 0..6 {
        for events in &mut shared {
            assert_eq!(block_on(poll_once(events.next())), None);
        }
        publisher.publish(numbered(number));
        let next = block_on(poll_once(shared[usize::from(number % 3)].next()));
        assert_eq!(next, Some(Some(Ok(numbered(number)))));
    }
}

#[test]
fn a_subscriber_that_is_stuck_after_a_burst_leaves_room_for_the_others() {
    let (mut publisher, subscriptions) = channel(8);
    let shared = subscriptions.share(vec![EventFilter::Messages], Sharing::in_turn(2));
    let [_stuck, mut working] = shared.try_into().unwrap();
    for _ in 0..2 * 1024 {
        publisher.publish(numbered(0));
    }
    assert_eq!(publisher.message_intake(), MessageIntake::Paused);
    block_on(working.next());
    assert_eq!(publisher.message_intake(), MessageIntake::Open);
}

#[test]
fn the_messages_of_one_key_are_bounded_by_the_room_of_all_subscribers() {
    let (mut publisher, subscriptions) = channel(8);
    let _shared = subscriptions.share(vec![EventFilter::Messages], Sharing::by_key(2, |_, _| 0));
    for _ in 0..2 * 1024 {
        assert_eq!(publisher.message_intake(), MessageIntake::Open);
        publisher.publish(numbered(0));
    }
    assert_eq!(publisher.message_intake(), MessageIntake::Paused);
}

#[derive(Default)]
struct Wakes(AtomicUsize);

impl Wake for Wakes {
    fn wake(self: Arc<Self>) {
        self.0.fetch_add(1, Ordering::Relaxed);
    }
}

#[test]
fn the_driver_is_woken_once_when_there_is_room_for_messages_again() {
    let (mut publisher, subscriptions) = channel(8);
    let wakes = Arc::<Wakes>::default();
    subscriptions.wake_driver_with(Arc::clone(&wakes).into());
    for _ in 0..1024 {
        publisher.publish(numbered(0));
    }
    assert_eq!(publisher.message_intake(), MessageIntake::Closed);
    let mut events = subscriptions.subscribe();
    for _ in 0..2 {
        block_on(events.next());
        assert_eq!(wakes.0.load(Ordering::Relaxed), 1);
    }
    assert_eq!(publisher.message_intake(), MessageIntake::Open);
}
