//! User events as applications see them (wire-protocol reference, section 8.4).

use alloc::sync::Arc;
use core::cmp::Ordering;
use core::hash::{Hash, Hasher};

use serde::{Deserialize, Serialize};

use crate::clock::LamportTime;
use crate::member::Name;
use crate::wire::message;

/// An application event that is broadcast to all members. Cheap to clone.
///
/// Events from one run of one sender are delivered in order and at most once, and losses are
/// reported as [`Event::EventsMissed`](crate::Event::EventsMissed). There is no order between
/// senders. Equal events from different senders are delivered separately, so the fields do not
/// identify an event.
///
/// Gossiped events, such as those from HashiCorp's agents, are unordered, and are deduplicated by
/// time, name and payload. In a mixed cluster, a gossiped copy can overtake an earlier event.
///
/// `Ord` compares by time, name and payload. This is not the delivery order. Comparisons and hashes
/// ignore the sender and the send time, which not every copy of an event has.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[non_exhaustive]
pub struct UserEvent {
    /// The Lamport time at which the event was sent.
    pub ltime: LamportTime,
    /// Its name.
    pub name: Arc<str>,
    /// The application's payload.
    pub payload: Arc<[u8]>,
    /// Whether a newer event with the same name may supersede this one.
    pub coalesce: bool,
    /// The sender's name. It is not authenticated.
    ///
    /// `None` if the event arrived by gossip, or was sent or repaired by HashiCorp's agent or by release
    /// 0.1.2 or older.
    #[serde(default)]
    pub from: Option<Name>,
    /// When a coalesced event was sent, in microseconds since 1970. It is later than that of the events
    /// that its sender had received.
    ///
    /// `None` if the event arrived by gossip, if HashiCorp's agent or version 0.1.2 or older sent it,
    /// and if the sender's wall clock and this node's differ by more than a minute. If 0.1.2 repaired
    /// the event, the time is estimated from its age.
    #[serde(default)]
    pub sent_micros: Option<u64>,
}

impl UserEvent {
    /// Creates an event with Lamport time zero, for testing event handlers.
    #[must_use]
    pub fn new(name: &str, payload: &[u8]) -> Self {
        Self {
            ltime: LamportTime::ZERO,
            name: name.into(),
            payload: payload.into(),
            coalesce: false,
            from: None,
            sent_micros: None,
        }
    }

    /// Returns the event as a protocol message.
    #[must_use]
    pub fn message(&self) -> message::UserEvent<'_> {
        message::UserEvent {
            ltime: self.ltime,
            name: &self.name,
            payload: &self.payload,
            coalesce: self.coalesce,
        }
    }

    fn key(&self) -> impl Ord + Hash {
        (self.ltime, &self.name, &self.payload, self.coalesce)
    }
}

impl Ord for UserEvent {
    fn cmp(&self, other: &Self) -> Ordering {
        self.key().cmp(&other.key())
    }
}

impl PartialOrd for UserEvent {
    fn partial_cmp(&self, other: &Self) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl PartialEq for UserEvent {
    fn eq(&self, other: &Self) -> bool {
        self.key() == other.key()
    }
}

impl Eq for UserEvent {}

impl Hash for UserEvent {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.key().hash(state);
    }
}

impl From<&message::UserEvent<'_>> for UserEvent {
    fn from(event: &message::UserEvent<'_>) -> Self {
        Self {
            ltime: event.ltime,
            name: Arc::from(event.name),
            payload: Arc::from(event.payload),
            coalesce: event.coalesce,
            from: None,
            sent_micros: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_event_becomes_a_message_and_back() {
        let message = message::UserEvent {
            ltime: LamportTime::new(3),
            name: "deploy",
            payload: b"v1.2.3",
            coalesce: true,
        };
        assert_eq!(UserEvent::from(&message).message(), message);
    }
}
