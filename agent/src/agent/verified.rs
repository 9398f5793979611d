//! The single point at which events and queries pass signature verification.

use serf_core::{Event, NoAnswer};

use super::Agent;
use super::accepted::AcceptedEvents;
use crate::signing::Signed;

impl Agent {
    /// Returns the source of uncoalesced events. Use this instead of `Handle::events`, which also
    /// yields messages that the agent refuses.
    pub(crate) fn accepted_events(&self) -> AcceptedEvents {
        AcceptedEvents {
            node: self.handle.clone(),
            user_events: self.accepted.clone(),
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
