//! Subscriptions to the node's events, less those that fail signature verification.

use serf_core::{Event, UserEvent};
use serf_tokio::{Events, Handle, Lagged};
use tokio::sync::broadcast::{self, error::RecvError};

/// Creates subscriptions.
#[derive(Debug, Clone)]
pub(crate) struct AcceptedEvents {
    pub(super) node: Handle,
    pub(super) user_events: broadcast::Sender<UserEvent>,
}

impl AcceptedEvents {
    pub(crate) fn subscribe(&self) -> Subscription {
        Subscription {
            node: self.node.events(),
            accepted: self.user_events.subscribe(),
        }
    }
}

/// The node's events, with only accepted user events and without queries.
#[derive(Debug)]
pub(crate) struct Subscription {
    node: Events,
    accepted: broadcast::Receiver<UserEvent>,
}

impl Subscription {
    /// Returns the next event, or `None` once the node has stopped. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<Result<Event, Lagged>> {
        loop {
            tokio::select! {
                event = self.node.next() => match event {
                    Some(Ok(Event::User(_) | Event::UserEventDated(_) | Event::Query(_))) => {}
                    other => return other,
                },
                event = self.accepted.recv() => return match event {
                    Ok(event) => Some(Ok(Event::User(event))),
                    Err(RecvError::Lagged(missed)) => Some(Err(Lagged { missed })),
                    Err(RecvError::Closed) => None,
                },
            }
        }
    }
}
