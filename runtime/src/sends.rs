//! The callers of direct messages and requests in flight.

use std::collections::BTreeMap;
use std::time::Duration;

use serf_core::{CommandError, CommandId, Instant, Node, Outcome};

use crate::command::Reply;
use crate::error::CallError;

type Caller = Reply<Result<Outcome, CallError>>;

/// A message to one member, or with a timeout, a request.
#[derive(Debug)]
pub(crate) struct Message {
    pub(crate) member: String,
    pub(crate) payload: Vec<u8>,
    pub(crate) timeout: Option<Duration>,
}

/// The receiver and the caller of each message. The node bounds their number.
#[derive(Debug, Default)]
pub(crate) struct Sends(BTreeMap<CommandId, (String, Caller)>);

impl Sends {
    /// Sends a message. At the member's limit, it takes the slots of callers that have given up.
    pub(crate) fn start(
        &mut self,
        message: Message,
        caller: Caller,
        node: &mut Node,
        now: Instant,
    ) {
        let send = |node: &mut Node| match message.timeout {
            None => node.send(&message.member, &message.payload, now),
            Some(timeout) => node.request(&message.member, &message.payload, timeout, now),
        };
        let mut started = send(node);
        let mut abandoned = self
            .0
            .iter()
            .filter(|(_, (to, it))| *to == message.member && it.is_abandoned());
        while matches!(started, Err(CommandError::Busy { .. }))
            && let Some((id, _)) = abandoned.next()
        {
            node.cancel_send(*id, now);
            started = send(node);
        }
        match started {
            Ok(id) => drop(self.0.insert(id, (message.member, caller))),
            Err(refusal) => caller.send(Err(refusal.into())),
        }
    }

    pub(crate) fn finish(&mut self, id: CommandId) -> Option<Caller> {
        self.0.remove(&id).map(|(_, caller)| caller)
    }
}
