//! One stream of events, many subscribers, none of whom can hold the node up.

use std::collections::VecDeque;
use std::fmt;
use std::future::poll_fn;
use std::pin::Pin;
use std::task::{Context, Poll};

use async_broadcast::{InactiveReceiver, Receiver, RecvError, Sender};
use serf_core::Event;

/// An event subscription, returned by [`Handle::events`](crate::Handle::events).
///
/// A subscriber receives every event since it subscribed, in order. If it falls behind by more than
/// the event capacity, it receives [`Lagged`] and resumes at the oldest retained event. A batch of
/// simultaneous events, such as the joins of a large cluster, counts as one against the capacity.
///
/// This type also implements [`Stream`](futures_core::Stream).
#[derive(Debug)]
pub struct Events {
    receiver: Receiver<Event>,
}

impl Events {
    /// Waits for the next event. Returns `None` once the node has stopped and the buffer is
    /// drained.
    ///
    /// This method is cancel safe.
    pub async fn next(&mut self) -> Option<Result<Event, Lagged>> {
        poll_fn(|cx| self.poll(cx)).await
    }

    fn poll(&mut self, cx: &mut Context<'_>) -> Poll<Option<Result<Event, Lagged>>> {
        Pin::new(&mut self.receiver).poll_recv(cx).map(|received| {
            Some(match received? {
                Ok(event) => Ok(event),
                Err(RecvError::Overflowed(missed)) => Err(Lagged { missed }),
                Err(RecvError::Closed) => return None,
            })
        })
    }
}

impl futures_core::Stream for Events {
    type Item = Result<Event, Lagged>;

    fn poll_next(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<Self::Item>> {
        self.poll(cx)
    }
}

/// The subscriber fell behind, and its oldest unread events were dropped.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Lagged {
    /// The number of dropped events.
    pub missed: u64,
}

impl fmt::Display for Lagged {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "the subscriber lagged and missed {} events", self.missed)
    }
}

impl std::error::Error for Lagged {}

/// Where subscriptions come from. Keeps no events by itself.
#[derive(Debug)]
pub(crate) struct Subscriptions(InactiveReceiver<Event>);

impl Subscriptions {
    pub(crate) fn subscribe(&self) -> Events {
        Events {
            receiver: self.0.activate_cloned(),
        }
    }
}

/// Bytes of messages that may wait for the slowest subscriber, unless a single one has more.
const MAX_BYTES: usize = 64 * 1024 * 1024;

/// The driver's end. When it is dropped, subscribers are handed what is left and then `None`.
#[derive(Debug)]
pub(crate) struct Publisher {
    sender: Sender<Event>,
    capacity: usize,
    /// The capacity, and what has come since the last pause.
    room: usize,
    /// The sizes of the messages among the latest events, and zero for the others.
    sizes: VecDeque<usize>,
    /// Their sum.
    bytes: usize,
}

impl Publisher {
    /// Hands the event to whoever has subscribed, in the room of the oldest if need be.
    ///
    /// Further events until the next [`pause`](Self::pause) bring their own room: no subscriber can
    /// take any of them before all are there.
    pub(crate) fn publish(&mut self, event: Event) {
        if self.sender.is_full() && self.sender.capacity() < self.room {
            self.sender.set_capacity(self.room);
        }
        self.room += 1;
        self.make_room(&event);
        // Without subscribers, or once the last handle is gone, it has nowhere to go.
        let _ = self.sender.try_broadcast(event);
    }

    /// Makes room for an event if it is a message and those that wait have too many bytes.
    fn make_room(&mut self, event: &Event) {
        let size = match event {
            Event::Message { payload, .. } => payload.len(),
            _ => 0,
        };
        if size == 0 && self.bytes == 0 {
            return;
        }
        // Some have been taken since.
        while self.sizes.len() > self.sender.len() {
            self.forget_oldest();
        }
        if self.bytes + size > MAX_BYTES {
            while self.bytes + size > MAX_BYTES && self.forget_oldest() {}
            let capacity = self.sender.capacity();
            self.sender.set_capacity(self.sizes.len());
            self.sender.set_capacity(capacity);
        }
        self.sizes.push_back(size);
        self.bytes += size;
    }

    fn forget_oldest(&mut self) -> bool {
        let oldest = self.sizes.pop_front();
        self.bytes -= oldest.unwrap_or(0);
        oldest.is_some()
    }

    /// Subscribers have their turn.
    pub(crate) fn pause(&mut self) {
        self.room = self.capacity;
    }

    pub(crate) fn subscribers(&self) -> usize {
        self.sender.receiver_count()
    }
}

/// A channel that keeps up to `capacity` events for its slowest subscriber.
pub(crate) fn channel(capacity: usize) -> (Publisher, Subscriptions) {
    let (mut sender, receiver) = async_broadcast::broadcast(capacity);
    sender.set_overflow(true);
    let publisher = Publisher {
        sender,
        capacity,
        room: capacity,
        sizes: VecDeque::new(),
        bytes: 0,
    };
    (publisher, Subscriptions(receiver.deactivate()))
}

#[cfg(test)]
mod tests {
    use futures_lite::future::block_on;
    use serf_core::Name;

    use super::*;

    fn event(score: u8) -> Event {
        Event::HealthChanged { score }
    }

    #[test]
    fn what_comes_at_once_is_kept_whole_for_who_was_not_behind() {
        let (mut publisher, subscriptions) = channel(3);
        let mut events = subscriptions.subscribe();
        // Two wait already.
        for score in 0..2 {
            publisher.publish(event(score));
            publisher.pause();
        }
        for score in 2..100 {
            publisher.publish(event(score));
        }
        for score in 0..100 {
            assert_eq!(block_on(events.next()), Some(Ok(event(score))));
        }
    }

    #[test]
    fn a_slow_subscriber_is_told_how_many_it_missed_and_a_fast_one_misses_none() {
        let (mut publisher, subscriptions) = channel(3);
        let (mut slow, mut fast) = (subscriptions.subscribe(), subscriptions.subscribe());
        block_on(async {
            for score in 0..5 {
                publisher.publish(event(score));
                publisher.pause();
                assert_eq!(fast.next().await, Some(Ok(event(score))));
            }
            assert_eq!(slow.next().await, Some(Err(Lagged { missed: 2 })));
            assert_eq!(slow.next().await, Some(Ok(event(2))));
        });
    }

    #[test]
    fn messages_that_wait_have_a_bounded_size() {
        let (mut publisher, subscriptions) = channel(100);
        let mut events = subscriptions.subscribe();
        let message = |mebibytes: usize| Event::Message {
            from: Name::new("a").unwrap(),
            payload: vec![0; mebibytes << 20].into(),
        };
        for mebibytes in [40, 20] {
            publisher.publish(event(1));
            publisher.publish(message(mebibytes));
        }
        // There is no room for the first one any more.
        publisher.publish(message(5));
        block_on(async {
            assert_eq!(events.next().await, Some(Err(Lagged { missed: 2 })));
            for expected in [event(1), message(20), message(5)] {
                assert_eq!(events.next().await, Some(Ok(expected)));
            }
        });
        publisher.publish(message(60));
        assert_eq!(block_on(events.next()), Some(Ok(message(60))));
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
    fn after_the_end_what_is_left_is_handed_out_and_then_none() {
        let (mut publisher, subscriptions) = channel(3);
        let mut events = subscriptions.subscribe();
        publisher.publish(event(7));
        drop(publisher);
        assert_eq!(block_on(events.next()), Some(Ok(event(7))));
        assert_eq!(block_on(events.next()), None);
        assert_eq!(block_on(subscriptions.subscribe().next()), None);
    }
}
