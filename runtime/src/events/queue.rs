//! The unread events of one subscriber.

use std::collections::VecDeque;
use std::mem;
use std::task::Waker;

use serf_core::Event;

use super::Lagged;

/// Unread messages, and bytes of them, at which the node stops accepting more.
const MESSAGE_CAPACITY: usize = 1024;
const MESSAGE_BYTES: usize = 64 << 20;

#[derive(Debug, Default)]
pub(super) struct Queue {
    /// Events and messages in order of arrival.
    recent: VecDeque<Event>,
    /// Messages that are older than a dropped event.
    spared: VecDeque<Event>,
    /// How many events other than messages are kept. That is the capacity plus the largest batch.
    limit: usize,
    messages: usize,
    message_bytes: usize,
    missed: u64,
    pub(super) waker: Option<Waker>,
}

impl Queue {
    /// Appends an event. If there are more than `room`, drops the oldest that is not a message.
    pub(super) fn push(&mut self, event: Event, room: usize) {
        self.limit = self.limit.max(room);
        let events = self.recent.len() + self.spared.len() - self.messages;
        if let Event::Message { payload, .. } = &event {
            self.messages += 1;
            self.message_bytes += payload.len();
        } else if events >= self.limit {
            while let Some(message @ Event::Message { .. }) = self.recent.pop_front() {
                self.spared.push_back(message);
            }
            self.missed += 1;
        }
        self.recent.push_back(event);
    }

    pub(super) fn pop(&mut self) -> Option<Result<Event, Lagged>> {
        if self.missed > 0 {
            let missed = mem::take(&mut self.missed);
            return Some(Err(Lagged { missed }));
        }
        let event = self
            .spared
            .pop_front()
            .or_else(|| self.recent.pop_front())?;
        if let Event::Message { payload, .. } = &event {
            self.messages -= 1;
            self.message_bytes -= payload.len();
        }
        Some(Ok(event))
    }

    pub(super) fn is_full(&self, capacity: usize) -> bool {
        self.messages >= capacity.max(MESSAGE_CAPACITY) || self.message_bytes >= MESSAGE_BYTES
    }

    /// Drops everything but the messages.
    pub(super) fn into_messages(mut self) -> Self {
        self.recent.retain(|it| matches!(it, Event::Message { .. }));
        Self {
            missed: 0,
            waker: None,
            ..self
        }
    }
}
