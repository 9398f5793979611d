//! Backpressure: makes senders and writers wait while the node [is congested](serf_core::Node::is_congested).

use std::collections::VecDeque;

use serf_core::{CommandError, Instant, LamportTime};

use crate::api::error::CallError;
use crate::command::owner::{Accepted, Owner};
use crate::command::{Reply, UserEvent};

type Caller = Reply<Result<LamportTime, CallError>>;

#[derive(Debug)]
pub(crate) enum Held {
    /// An event that has not been given to the node yet.
    Event(UserEvent),
    /// The version of a write. Only the reply waits, so that the node can merge concurrent writes.
    Written(LamportTime),
}

/// The waiting callers, in order of arrival.
#[derive(Debug, Default)]
pub(crate) struct Backpressure(VecDeque<(Held, Caller)>);

impl Backpressure {
    pub(crate) fn push(&mut self, held: Held, caller: Caller) {
        // Cancelled calls must not grow the queue.
        if self.0.len() == self.0.capacity() {
            self.0.retain(|(_, caller)| !caller.is_abandoned());
        }
        self.0.push_back((held, caller));
    }

    /// Releases callers until the node is congested. Returns true if any was released.
    pub(crate) fn release(&mut self, owner: &mut dyn Owner, now: Instant) -> bool {
        let mut any = false;
        while !self.0.is_empty() && !owner.node().is_congested() {
            let Some((held, caller)) = self.0.pop_front() else {
                break;
            };
            if caller.is_abandoned() {
                continue;
            }
            let sent = match held {
                Held::Event(event) => send(&event, owner, now),
                Held::Written(version) => Ok(version),
            };
            caller.send(sent.map_err(CallError::Refused));
            any = true;
        }
        any
    }

    pub(crate) fn is_waiting(&self) -> bool {
        !self.0.is_empty()
    }
}

fn send(
    event: &UserEvent,
    owner: &mut dyn Owner,
    now: Instant,
) -> Result<LamportTime, CommandError> {
    let UserEvent {
        name,
        payload,
        coalesce,
    } = event;
    let ltime = owner.node().user_event(name, payload, *coalesce, now)?;
    owner.accepted(Accepted::UserEvent {
        ltime,
        name,
        payload,
    });
    Ok(ltime)
}
