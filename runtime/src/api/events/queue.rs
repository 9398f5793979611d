//! The unread events of one subscriber.
//!
//! Messages, state notices and other events have a lane each, so that none can displace another.

use std::collections::{BTreeSet, VecDeque};
use std::mem;
use std::sync::Arc;
use std::task::Waker;

use serf_core::{Cause, Event, Member, MemberEvent, MemberEventKind, Name, Request};

use super::{EventFilter, Lagged};

/// Unread messages, and bytes of them, at which the node stops accepting more.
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
    pub(super) filters: Vec<EventFilter>,
    pub(super) waker: Option<Waker>,
    pub(super) arrivals: u64,
    /// With the number of events that arrived before them.
    pub(super) introductions: Option<Box<(u64, Introductions)>>,
    messages: Lane,
    message_bytes: usize,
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
    pub(super) fn wants(&self, event: &Event) -> bool {
        self.filters.iter().any(|filter| filter.matches(event))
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

    pub(super) fn pop(&mut self) -> Option<Result<Event, Lagged>> {
        if self.missed > 0 {
            let missed = mem::take(&mut self.missed);
            return Some(Err(Lagged { missed }));
        }
        let first_arrival = |lane: &Lane| lane.front().map_or(u64::MAX, |(arrival, _)| *arrival);
        let lane = [&mut self.messages, &mut self.notices, &mut self.others]
            .into_iter()
            .min_by_key(|lane| first_arrival(lane))?;
        if let Some((earlier, introductions)) = self.introductions.as_deref_mut()
            && *earlier < first_arrival(lane)
            && let Some(join) = introductions.pop()
        {
            return Some(Ok(join));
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

    pub(super) fn is_full(&self, capacity: usize) -> bool {
        self.messages.len() >= capacity.max(MESSAGE_CAPACITY) || self.message_bytes >= MESSAGE_BYTES
    }

    /// Moves the unread direct messages to another queue.
    pub(super) fn pass_messages(self, to: &mut Self) {
        let events = self.messages.into_iter().map(|(_, event)| event);
        for message in events.filter(|it| EventFilter::Messages.matches(it)) {
            to.push(message, 0);
        }
    }
}

/// Returns the payload size of an event that must not be dropped.
pub(crate) fn message_len(event: &Event) -> Option<usize> {
    match event {
        Event::Message { payload, .. } | Event::Request(Request { payload, .. }) => {
            Some(payload.len())
        }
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
