//! One subscription: its filters, and a queue for each subscriber that shares it.

use std::task::Waker;

use serf_core::{Event, Name};

use super::queue::{self, Queue};
use super::{EventFilter, Sharing};

#[derive(Debug)]
pub(super) struct Subscription {
    filters: Vec<EventFilter>,
    sharing: Sharing,
    /// `None` for a subscriber that was dropped.
    queues: Vec<Option<Queue>>,
    /// The subscriber whose turn is next.
    turn: usize,
}

impl Subscription {
    pub(super) fn new(filters: Vec<EventFilter>, sharing: Sharing) -> Self {
        Self {
            filters,
            queues: Vec::from_iter((0..sharing.subscribers).map(|_| Some(Queue::default()))),
            sharing,
            turn: 0,
        }
    }

    pub(super) fn selects(&self, filter: &EventFilter) -> bool {
        self.filters.contains(filter)
    }

    pub(super) fn wants(&self, event: &Event) -> bool {
        self.filters.iter().any(|filter| filter.matches(event))
    }

    pub(super) fn queue(&mut self, index: usize) -> Option<&mut Queue> {
        self.queues.get_mut(index)?.as_mut()
    }

    pub(super) fn queues(&mut self) -> impl Iterator<Item = &mut Queue> {
        self.queues.iter_mut().flatten()
    }

    /// The subscribers pool their room, because the node accepts a message before it is known whose it is.
    pub(super) fn is_full_of_messages(&self, capacity: usize) -> bool {
        queue::are_full_of_messages(self.queues.iter().flatten(), capacity)
    }

    /// Returns the queue that gets a message or request.
    pub(super) fn choose(&mut self, from: &Name, payload: &[u8]) -> Option<&mut Queue> {
        let count = self.queues.len();
        let owner = self.sharing.owner(from, payload);
        let first = owner.unwrap_or(self.turn);
        let mut candidates = (first..first + count).filter_map(|position| {
            let index = position % count;
            let queue = self.queues[index].as_ref()?;
            // A subscriber that does not wait for an event is at work, perhaps for long.
            let is_busy = queue.waker.is_none();
            Some((index, (queue.unread_work(), is_busy)))
        });
        let (index, _) = match owner {
            Some(_) => candidates.next(),
            None => candidates.min_by_key(|(_, load)| *load),
        }?;
        self.turn = index + 1;
        self.queue(index)
    }

    /// Queues a message for one subscriber, or another event for all. Requests take [`choose`](Self::choose).
    pub(super) fn push(&mut self, event: &Event, limit: usize, wakers: &mut Vec<Waker>) {
        let push = |queue: &mut Queue| {
            queue.push(event.clone(), limit);
            wakers.extend(queue.waker.take());
        };
        match event {
            Event::Message { from, payload } => {
                self.choose(from, payload).into_iter().for_each(push);
            }
            _ => self.queues().for_each(push),
        }
    }

    /// Removes a subscriber, and gives its unread messages and requests to the others. Returns its queue instead if
    /// it was the last.
    pub(super) fn remove(&mut self, index: usize, wakers: &mut Vec<Waker>) -> Option<Queue> {
        let removed = self.queues.get_mut(index)?.take()?;
        if self.queues().next().is_none() {
            return Some(removed);
        }
        let (messages, requests) = removed.into_unread();
        messages.for_each(|message| self.push(&message, 0, wakers));
        for entry in requests {
            let request = &entry.item.request;
            if let Some(queue) = self.choose(&request.from, &request.payload) {
                queue.push_request(entry.item, entry.since);
                wakers.extend(queue.waker.take());
            }
        }
        None
    }
}
