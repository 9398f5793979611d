//! Event subscriptions. A slow subscriber loses old events, but never a direct message.

mod filter;
mod queue;

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::mem;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use serf_core::Event;

pub use self::filter::EventFilter;
use self::queue::Queue;
pub(crate) use self::queue::message_len;
use crate::threads::lock;

/// An event subscription, returned by [`Handle::events`](crate::Handle::events) and
/// [`Handle::subscribe`](crate::Handle::subscribe).
///
/// A subscriber receives every event since it subscribed, in order. If it falls behind by more than
/// the event capacity, it receives [`Lagged`] and resumes at the oldest retained event. A burst of
/// simultaneous events, such as the joins of a large cluster, counts as one against the capacity.
///
/// State notices do not count against the capacity, and are omitted while an equal one is unread.
///
/// Direct messages and requests are never dropped. While any subscriber has 1,024 unread ones (or the event
/// capacity, if larger) or 64 MiB of them, the node accepts no more, so drop a subscription that you
/// do not read. While no subscription selects messages, they wait for the next one that does.
///
/// This type also implements [`Stream`](futures_core::Stream).
#[derive(Debug)]
pub struct Events {
    shared: Shared,
    id: u64,
}

impl Events {
    /// Waits for the next event. Returns `None` once the node has stopped and the buffer is
    /// drained.
    ///
    /// This method is cancel safe.
    pub async fn next(&mut self) -> Option<Result<Event, Lagged>> {
        poll_fn(|cx| self.poll(cx)).await
    }

    /// Returns the number of user events that this subscription has yielded or missed, for use with
    /// [`Checkpoints`](crate::files::Checkpoints).
    #[must_use]
    pub fn position(&self) -> u64 {
        let queues = lock(&self.shared);
        queues
            .by_subscriber
            .get(&self.id)
            .map_or(0, |queue| queue.position)
    }

    fn poll(&self, cx: &Context<'_>) -> Poll<Option<Result<Event, Lagged>>> {
        let mut queues = lock(&self.shared);
        let closed = queues.closed;
        let queue = queues.by_subscriber.entry(self.id).or_default();
        let next = queue.pop();
        if next.is_some() || closed {
            return Poll::Ready(next);
        }
        queue.waker = Some(cx.waker().clone());
        Poll::Pending
    }
}

impl Drop for Events {
    fn drop(&mut self) {
        let mut queues = lock(&self.shared);
        if let Some(queue) = queues.by_subscriber.remove(&self.id)
            && !queues.any_selects(&EventFilter::Messages)
        {
            queue.pass_messages(&mut queues.unclaimed);
        }
    }
}

impl futures_core::Stream for Events {
    type Item = Result<Event, Lagged>;

    fn poll_next(self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll(cx)
    }
}

/// The subscriber fell behind, and its oldest unread events were dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[error("the subscriber lagged and missed {missed} events")]
pub struct Lagged {
    /// The number of dropped events.
    pub missed: u64,
}

#[derive(Debug, Default)]
struct Queues {
    by_subscriber: BTreeMap<u64, Queue>,
    next_id: u64,
    /// The messages for the next subscriber, while there is none.
    unclaimed: Queue,
    closed: bool,
}

impl Queues {
    fn any_selects(&self, filter: &EventFilter) -> bool {
        let mut queues = self.by_subscriber.values();
        queues.any(|queue| queue.filters.contains(filter))
    }
}

type Shared = Arc<Mutex<Queues>>;

/// The handle's half.
#[derive(Debug)]
pub(crate) struct Subscriptions(Shared);

impl Subscriptions {
    pub(crate) fn subscribe(&self) -> Events {
        self.select(EventFilter::DEFAULT.into())
    }

    pub(crate) fn select(&self, filters: Vec<EventFilter>) -> Events {
        let mut queues = lock(&self.0);
        let mut queue = Queue::default();
        if filters.contains(&EventFilter::Messages) {
            queue = mem::take(&mut queues.unclaimed);
        }
        queue.filters = filters;
        queues.next_id += 1;
        let id = queues.next_id;
        queues.by_subscriber.insert(id, queue);
        Events {
            shared: Arc::clone(&self.0),
            id,
        }
    }
}

/// The driver's half. When it is dropped, subscribers receive what is left and then `None`.
#[derive(Debug)]
pub(crate) struct Publisher {
    shared: Shared,
    capacity: usize,
    /// The capacity, plus the events of the current burst.
    limit: usize,
    /// Woken without the lock, since waking can drop a task that owns a subscription.
    wakers: Vec<Waker>,
}

impl Publisher {
    /// Queues an event for every subscriber that selects it.
    ///
    /// Further events until the next [`end_burst`](Self::end_burst) extend the capacity, since a subscriber may
    /// have no chance to read between them.
    pub(crate) fn publish(&mut self, event: Event) {
        let mut queues = lock(&self.shared);
        for queue in queues.by_subscriber.values_mut() {
            if queue.wants(&event) {
                queue.push(event.clone(), self.limit);
                self.wakers.extend(queue.waker.take());
            }
        }
        if EventFilter::Messages.matches(&event) && !queues.any_selects(&EventFilter::Messages) {
            queues.unclaimed.push(event, self.limit);
        }
        drop(queues);
        self.wakers.drain(..).for_each(Waker::wake);
        self.limit += 1;
    }

    /// Gives each subscriber to member events a join of each other member, unless it has had those.
    #[cfg(feature = "internal")]
    pub(crate) fn introduce(
        &mut self,
        own_name: &serf_core::Name,
        mut members: impl FnMut() -> Arc<[serf_core::Member]>,
    ) {
        let mut queues = lock(&self.shared);
        for queue in queues.by_subscriber.values_mut() {
            if queue.filters.contains(&EventFilter::Members) && queue.introductions.is_none() {
                let introductions = queue::Introductions {
                    members: members(),
                    own_name: own_name.clone(),
                    position: 0,
                };
                queue.introductions = Some(Box::new((queue.arrivals, introductions)));
                self.wakers.extend(queue.waker.take());
            }
        }
        drop(queues);
        self.wakers.drain(..).for_each(Waker::wake);
    }

    pub(crate) fn takes_requests(&self) -> bool {
        lock(&self.shared).any_selects(&EventFilter::Requests)
    }

    /// Returns true if the node should accept no more direct messages.
    pub(crate) fn is_full(&self) -> bool {
        let queues = lock(&self.shared);
        let is_full = |queue: &Queue| queue.is_full(self.capacity);
        is_full(&queues.unclaimed) || queues.by_subscriber.values().any(is_full)
    }

    /// Ends a burst of simultaneous events.
    pub(crate) fn end_burst(&mut self) {
        self.limit = self.capacity;
    }

    pub(crate) fn subscribers(&self) -> usize {
        lock(&self.shared).by_subscriber.len()
    }
}

impl Drop for Publisher {
    fn drop(&mut self) {
        let mut queues = lock(&self.shared);
        queues.closed = true;
        let waiting = queues.by_subscriber.values_mut();
        self.wakers.extend(waiting.filter_map(|it| it.waker.take()));
        drop(queues);
        self.wakers.drain(..).for_each(Waker::wake);
    }
}

/// Creates a channel that keeps up to `capacity` events for each subscriber.
pub(crate) fn channel(capacity: usize) -> (Publisher, Subscriptions) {
    let shared = Shared::default();
    let publisher = Publisher {
        shared: Arc::clone(&shared),
        capacity,
        limit: capacity,
        wakers: Vec::new(),
    };
    (publisher, Subscriptions(shared))
}

#[cfg(test)]
mod tests {
    use futures_lite::future::block_on;
    use serf_core::{LamportTime, Name, Query, UserEvent};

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
        assert!(publisher.is_full());
        for expected in [
            Err(Lagged { missed: 1 }),
            Ok(message(64)),
            Ok(event(2)),
            Ok(message(0)),
        ] {
            assert!(block_on(events.next()) == Some(expected));
        }
        assert!(!publisher.is_full());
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
}
