//! The driver's half of the subscriptions.

use std::mem;
use std::task::Waker;

use serf_core::{Event, Instant, MessageIntake, Request};

use super::queue::are_full_of_messages;
use super::requests::Unread;
use super::subscription::Subscription;
use super::{AGENT_REQUEST_PREFIX, EventFilter, Shared};
use crate::threads::lock;

/// Feeds the subscribers. When it is dropped, they receive what is left and then `None`.
#[derive(Debug)]
pub(crate) struct Publisher {
    shared: Shared,
    capacity: usize,
    /// The capacity, plus the events of the current burst.
    limit: usize,
    /// Woken without the lock, since waking can drop a task that owns a subscription.
    wakers: Vec<Waker>,
    /// `false` only if no request is unread, which spares an idle node the lock.
    has_requests: bool,
}

/// Why no subscriber gets a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Unserved {
    NoHandler,
    Full,
}

impl Publisher {
    pub(super) fn new(shared: Shared, capacity: usize) -> Self {
        Self {
            shared,
            capacity,
            limit: capacity,
            wakers: Vec::new(),
            has_requests: false,
        }
    }

    /// Queues an event other than a request for every subscription that selects it.
    ///
    /// Further events until the next [`end_burst`](Self::end_burst) extend the capacity, since a subscriber may
    /// have no chance to read between them.
    pub(crate) fn publish(&mut self, event: Event) {
        let mut queues = lock(&self.shared);
        for subscription in queues.subscriptions.values_mut() {
            if subscription.wants(&event) {
                subscription.push(&event, self.limit, &mut self.wakers);
            }
        }
        if EventFilter::Messages.matches(&event) && !queues.any_selects(&EventFilter::Messages) {
            queues.unclaimed.push(event, self.limit);
        }
        drop(queues);
        self.wakers.drain(..).for_each(Waker::wake);
        self.limit += 1;
    }

    /// Queues a request for every subscription that selects requests, unless it has expired.
    ///
    /// It is refused if any of them has no room, or if none of them would reach it in time.
    pub(crate) fn offer(&mut self, request: &Request, now: Instant) -> Result<(), Unserved> {
        let mut queues = lock(&self.shared);
        queues.now = now;
        // Agents and applications never receive each other's requests.
        if request.payload.starts_with(AGENT_REQUEST_PREFIX) != queues.is_agent {
            return Err(Unserved::NoHandler);
        }
        let subscriptions = queues.subscriptions.values_mut();
        let chosen: Vec<_> = subscriptions
            .filter(|it| it.selects(&EventFilter::Requests))
            .filter_map(|it| it.choose(&request.from, &request.payload))
            .collect();
        if chosen.is_empty() {
            return Err(Unserved::NoHandler);
        }
        let time_left = request.deadline.since(now);
        if time_left.is_zero() {
            return Ok(());
        }
        if chosen
            .iter()
            .any(|it| it.is_full_of_requests(self.capacity))
            || chosen.iter().all(|it| it.requests.is_overloaded(time_left))
        {
            return Err(Unserved::Full);
        }
        let unread = Unread::new(request.clone());
        for queue in chosen {
            queue.push_request(unread.clone(), now);
            self.wakers.extend(queue.waker.take());
        }
        // Only the queues may count as its holders.
        drop(unread);
        drop(queues);
        self.has_requests = true;
        self.wakers.drain(..).for_each(Waker::wake);
        Ok(())
    }

    /// Drops the requests that have expired.
    pub(crate) fn expire(&self, now: Instant) {
        if self.has_requests {
            let mut queues = lock(&self.shared);
            queues.now = now;
            queues.all().for_each(|queue| queue.requests.expire(now));
        }
    }

    /// Takes the requests whose last subscriber was dropped before it read them.
    pub(crate) fn take_orphans(&self) -> Vec<Request> {
        if !self.has_requests {
            return Vec::new();
        }
        mem::take(&mut lock(&self.shared).orphans)
    }

    /// Returns when to call [`expire`](Self::expire) again at the latest.
    pub(crate) fn next_expiry(&mut self) -> Option<Instant> {
        if !self.has_requests {
            return None;
        }
        let mut queues = lock(&self.shared);
        self.has_requests =
            !queues.orphans.is_empty() || queues.all().any(|it| !it.requests.backlog.is_empty());
        let backlogs = queues.all().map(|queue| &queue.requests.backlog);
        backlogs.filter_map(|it| it.next_deadline()).min()
    }

    /// Gives each subscriber to member events a join of each other member, unless it has had those.
    #[cfg(feature = "internal")]
    pub(crate) fn introduce(
        &mut self,
        own_name: &serf_core::Name,
        mut members: impl FnMut() -> std::sync::Arc<[serf_core::Member]>,
    ) {
        let mut queues = lock(&self.shared);
        let subscriptions = queues.subscriptions.values_mut();
        let subscriptions = subscriptions.filter(|it| it.selects(&EventFilter::Members));
        for queue in subscriptions.flat_map(|it| it.queues()) {
            if queue.introductions.is_none() {
                let introductions = super::queue::Introductions {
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

    /// Returns what the node should do with further direct messages.
    ///
    /// A slow subscriber may soon have room. Without any subscriber there is no such hope, and a second attempt would
    /// only hold a slot that the sender needs for its requests.
    pub(crate) fn message_intake(&self) -> MessageIntake {
        let mut queues = lock(&self.shared);
        let is_full = |it: &Subscription| it.is_full_of_messages(self.capacity);
        let intake = if are_full_of_messages([&queues.unclaimed], self.capacity) {
            MessageIntake::Closed
        } else if queues.subscriptions.values().any(is_full) {
            MessageIntake::Paused
        } else {
            MessageIntake::Open
        };
        queues.awaits_room = intake != MessageIntake::Open;
        intake
    }

    /// Ends a burst of simultaneous events.
    pub(crate) fn end_burst(&mut self) {
        self.limit = self.capacity;
    }

    pub(crate) fn subscribers(&self) -> usize {
        lock(&self.shared).all().count()
    }
}

impl Drop for Publisher {
    fn drop(&mut self) {
        let mut queues = lock(&self.shared);
        queues.closed = true;
        self.wakers
            .extend(queues.all().filter_map(|it| it.waker.take()));
        drop(queues);
        self.wakers.drain(..).for_each(Waker::wake);
    }
}
