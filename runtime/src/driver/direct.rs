//! The callers of direct messages and requests: those in flight, and those that wait for a slot.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use serf_core::{CommandError, CommandId, Instant, Outcome, StreamFailure};

use crate::api::error::CallError;
use crate::command::owner::{Accepted, Owner};
use crate::command::{Message, Reply};

type Caller = Reply<Result<Outcome, CallError>>;

/// A message that has not been given to the node yet.
#[derive(Debug)]
struct Waiting {
    payload: Vec<u8>,
    /// When a request times out.
    deadline: Option<Instant>,
    caller: Caller,
}

#[derive(Debug, Default)]
pub(crate) struct DirectCalls {
    /// The receiver and the caller of each message in flight. The node bounds their number.
    in_flight: BTreeMap<CommandId, (String, Caller)>,
    /// The messages to each member that is at its limit, in order of arrival.
    waiting: BTreeMap<String, VecDeque<Waiting>>,
    /// Those members for which a slot has become free.
    freed: BTreeSet<String>,
    /// No waiting request times out before this.
    next_timeout: Option<Instant>,
}

impl DirectCalls {
    /// Sends a message, or queues it while the member is at its limit.
    pub(crate) fn start(
        &mut self,
        message: Message,
        caller: Caller,
        owner: &mut dyn Owner,
        now: Instant,
    ) {
        let Message {
            member,
            payload,
            timeout,
        } = message;
        let deadline = timeout.map(|timeout| now + timeout);
        let mut message = Waiting {
            payload,
            deadline,
            caller,
        };
        if !self.waiting.contains_key(&member) {
            loop {
                match self.try_send(&member, message, owner, now) {
                    Ok(()) => return,
                    Err(refused) => message = refused,
                }
                let Some(id) = self.abandoned(|to| to == member) else {
                    break;
                };
                self.cancel(id, owner, now);
            }
        }
        self.next_timeout = self.next_timeout.into_iter().chain(deadline).min();
        let queue = self.waiting.entry(member).or_default();
        // Cancelled calls must not grow the queue.
        if queue.len() == queue.capacity() {
            queue.retain(|it| !it.caller.is_abandoned());
        }
        queue.push_back(message);
    }

    /// Gives a message to the node. Returns it if the member has no free slot.
    fn try_send(
        &mut self,
        to: &str,
        message: Waiting,
        owner: &mut dyn Owner,
        now: Instant,
    ) -> Result<(), Waiting> {
        let payload = &message.payload[..];
        let started = match message.deadline {
            None => {
                let started = owner.node().send(to, payload, now);
                started.inspect(|&id| owner.accepted(Accepted::Send { id, to, payload }))
            }
            Some(deadline) => {
                let bytes = payload.len();
                let started = owner.node().request(to, payload, deadline.since(now), now);
                #[cfg(feature = "internal")]
                if let Ok(id) = started {
                    owner.requested(id, to, payload);
                }
                started.inspect(|_| owner.accepted(Accepted::Exchange { bytes }))
            }
        };
        match started {
            Ok(id) => drop(self.in_flight.insert(id, (to.to_owned(), message.caller))),
            Err(CommandError::Busy { .. }) => return Err(message),
            Err(refusal) => message.caller.send(Err(refusal.into())),
        }
        Ok(())
    }

    /// Returns the caller of a message that has ended.
    pub(crate) fn finish(&mut self, id: CommandId) -> Option<Caller> {
        let (member, caller) = self.in_flight.remove(&id)?;
        if self.waiting.contains_key(&member) {
            self.freed.insert(member);
        }
        Some(caller)
    }

    /// Starts the waiting messages that now have a slot. Returns true if the node has new input.
    pub(crate) fn release(&mut self, owner: &mut dyn Owner, now: Instant) -> bool {
        if self.next_timeout.is_some_and(|it| it <= now) {
            self.expire(now);
        }
        if self.waiting.is_empty() {
            return false;
        }
        if self.freed.is_empty() {
            let Some(id) = self.abandoned(|to| self.waiting.contains_key(to)) else {
                return false;
            };
            self.cancel(id, owner, now);
        }
        while let Some(member) = self.freed.pop_first() {
            let mut queue = self.waiting.remove(&member).unwrap_or_default();
            while let Some(message) = queue.pop_front() {
                if message.caller.is_abandoned() {
                    continue;
                }
                if let Err(refused) = self.try_send(&member, message, owner, now) {
                    queue.push_front(refused);
                    self.waiting.insert(member, queue);
                    break;
                }
            }
        }
        true
    }

    /// Returns a message whose caller has given up, and whose receiver's slots are needed.
    fn abandoned(&self, is_needed: impl Fn(&str) -> bool) -> Option<CommandId> {
        let mut messages = self.in_flight.iter();
        let found = messages.find(|(_, (to, caller))| caller.is_abandoned() && is_needed(to));
        found.map(|(id, _)| *id)
    }

    fn cancel(&mut self, id: CommandId, owner: &mut dyn Owner, now: Instant) {
        owner.node().cancel_send(id, now);
        self.finish(id);
    }

    fn expire(&mut self, now: Instant) {
        for queue in self.waiting.values_mut() {
            for message in std::mem::take(queue) {
                if message.deadline.is_some_and(|it| it <= now) {
                    let outcome = Outcome::Replied(Err(StreamFailure::TimedOut));
                    message.caller.send(Ok(outcome));
                } else {
                    queue.push_back(message);
                }
            }
        }
        self.waiting.retain(|_, queue| !queue.is_empty());
        let waiting = self.waiting.values().flatten();
        self.next_timeout = waiting.filter_map(|it| it.deadline).min();
    }

    /// Returns when to call [`release`](Self::release) again at the latest.
    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        self.next_timeout
    }

    pub(crate) fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }
}
