//! The unread events of one subscriber.
//!
//! Messages, requests, state notices and other events have a lane each, so that none can displace another.

use std::collections::{BTreeSet, VecDeque};
use std::mem;
use std::sync::Arc;
use std::task::Waker;

use serf_core::{Cause, Event, Instant, Member, MemberEvent, MemberEventKind, Name};

use super::Lagged;
use super::requests::{Requests, Unread};
use crate::api::backlog::Entry;

/// Unread messages, and bytes of them, at which the node stops accepting more. Requests have the same bounds.
const MESSAGE_CAPACITY: usize = 1024;
const MESSAGE_BYTES: usize = 64 << 20;

/// Unread state notices. There is at most one per member.
const NOTICE_CAPACITY: usize = 65_536;

/// Events with their order of arrival.
type Lane = VecDeque<(u64, Event)>;

/// The joins of a simulated cluster that began joined. All nodes share the members, since n² events would
/// not fit in memory.
#[derive(Debug)]
pub(super) struct Introductions {
    pub(super) members: Arc<[Member]>,
    pub(super) own_name: Name,
    pub(super) position: usize,
}

impl Introductions {
    fn pop(&mut self) -> Option<Event> {
        loop {
            let member = self.members.get(self.position)?;
            self.position += 1;
            if *member.name() != self.own_name {
                return Some(Event::Member(MemberEvent {
                    kind: MemberEventKind::Join,
                    member: member.clone(),
                    cause: Cause::Announced,
                }));
            }
        }
    }
}

#[derive(Debug, Default)]
pub(super) struct Queue {
    pub(super) waker: Option<Waker>,
    pub(super) arrivals: u64,
    /// With the number of events that arrived before them.
    pub(super) introductions: Option<Box<(u64, Introductions)>>,
    messages: Lane,
    message_bytes: usize,
    pub(super) requests: Requests,
    notices: Lane,
    /// The subjects of `notices`.
    noticed: BTreeSet<Option<Name>>,
    others: Lane,
    /// The bound on `others`: the capacity plus the largest burst.
    limit: usize,
    missed: u64,
    /// The number of user events that were read or dropped.
    pub(super) position: u64,
}

impl Queue {
    pub(super) fn push_request(&mut self, request: Unread, since: Instant) {
        self.arrivals += 1;
        self.requests.push(request, self.arrivals, since);
    }

    /// Appends an event. A full lane drops its oldest, except that of messages.
    pub(super) fn push(&mut self, event: Event, limit: usize) {
        self.limit = self.limit.max(limit);
        let (lane, limit) = if let Some(len) = message_len(&event) {
            self.message_bytes += len;
            (&mut self.messages, usize::MAX)
        } else if let Some(subject) = notice_subject(&event) {
            if !self.noticed.insert(subject) {
                return;
            }
            (&mut self.notices, NOTICE_CAPACITY)
        } else {
            (&mut self.others, self.limit)
        };
        self.arrivals += 1;
        lane.push_back((self.arrivals, event));
        if lane.len() > limit
            && let Some((_, dropped)) = lane.pop_front()
        {
            self.release(&dropped);
            self.missed += 1;
        }
    }

    pub(super) fn pop(&mut self, now: Instant) -> Option<Result<Event, Lagged>> {
        if self.missed > 0 {
            let missed = mem::take(&mut self.missed);
            return Some(Err(Lagged { missed }));
        }
        let first_arrival = |lane: &Lane| lane.front().map_or(u64::MAX, |(arrival, _)| *arrival);
        let lane = [&mut self.messages, &mut self.notices, &mut self.others]
            .into_iter()
            .min_by_key(|lane| first_arrival(lane))?;
        let first_request = self.requests.backlog.first_arrival().unwrap_or(u64::MAX);
        if let Some((earlier, introductions)) = self.introductions.as_deref_mut()
            && *earlier < first_arrival(lane).min(first_request)
            && let Some(join) = introductions.pop()
        {
            return Some(Ok(join));
        }
        if first_request < first_arrival(lane) {
            return self.requests.pop(now).map(Event::Request).map(Ok);
        }
        let (_, event) = lane.pop_front()?;
        self.release(&event);
        Some(Ok(event))
    }

    fn release(&mut self, event: &Event) {
        self.position += u64::from(matches!(event, Event::User(_)));
        self.message_bytes -= message_len(event).unwrap_or(0);
        if let Some(subject) = notice_subject(event) {
            self.noticed.remove(&subject);
        }
    }

    /// Returns the number of unread messages and requests.
    pub(super) fn unread_work(&self) -> usize {
        self.messages.len() + self.requests.backlog.len()
    }

    pub(super) fn is_full_of_requests(&self, capacity: usize) -> bool {
        is_full(self.requests.backlog.len(), self.requests.bytes, capacity)
    }

    /// Returns the unread messages and requests.
    pub(super) fn into_unread(
        self,
    ) -> (
        impl Iterator<Item = Event>,
        impl Iterator<Item = Entry<Unread>>,
    ) {
        let messages = self.messages.into_iter().map(|(_, event)| event);
        (messages, self.requests.backlog.into_entries())
    }
}

/// Returns `true` if the queues are full of messages on average.
pub(super) fn are_full_of_messages<'a>(
    queues: impl IntoIterator<Item = &'a Queue>,
    capacity: usize,
) -> bool {
    let (mut count, mut messages, mut bytes) = (0, 0, 0);
    for queue in queues {
        count += 1;
        messages += queue.messages.len();
        bytes += queue.message_bytes;
    }
    count > 0 && is_full(messages / count, bytes / count, capacity)
}

fn is_full(count: usize, bytes: usize, capacity: usize) -> bool {
    count >= capacity.max(MESSAGE_CAPACITY) || bytes >= MESSAGE_BYTES
}

/// Returns the payload size of a direct message.
fn message_len(event: &Event) -> Option<usize> {
    match event {
        Event::Message { payload, .. } => Some(payload.len()),
        _ => None,
    }
}

/// Returns whose state a notice concerns: a member's, or the cluster's.
fn notice_subject(event: &Event) -> Option<Option<Name>> {
    match event {
        Event::StateChanged { member } => Some(Some(member.clone())),
        Event::ClusterStateChanged => Some(None),
        _ => None,
    }
}
