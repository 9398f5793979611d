//! Event subscriptions. A slow subscriber loses old events, but never a direct message.
//!
//! - `filter`, `sharing`: what a subscription selects, and how several subscribers divide it
//! - `subscription`, `queue`, `requests`: its subscribers, and what each has not read
//! - `publisher`: the driver's half

mod filter;
mod publisher;
mod queue;
mod requests;
mod sharing;
mod subscription;

use std::collections::BTreeMap;
use std::future::poll_fn;
use std::mem;
use std::pin::Pin;
use std::sync::{Arc, Mutex};
use std::task::{Context, Poll, Waker};

use serf_core::{Event, Instant, Request};

pub use self::filter::EventFilter;
pub(crate) use self::publisher::{Publisher, Unserved};
use self::queue::Queue;
pub use self::sharing::Sharing;
use self::subscription::Subscription;
use crate::threads::lock;

/// Starts the requests between agents. It is not valid UTF-8, so that no application has it by chance.
pub(crate) const AGENT_REQUEST_PREFIX: &[u8] = b"\xff\x00serf-agent\x00\x9d\xc1\x7e";

/// An event subscription, returned by [`Handle::subscribe`](crate::Handle::subscribe).
///
/// A subscriber receives every event since it subscribed, in order. If it falls behind by more than
/// the event capacity, it receives [`Lagged`] and resumes at the oldest retained event. A burst of
/// simultaneous events, such as the joins of a large cluster, counts as one against the capacity.
///
/// State notices do not count against the capacity, and are omitted while an equal one is unread.
///
/// Direct messages are never dropped. While any subscriber has 1,024 unread ones (or the event
/// capacity, if larger) or 64 MiB of them, the node accepts no more, so drop a subscription that you
/// do not read. Subscribers that [share](crate::Handle::subscribe_shared) a subscription add up their room. While no
/// subscription selects messages, as many wait for the next one that does.
///
/// Each subscriber has the same limits for requests, which are dropped when they expire. While the oldest has waited for
/// half of its timeout, the newest comes first. Once requests expire unread, the node also refuses those that would wait
/// longer than their timeout. Dropping a subscription refuses the requests that no other has received.
///
/// This type also implements [`Stream`](futures_core::Stream).
#[derive(Debug)]
pub struct Events {
    shared: Shared,
    id: u64,
    /// The subscriber's position among those that share the subscription.
    index: usize,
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
        let mut queues = lock(&self.shared);
        queues.of(self).map_or(0, |queue| queue.position)
    }

    fn poll(&self, cx: &Context<'_>) -> Poll<Option<Result<Event, Lagged>>> {
        let mut queues = lock(&self.shared);
        let (closed, now) = (queues.closed, queues.now);
        let Some(queue) = queues.of(self) else {
            return Poll::Ready(None);
        };
        let next = queue.pop(now);
        if next.is_none() && !closed {
            queue.waker = Some(cx.waker().clone());
            return Poll::Pending;
        }
        if matches!(next, Some(Ok(Event::Message { .. }))) && mem::take(&mut queues.awaits_room) {
            let driver = queues.driver.clone();
            drop(queues);
            driver.into_iter().for_each(Waker::wake);
        }
        Poll::Ready(next)
    }
}

impl Drop for Events {
    fn drop(&mut self) {
        let mut wakers = Vec::new();
        lock(&self.shared).unsubscribe(self, &mut wakers);
        wakers.into_iter().for_each(Waker::wake);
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
    subscriptions: BTreeMap<u64, Subscription>,
    next_id: u64,
    /// The messages for the next subscriber, while there is none.
    unclaimed: Queue,
    /// The requests whose last subscriber was dropped before it read them.
    orphans: Vec<Request>,
    /// Wakes the driver when there are orphans, or when there may be room for messages again.
    driver: Option<Waker>,
    /// Whether the node refuses messages. A simulated one gets its next input before its driver looks again.
    awaits_room: bool,
    /// The time of the driver's last wake-up. A subscriber may be on a thread that cannot read the node's clock.
    now: Instant,
    /// Whether the node takes the requests of agents instead of those of applications.
    is_agent: bool,
    closed: bool,
}

impl Queues {
    fn of(&mut self, subscriber: &Events) -> Option<&mut Queue> {
        let subscription = self.subscriptions.get_mut(&subscriber.id)?;
        subscription.queue(subscriber.index)
    }

    fn all(&mut self) -> impl Iterator<Item = &mut Queue> {
        self.subscriptions
            .values_mut()
            .flat_map(Subscription::queues)
    }

    fn any_selects(&self, filter: &EventFilter) -> bool {
        self.subscriptions.values().any(|it| it.selects(filter))
    }

    /// Removes a subscriber, and passes on the messages and requests that it has not read.
    fn unsubscribe(&mut self, subscriber: &Events, wakers: &mut Vec<Waker>) {
        let Some(subscription) = self.subscriptions.get_mut(&subscriber.id) else {
            return;
        };
        let Some(last) = subscription.remove(subscriber.index, wakers) else {
            return;
        };
        self.subscriptions.remove(&subscriber.id);
        let (messages, requests) = last.into_unread();
        if !self.any_selects(&EventFilter::Messages) {
            messages.for_each(|message| self.unclaimed.push(message, 0));
        }
        self.orphans
            .extend(requests.filter_map(|entry| entry.item.into_orphan()));
        if !self.orphans.is_empty() || mem::take(&mut self.awaits_room) {
            wakers.extend(self.driver.clone());
        }
    }
}

type Shared = Arc<Mutex<Queues>>;

/// The handle's half.
#[derive(Debug)]
pub(crate) struct Subscriptions(Shared);

impl Subscriptions {
    #[cfg(test)]
    pub(crate) fn subscribe(&self) -> Events {
        self.select(EventFilter::DEFAULT.into())
    }

    pub(crate) fn select(&self, filters: Vec<EventFilter>) -> Events {
        self.share(filters, Sharing::in_turn(1)).remove(0)
    }

    #[cfg(feature = "internal")]
    pub(crate) fn select_agent_requests(&self) -> Events {
        lock(&self.0).is_agent = true;
        self.select(vec![EventFilter::Requests])
    }

    pub(crate) fn share(&self, filters: Vec<EventFilter>, sharing: Sharing) -> Vec<Events> {
        let subscribers = sharing.subscribers;
        let mut subscription = Subscription::new(filters, sharing);
        let mut queues = lock(&self.0);
        if subscription.selects(&EventFilter::Messages) {
            let (messages, _) = mem::take(&mut queues.unclaimed).into_unread();
            // No subscriber waits yet, so there is nothing to wake.
            messages.for_each(|message| subscription.push(&message, 0, &mut Vec::new()));
        }
        queues.next_id += 1;
        let id = queues.next_id;
        queues.subscriptions.insert(id, subscription);
        let subscriber = |index| Events {
            shared: Arc::clone(&self.0),
            id,
            index,
        };
        (0..subscribers).map(subscriber).collect()
    }

    /// Sets how a subscriber wakes the driver.
    pub(crate) fn wake_driver_with(&self, waker: Waker) {
        lock(&self.0).driver = Some(waker);
    }
}

/// Creates a channel that keeps up to `capacity` events for each subscriber.
pub(crate) fn channel(capacity: usize) -> (Publisher, Subscriptions) {
    let shared = Shared::default();
    let publisher = Publisher::new(Arc::clone(&shared), capacity);
    (publisher, Subscriptions(shared))
}

#[cfg(test)]
mod tests;
