//! The callers of direct messages in flight.

use std::collections::BTreeMap;

use serf_core::{CommandError, CommandId, Instant, Node, Outcome};

use crate::command::Reply;
use crate::error::CallError;

type Caller = Reply<Result<Outcome, CallError>>;

/// The receiver and the caller of each message. The node bounds their number.
#[derive(Debug, Default)]
pub(crate) struct Sends(BTreeMap<CommandId, (String, Caller)>);

impl Sends {
    /// Sends a message. At the member's limit, it takes the slots of callers that have given up.
    pub(crate) fn start(
        &mut self,
        member: String,
        payload: &[u8],
        caller: Caller,
        node: &mut Node,
        now: Instant,
    ) {
        let mut started = node.send(&member, payload, now);
        let mut abandoned = self
            .0
            .iter()
            .filter(|(_, (to, it))| *to == member && it.is_abandoned());
        while matches!(started, Err(CommandError::Busy { .. }))
            && let Some((id, _)) = abandoned.next()
        {
            node.cancel_send(*id, now);
            started = node.send(&member, payload, now);
        }
        match started {
            Ok(id) => drop(self.0.insert(id, (member, caller))),
            Err(refusal) => caller.send(Err(refusal.into())),
        }
    }

    pub(crate) fn finish(&mut self, id: CommandId) -> Option<Caller> {
        self.0.remove(&id).map(|(_, caller)| caller)
    }
}
