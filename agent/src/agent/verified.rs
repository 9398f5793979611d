//! The single point at which events and queries pass signature verification.

use serf_core::{Event, NoAnswer, UserEvent};
use serf_tokio::{Events, Lagged};
use tokio::sync::broadcast::{self, error::RecvError};

use super::Agent;
use crate::signing::Signed;

/// The node's events, with only accepted user events and without queries.
#[derive(Debug)]
pub(crate) struct VerifiedEvents {
    node: Events,
    accepted: broadcast::Receiver<UserEvent>,
}

impl VerifiedEvents {
    /// Returns the next event, or `None` once the node has stopped. Cancel safe.
    pub(crate) async fn next(&mut self) -> Option<Result<Event, Lagged>> {
        loop {
            tokio::select! {
                event = self.node.next() => match event {
                    Some(Ok(Event::User(_) | Event::Query(_))) => {}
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

impl Agent {
    /// Subscribes to uncoalesced events. Use this instead of `Handle::events`, which also yields
    /// messages that the agent refuses.
    pub(crate) fn verified_events(&self) -> VerifiedEvents {
        VerifiedEvents {
            node: self.handle.events(),
            accepted: self.accepted.subscribe(),
        }
    }

    /// Returns the event with its plain payload and signer, or logs and counts its refusal.
    pub(super) async fn verify(&self, mut event: Event) -> Option<(Event, Option<Signed>)> {
        let signed = match self.verifier.verify(&mut event).await {
            Ok(signed) => signed,
            Err(refusal) => {
                self.telemetry.count("agent.signature.refused");
                if let Event::User(event) = &event {
                    tracing::warn!(target: "agent", "Refused event '{}': {refusal}", event.name);
                } else if let Event::Query(query) = &event {
                    let (name, source) = (&query.name, query.source);
                    tracing::warn!(target: "agent", "Refused query '{name}' from {source}: {refusal}");
                    // Fails only if the requester no longer waits.
                    let _ = self.handle.decline(query.key, NoAnswer::Unauthorized).await;
                }
                return None;
            }
        };
        if signed.is_some() {
            self.telemetry.count("agent.signature.accepted");
        }
        if let Event::User(event) = &event {
            // Fails only if there is no subscriber.
            let _ = self.accepted.send(event.clone());
        }
        Some((event, signed))
    }
}
