//! The gossip queues of intents, queries and user events.

use serde::{Deserialize, Serialize};

use super::Gossip;
use super::broadcasts::{Broadcast, Broadcasts, MAX_QUEUED};
use crate::context::Cx;
use crate::context::query::QueuedQuery;
use crate::intent::{Intent, QueuedIntent};
use crate::member::Name;
use crate::stats::{QueueReport, QueueStats};
use crate::time::Instant;
use crate::user_event::UserEvent;
use crate::wire::message::{JoinIntent, LeaveIntent, RawName, SerfMessage};

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Queues {
    pub(super) intents: Broadcasts<QueuedIntent>,
    pub(super) queries: Broadcasts<QueuedQuery>,
    /// Key operations, which an encrypted node never sends in plaintext.
    pub(super) keys: Broadcasts<QueuedQuery>,
    pub(super) events: Broadcasts<UserEvent>,
    /// Alternates with each packet, so that events and queries cannot starve each other.
    pub(super) events_first: bool,
}

impl Default for Queues {
    fn default() -> Self {
        Self {
            intents: Broadcasts::new(MAX_QUEUED),
            queries: Broadcasts::new(MAX_QUEUED),
            keys: Broadcasts::new(MAX_QUEUED),
            events: Broadcasts::new(MAX_QUEUED),
            events_first: false,
        }
    }
}

impl Queues {
    /// Releases the memory of empty queues after a burst.
    pub(super) fn shrink_if_idle(&mut self) {
        self.intents.shrink_if_idle();
        self.queries.shrink_if_idle();
        self.keys.shrink_if_idle();
        self.events.shrink_if_idle();
    }

    pub(super) fn is_empty(&self) -> bool {
        self.intents.is_empty()
            && self.queries.is_empty()
            && self.keys.is_empty()
            && self.events.is_empty()
    }

    pub(super) fn len(&self) -> [usize; 3] {
        [
            self.intents.len(),
            self.queries.len() + self.keys.len(),
            self.events.len(),
        ]
    }

    pub(super) fn report(&self, members: QueueStats, now: Instant) -> QueueReport {
        QueueReport {
            members,
            intents: self.intents.stats(now),
            queries: self.queries.stats(now).and(self.keys.stats(now)),
            events: self.events.stats(now),
        }
    }
}

impl Gossip {
    pub(crate) fn queue_intent(&mut self, queued: QueuedIntent, cx: &mut Cx) {
        self.queues.intents.push(queued, cx.now);
        self.arm(cx);
    }

    pub(crate) fn queue_event(&mut self, event: UserEvent, cx: &mut Cx) {
        self.queues.events.push(event, cx.now);
        self.arm(cx);
    }

    pub(crate) fn queue_query(&mut self, query: QueuedQuery, cx: &mut Cx) {
        let queue = match query.is_about_keys() {
            true => &mut self.queues.keys,
            false => &mut self.queues.queries,
        };
        queue.push(query, cx.now);
        self.arm(cx);
    }

    /// Returns `true` if a key operation is queued. It must not be sent in plaintext.
    pub(crate) fn has_key_operation(&self) -> bool {
        !self.queues.keys.is_empty()
    }
}

impl Broadcast for QueuedIntent {
    type Subject = Name;

    fn subject(&self) -> Option<&Name> {
        Some(&self.name)
    }
}

impl QueuedIntent {
    pub(crate) fn message(&self) -> SerfMessage<'_> {
        self.intent.message((&self.name).into(), self.prune)
    }
}

impl Intent {
    pub(super) fn message(self, node: RawName<'_>, prune: bool) -> SerfMessage<'_> {
        let ltime = self.ltime();
        match self.is_leave() {
            true => SerfMessage::LeaveIntent(LeaveIntent { ltime, node, prune }),
            false => SerfMessage::JoinIntent(JoinIntent { ltime, node }),
        }
    }
}

impl Broadcast for QueuedQuery {
    type Subject = ();

    fn subject(&self) -> Option<&()> {
        None
    }
}

impl Broadcast for UserEvent {
    type Subject = ();

    /// Events never supersede each other in the queue.
    fn subject(&self) -> Option<&()> {
        None
    }
}
