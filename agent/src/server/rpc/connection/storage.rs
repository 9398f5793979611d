//! Commands about what the agent saves: waiting events and key-value state.

use super::{Connection, Replied, refused};
use crate::handler::{Selection, Waiting};
use crate::rpc::protocol as msg;
use crate::system::{secrets, store};

const MAX_LISTED: usize = 1000;

impl Connection {
    pub(super) async fn queue(&mut self) -> Replied {
        let request: msg::QueueRequest = self.body().await?;
        if request.purge && self.read_only {
            let action = "purge waiting events, which its read-only token does not allow";
            self.client.asks_to(action);
            return Err(refused(msg::error::READ_ONLY));
        }
        if request.purge {
            self.client.asks_to("purge waiting events");
        }
        let selection = Selection {
            handler: request.handler,
            name: request.name,
            sender: request.from,
            signer: request.signer,
        };
        let handlers = &self.agent.handlers;
        let selected = match request.purge {
            true => handlers.purge(&selection).await.map_err(refused)?,
            false => handlers.waiting(&selection),
        };
        let response = msg::QueueResponse {
            total: selected.len() as u64,
            runs: selected.iter().take(MAX_LISTED).map(describe).collect(),
        };
        self.reply_with("", &response).await
    }

    pub(super) async fn save_state(&self) -> Replied {
        let saved = store::save_state(&self.agent.handle).await;
        self.reply_result(saved).await
    }
}

fn describe(waiting: &Waiting) -> msg::QueuedRun {
    let event = &waiting.event;
    msg::QueuedRun {
        handler: secrets::redact(&waiting.command).into_owned(),
        event: event.kind().to_owned(),
        name: event.name().unwrap_or_default().to_owned(),
        from: event.sender().map(ToString::to_string).unwrap_or_default(),
        signer: event
            .signed()
            .map(|it| it.signer.clone())
            .unwrap_or_default(),
        waited_ms: u64::try_from(waiting.age.as_millis()).unwrap_or(u64::MAX),
    }
}
