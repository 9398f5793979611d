//! The `event` command. Pipelined events reach the node together, so that they share its packets.

use std::sync::Arc;

use super::{Connection, Replied};
use crate::agent::events::verified::EventSender;
use crate::rpc::codec::Decode as _;
use crate::rpc::protocol::{self as msg, command};

/// Events that are submitted together.
const MAX_EVENTS_AT_ONCE: usize = 64;

impl Connection {
    pub(super) async fn user_event(&mut self) -> Replied {
        let first: msg::EventRequest = self.body().await?;
        let mut requests = vec![(self.header.seq, first)];
        while requests.len() < MAX_EVENTS_AT_ONCE
            && let Some(request) = self.buffered_event()
        {
            self.agent.telemetry.count("agent.ipc.command");
            requests.push((self.header.seq, request));
        }
        let mut events = Vec::with_capacity(requests.len());
        for (_, request) in &requests {
            let name = request.name.as_str();
            let coalesce = request.coalesce;
            let payload = request.payload.as_ref().map_or(&[][..], |it| &it.0);
            tracing::debug!(
                target: "agent",
                "Requesting user event send: {name}. Coalesced: {coalesce}. Payload: {:?}",
                String::from_utf8_lossy(payload)
            );
            events.push((name, payload, coalesce));
        }
        self.client.asks_to_send(events.iter().map(|event| event.0));
        let results = EventSender(Arc::clone(&self.agent)).send(&events).await;
        let mut replies = Vec::new();
        for ((seq, _), result) in requests.iter().zip(results) {
            let error = result.err().unwrap_or_default();
            replies.extend(msg::response(*seq, &error, None));
        }
        Ok(self.output.write(&replies).await?)
    }

    /// Takes the next request if it has been read whole and is a valid event. Anything else is left
    /// for the connection's main loop.
    fn buffered_event(&mut self) -> Option<msg::EventRequest> {
        let mut header = self.header.clone();
        header.update(self.peek()?).ok()?;
        if header.command != command::EVENT {
            return None;
        }
        let request = msg::EventRequest::decode(self.peek()?).ok()?;
        self.peeked.clear();
        self.header = header;
        Some(request)
    }

    fn peek(&mut self) -> Option<super::Value> {
        let value = self.frames.buffered().transpose()?;
        self.peeked.push_back(value.clone());
        value.ok()
    }
}
