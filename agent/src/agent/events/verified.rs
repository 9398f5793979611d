//! The single point at which events and queries pass signature verification.

use std::sync::Arc;

use serf_core::{Event, NoAnswer};

use super::accepted::AcceptedEvents;
use crate::agent::Agent;
use crate::agent::operations::{applied, rotation};
use crate::agent::reports::audit;
use crate::diagnostics::reachability;
use crate::security::signing::{Kind, Message, Signed};

/// Sends the events of RPC and HTTP clients, unless this agent would refuse them itself.
#[derive(Debug)]
pub(crate) struct EventSender(pub(crate) Arc<Agent>);

impl EventSender {
    /// Sends events, each as (name, payload, coalesce). Returns the outcome of each event, in order.
    pub(crate) async fn send(&self, events: &[(&str, &[u8], bool)]) -> Vec<Result<(), String>> {
        let mut outcomes = Vec::new();
        let mut admitted = Vec::new();
        for &(name, payload, coalesce) in events {
            let kind = Kind::Event { coalesce };
            let outcome = self
                .0
                .verifier
                .admit(Message {
                    kind,
                    name,
                    payload,
                })
                .await;
            match &outcome {
                Ok(()) => admitted.push((name, payload, coalesce)),
                Err(refusal) => {
                    self.0.telemetry.count("agent.signature.refused");
                    tracing::warn!(target: "agent", "Audit: Refused event '{name}': {refusal}");
                }
            }
            outcomes.push(outcome.map_err(|refusal| format!("the agent refused it: {refusal}")));
        }
        let sent = self.0.handle.user_events(&admitted).await;
        for (outcome, sent) in outcomes.iter_mut().filter(|it| it.is_ok()).zip(sent) {
            if let Err(error) = sent {
                tracing::warn!(target: "agent", "failed to send user event: {error}");
                *outcome = Err(match error {
                    // Without the hint, this is the text of HashiCorp's agent.
                    serf_tokio::CallError::Refused(refusal) => refusal.to_string(),
                    error => error.to_string(),
                });
            }
        }
        outcomes
    }
}

impl Agent {
    /// Returns the source of uncoalesced events. Use this instead of `Handle::events`, which also
    /// yields messages that the agent refuses.
    pub(crate) fn accepted_events(&self) -> AcceptedEvents {
        AcceptedEvents {
            node: self.handle.clone(),
            user_events: self.accepted.clone(),
        }
    }

    /// Returns the event with its plain payload and signer, or logs and counts its refusal. The agents'
    /// own queries end here.
    pub(super) async fn verify(
        self: &Arc<Self>,
        mut event: Event,
    ) -> Option<(Event, Option<Signed>)> {
        if let Event::Query(query) = &event
            && *query.name == *rotation::QUERY_NAME
        {
            Arc::clone(&self.rotation).respond(query.clone());
            return None;
        }
        if let Event::Query(query) = &event
            && *query.name == *applied::QUERY_NAME
        {
            applied::respond(Arc::clone(self), query.clone());
            return None;
        }
        if let Event::Query(query) = &event
            && *query.name == *reachability::QUERY_NAME
        {
            Arc::clone(&self.reporter).respond(query.clone());
            return None;
        }
        if let Event::User(event) = &event
            && self.bans.refuses(event).await
        {
            tracing::warn!(target: "agent", "Audit: Refused event '{}': its sender is banned", event.name);
            return None;
        }
        let signed = match self.verifier.verify(&mut event).await {
            Ok(signed) => signed,
            Err(refusal) => {
                self.telemetry.count("agent.signature.refused");
                if let Event::User(event) = &event {
                    tracing::warn!(target: "agent", "Audit: Refused event '{}': {refusal}", event.name);
                } else if let Event::Query(query) = &event {
                    let name = &query.name;
                    let source = query.source;
                    tracing::warn!(target: "agent", "Audit: Refused query '{name}' from {source}: {refusal}");
                    // Fails only if the requester no longer waits.
                    let _ = self.handle.decline(query.key, NoAnswer::Unauthorized).await;
                }
                return None;
            }
        };
        if let Some(signed) = &signed {
            audit::signed(&event, &signed.signer);
            self.telemetry.count("agent.signature.accepted");
        }
        if let Event::User(event) = &event {
            // Fails only if there is no subscriber.
            let _ = self.accepted.send(event.clone());
        }
        Some((event, signed))
    }
}
