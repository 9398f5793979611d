//! Commands that wait until everybody has been told something.

use serde::{Deserialize, Serialize};

use super::{Gossip, retransmit_limit};
use crate::action::CommandId;
use crate::context::Cx;
use crate::context::timers::Timer;
use crate::error::CommandError;
use crate::limits::MAX_COMMANDS;
use crate::member::{Name, Slot};
use crate::membership::Members;
use crate::time::Instant;

/// A command that waits.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct Awaited {
    id: CommandId,
    subject: Subject,
    deadline: Instant,
}

/// What everybody is told.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Subject {
    /// What is believed of a member.
    Update(Slot),
    /// Whether it stays.
    Intent(Name),
}

/// A command that waits no more.
#[derive(Debug)]
pub(crate) struct Sent {
    pub(crate) id: CommandId,
    pub(crate) subject: Subject,
    /// False if the time was over before.
    pub(crate) complete: bool,
    /// In how many packets it was told.
    pub(crate) packets: u32,
}

impl Gossip {
    /// Whether one more command may wait.
    pub(crate) fn check_awaited(&self) -> Result<(), CommandError> {
        match self.awaited.len() < MAX_COMMANDS {
            true => Ok(()),
            false => Err(CommandError::Busy {
                limit: MAX_COMMANDS,
            }),
        }
    }

    /// Has a command wait until everybody has been told, or the time is over. It does not wait if there
    /// is nobody else.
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
        // One that leaves is no longer live itself.
        let own = members.get(cx.me);
        let live = own.is_some_and(|own| own.state().is_live());
        let others = members.table().live() - usize::from(live);
        (others == 0).then(|| self.end(self.awaited.len() - 1, true, members, cx))
    }

    /// The next command whose message has just been sent as often as it should.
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

    /// The next command whose time is over.
    pub(crate) fn next_timed_out(&mut self, members: &Members, cx: &mut Cx) -> Option<Sent> {
        let late = self.awaited.iter().position(|it| it.deadline <= cx.now);
        let sent = late.map(|index| self.end(index, false, members, cx));
        self.watch_awaited(cx);
        sent
    }

    /// Any command that still waits: this node stops.
    pub(crate) fn next_given_up(&mut self, cx: &mut Cx) -> Option<Sent> {
        if self.awaited.is_empty() {
            return None;
        }
        let Awaited { id, subject, .. } = self.awaited.remove(0);
        self.watch_awaited(cx);
        Some(Sent {
            id,
            complete: false,
            packets: self.packets(&subject).unwrap_or(0),
            subject,
        })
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

    /// In how many packets something was told so far; `None` if that is over.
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
