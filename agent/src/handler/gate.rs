//! Checks an event again before it runs. Its sender may have been banned, or its key revoked, while it
//! waited.

use std::sync::Arc;
use std::time::Duration;

use crate::cluster::catch_up::CatchUp;
use crate::handler::event::AgentEvent;
use crate::security::bans::Bans;
use crate::security::signing::{Kind, Message, Verifier};

/// How long saved events wait for a restarted agent to find its cluster.
const RESTART_WAIT: Duration = Duration::from_secs(5);

#[derive(Debug)]
pub(crate) struct Gate {
    pub(crate) bans: Arc<Bans>,
    pub(crate) verifier: Arc<Verifier>,
    pub(crate) catch_up: CatchUp,
}

impl Gate {
    /// Waits for the bans that were issued while this agent was stopped.
    pub(super) async fn learn_bans(&self) {
        if self.catch_up.phase().is_behind() {
            // An agent that is cut off goes by the bans that it has saved.
            let _ = tokio::time::timeout(RESTART_WAIT, self.catch_up.finished()).await;
        }
        self.bans.refresh().await;
    }

    /// Returns why the event must not run.
    pub(super) async fn refusal(&self, event: &AgentEvent) -> Option<String> {
        if let Some(sender) = event.sender()
            && self.bans.is_banned(sender).await
        {
            return Some(format!("its sender '{sender}' is banned"));
        }
        let message = match event {
            AgentEvent::User(event, _) => Message {
                kind: Kind::Event {
                    coalesce: event.coalesce,
                },
                name: &event.name,
                payload: &event.payload,
            },
            AgentEvent::Query(query, _) => Message {
                kind: Kind::of_filters(&query.filters),
                name: &query.name,
                payload: &query.payload,
            },
            AgentEvent::Member { .. } | AgentEvent::Loss(_) => return None,
        };
        let checked = self
            .verifier
            .policy()?
            .check_again(&message, event.signed());
        checked.err().map(|refusal| refusal.to_string())
    }
}
