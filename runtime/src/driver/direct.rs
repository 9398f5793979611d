//! The callers of direct messages and requests: those in flight, and those that wait for a slot.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Wake, Waker};

use serf_core::{CommandError, CommandId, Instant, Outcome, StreamFailure};

use crate::api::backlog::{Backlog, Entry};
use crate::api::error::CallError;
use crate::command::owner::{Accepted, Owner};
use crate::command::{Message, Reply};

type Caller = Reply<Result<Outcome, CallError>>;

/// A message that has not been given to the node yet.
#[derive(Debug)]
struct Waiting {
    payload: Vec<u8>,
    is_request: bool,
    caller: Caller,
}

/// A message that the node has.
#[derive(Debug)]
struct InFlight {
    to: String,
    is_request: bool,
    caller: Caller,
}

/// Set when the caller of a request in flight gives up, which spares every other turn the search for one.
#[derive(Debug, Default)]
struct Withdrawals(AtomicBool);

impl Wake for Withdrawals {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Release);
    }
}

/// Up to this many cancelled calls stay in the queues.
const MIN_SWEEP: u64 = 64;

const TIMED_OUT: Outcome = Outcome::Replied(Err(StreamFailure::TimedOut));

#[derive(Debug, Default)]
pub(crate) struct DirectCalls {
    /// The node bounds their number.
    in_flight: BTreeMap<CommandId, InFlight>,
    withdrawals: Arc<Withdrawals>,
    /// The messages to each member that is at its limit.
    waiting: BTreeMap<String, Backlog<Waiting>>,
    arrivals: u64,
    /// The number of arrivals at which the cancelled calls are removed.
    sweep_at: u64,
    /// Those members for which a slot has become free.
    freed: BTreeSet<String>,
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
            since,
        } = message;
        if timeout.is_some() && caller.is_abandoned() {
            return;
        }
        let has_own_timer = since.is_some();
        let since = since.map_or(now, |since| since.min(now));
        let deadline = timeout.map_or(Instant::FAR_FUTURE, |timeout| since + timeout);
        // The caller's timer has run while the node's thread was busy.
        if has_own_timer && deadline <= now {
            return caller.send(Ok(TIMED_OUT));
        }
        self.arrivals += 1;
        let mut message = Entry {
            arrival: self.arrivals,
            since,
            deadline,
            item: Waiting {
                payload,
                is_request: timeout.is_some(),
                caller,
            },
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
        if self.arrivals >= self.sweep_at {
            self.sweep();
        }
        self.waiting.entry(member).or_default().insert(message);
    }

    /// Removes the cancelled calls, which must not grow the queues.
    fn sweep(&mut self) {
        let mut remaining = 0;
        for queue in self.waiting.values_mut() {
            queue.retain(|it| !it.caller.is_abandoned());
            remaining += queue.len() as u64;
        }
        self.waiting.retain(|_, queue| !queue.is_empty());
        self.sweep_at = self.arrivals + MIN_SWEEP.max(remaining);
    }

    /// Gives a message to the node. Returns it if the member has no free slot.
    fn try_send(
        &mut self,
        to: &str,
        message: Entry<Waiting>,
        owner: &mut dyn Owner,
        now: Instant,
    ) -> Result<(), Entry<Waiting>> {
        let payload = &message.item.payload[..];
        let started = if message.item.is_request {
            let bytes = payload.len();
            let timeout = message.deadline.since(now);
            let started = owner.node().request(to, payload, timeout, now);
            #[cfg(feature = "internal")]
            if let Ok(id) = started {
                owner.requested(id, to, payload);
            }
            started.inspect(|_| owner.accepted(Accepted::Exchange { bytes }))
        } else {
            let started = owner.node().send(to, payload, now);
            started.inspect(|&id| owner.accepted(Accepted::Send { id, to, payload }))
        };
        match started {
            Ok(id) => self.follow(id, to, message.item),
            Err(CommandError::Busy { .. }) => return Err(message),
            Err(refusal) => message.item.caller.send(Err(refusal.into())),
        }
        Ok(())
    }

    fn follow(&mut self, id: CommandId, to: &str, message: Waiting) {
        let mut message = InFlight {
            to: to.to_owned(),
            is_request: message.is_request,
            caller: message.caller,
        };
        if message.is_request {
            let waker = Waker::from(Arc::clone(&self.withdrawals));
            message.caller.wake_if_abandoned(&waker);
        }
        self.in_flight.insert(id, message);
    }

    /// Cancels the requests in flight whose callers have given up. Returns true if there was one.
    fn withdraw(&mut self, owner: &mut dyn Owner, now: Instant) -> bool {
        if !self.withdrawals.0.swap(false, Ordering::Acquire) {
            return false;
        }
        let messages = self.in_flight.iter();
        let abandoned = messages.filter(|(_, it)| it.is_request && it.caller.is_abandoned());
        let ids = Vec::from_iter(abandoned.map(|(id, _)| *id));
        for &id in &ids {
            self.cancel(id, owner, now);
        }
        !ids.is_empty()
    }

    /// Returns the caller of a message that has ended.
    pub(crate) fn finish(&mut self, id: CommandId) -> Option<Caller> {
        let InFlight { to, caller, .. } = self.in_flight.remove(&id)?;
        if self.waiting.contains_key(&to) {
            self.freed.insert(to);
        }
        Some(caller)
    }

    /// Starts the waiting messages that now have a slot. Returns true if the node has new input.
    pub(crate) fn release(&mut self, owner: &mut dyn Owner, now: Instant) -> bool {
        if self.next_timeout().is_some_and(|it| it <= now) {
            self.expire(now);
        }
        if self.withdraw(owner, now) {
            return true;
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
            while let Some(message) = queue.pop(now) {
                if message.item.caller.is_abandoned() {
                    continue;
                }
                if let Err(refused) = self.try_send(&member, message, owner, now) {
                    queue.insert(refused);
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
        let found = messages.find(|(_, it)| it.caller.is_abandoned() && is_needed(&it.to));
        found.map(|(id, _)| *id)
    }

    fn cancel(&mut self, id: CommandId, owner: &mut dyn Owner, now: Instant) {
        owner.node().cancel_send(id, now);
        self.finish(id);
    }

    fn expire(&mut self, now: Instant) {
        for queue in self.waiting.values_mut() {
            while let Some(message) = queue.pop_expired(now) {
                message.item.caller.send(Ok(TIMED_OUT));
            }
        }
        self.waiting.retain(|_, queue| !queue.is_empty());
    }

    /// Returns when to call [`release`](Self::release) again at the latest.
    pub(crate) fn next_timeout(&self) -> Option<Instant> {
        self.waiting
            .values()
            .filter_map(Backlog::next_deadline)
            .min()
    }

    pub(crate) fn is_waiting(&self) -> bool {
        !self.waiting.is_empty()
    }
}
