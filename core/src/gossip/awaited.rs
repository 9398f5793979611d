//! Commands that wait until their message has been gossiped.

use serde::{Deserialize, Serialize};

use super::{Gossip, retransmit_limit};
use crate::action::{CommandId, Outcome};
use crate::context::Cx;
use crate::context::timers::Timer;
use crate::error::CommandError;
use crate::limits::MAX_COMMANDS;
use crate::member::{Name, Slot};
use crate::membership::Members;
use crate::time::Instant;

#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Awaited {
    id: CommandId,
    subject: Subject,
    deadline: Instant,
}

/// The message that a command waits for.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Subject {
    /// The update about a member.
    Update(Slot),
    /// A member's join or leave intent.
    Intent(Name),
}

/// A command that has finished waiting.
#[derive(Debug)]
pub(crate) struct Sent {
    pub(crate) id: CommandId,
    pub(crate) subject: Subject,
    /// `false` if it ended before the retransmit limit was reached.
    pub(crate) complete: bool,
    /// The number of transmissions.
    pub(crate) packets: u32,
}

impl Sent {
    /// Completes the command.
    pub(crate) fn finish(self, cx: &mut Cx) {
        let Self {
            id,
            complete,
            packets,
            ..
        } = self;
        cx.done(id, Outcome::Spread { complete, packets });
    }
}

impl Gossip {
    /// Fails if the maximum number of commands is already waiting.
    pub(crate) fn check_awaited(&self) -> Result<(), CommandError> {
        match self.awaited.len() < MAX_COMMANDS {
            true => Ok(()),
            false => Err(CommandError::Busy {
                limit: MAX_COMMANDS,
            }),
        }
    }

    /// Makes a command wait until its message reaches the retransmit limit, or until `deadline`.
    /// Returns the command at once if there are no live peers.
    pub(crate) fn await_sent(
        &mut self,
        id: CommandId,
        subject: Subject,
        deadline: Instant,
        members: &Members,
        cx: &mut Cx,
    ) -> Option<Sent> {
        self.awaited.push(Awaited {
            id,
            subject,
            deadline,
        });
        self.watch_awaited(cx);
        (!members.has_live_peer(cx)).then(|| self.end(self.awaited.len() - 1, true, members, cx))
    }

    /// Moves the deadline of a waiting command to the present.
    pub(crate) fn time_out(&mut self, id: CommandId, cx: &mut Cx) {
        if let Some(awaited) = self.awaited.iter_mut().find(|it| it.id == id) {
            awaited.deadline = cx.now;
            self.watch_awaited(cx);
        }
    }

    /// Returns the next command whose message has reached the retransmit limit.
    pub(crate) fn next_sent(&mut self, members: &Members, cx: &mut Cx) -> Option<Sent> {
        loop {
            let subject = match self.updates.finished() {
                Some(slot) => Subject::Update(*slot),
                None => Subject::Intent(self.queues.intents.finished()?.clone()),
            };
            let waits = |it: &Awaited| it.subject == subject;
            if let Some(index) = self.awaited.iter().position(waits) {
                return Some(self.end(index, true, members, cx));
            }
            match subject {
                Subject::Update(_) => drop(self.updates.take_finished()),
                Subject::Intent(_) => drop(self.queues.intents.take_finished()),
            }
        }
    }

    /// Returns the next command whose deadline has passed.
    pub(crate) fn next_timed_out(&mut self, members: &Members, cx: &mut Cx) -> Option<Sent> {
        let late = self.awaited.iter().position(|it| it.deadline <= cx.now);
        let sent = late.map(|index| self.end(index, false, members, cx));
        self.watch_awaited(cx);
        sent
    }

    /// Completes the waiting commands as incomplete, because the node stops.
    pub(crate) fn give_up_awaited(&mut self, cx: &mut Cx) {
        for Awaited { id, subject, .. } in core::mem::take(&mut self.awaited) {
            let complete = false;
            let packets = self.packets(&subject).unwrap_or(0);
            cx.done(id, Outcome::Spread { complete, packets });
        }
        self.watch_awaited(cx);
    }

    fn end(&mut self, index: usize, complete: bool, members: &Members, cx: &mut Cx) -> Sent {
        let Awaited { id, subject, .. } = self.awaited.remove(index);
        self.watch_awaited(cx);
        Sent {
            id,
            complete,
            packets: self
                .packets(&subject)
                .unwrap_or_else(|| retransmit_limit(members, cx)),
            subject,
        }
    }

    /// Returns the transmissions of a message so far, or `None` if it is not queued.
    fn packets(&self, subject: &Subject) -> Option<u32> {
        match subject {
            Subject::Update(slot) => self.updates.transmissions(slot),
            Subject::Intent(name) => self.queues.intents.transmissions(name),
        }
    }

    fn watch_awaited(&self, cx: &mut Cx) {
        let first = self.awaited.iter().map(|it| it.deadline).min();
        cx.timers.set_first(Timer::Broadcast, first);
    }
}
