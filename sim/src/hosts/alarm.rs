//! The timer of a host.

use serf_core::Instant;

use crate::engine::event::Occurrence;
use crate::engine::queue::{Queue, Ticket};

/// A node's deadline, and its single wake-up in the queue.
#[derive(Debug, Clone)]
pub(crate) struct Alarm {
    deadline: Instant,
    queued: Option<Ticket>,
}

impl Default for Alarm {
    fn default() -> Self {
        Self {
            deadline: Instant::FAR_FUTURE,
            queued: None,
        }
    }
}

impl Alarm {
    /// Sets the deadline, and moves the wake-up there.
    #[inline(always)]
    pub(crate) fn set(
        &mut self,
        deadline: Option<Instant>,
        queue: &mut Queue<Occurrence>,
        node: u32,
    ) {
        let before = std::mem::replace(&mut self.deadline, deadline.unwrap_or(Instant::FAR_FUTURE));
        match (self.queued, deadline) {
            (Some(_), Some(at)) if at == before => {}
            (Some(ticket), Some(at)) => queue.move_to(ticket, at.as_nanos()),
            (Some(ticket), None) => {
                queue.remove(ticket);
                self.queued = None;
            }
            (None, Some(at)) => {
                let wake = Occurrence::Wake { node };
                self.queued = Some(queue.push(at.as_nanos(), wake));
            }
            (None, None) => {}
        }
    }

    /// Notes that the wake-up has left the queue.
    pub(crate) fn ring(&mut self) {
        self.queued = None;
    }

    pub(crate) fn deadline(&self) -> Instant {
        self.deadline
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(nanos: u64) -> Option<Instant> {
        Some(Instant::from_nanos(nanos))
    }

    #[test]
    fn one_wake_up_moves_with_the_deadline_and_goes_when_there_is_none() {
        let mut alarm = Alarm::default();
        let mut queue = Queue::default();
        for deadline in [at(100), at(200), at(50), at(50)] {
            alarm.set(deadline, &mut queue, 0);
            assert_eq!(queue.len(), 1);
        }
        assert_eq!(queue.pop_until(u64::MAX).map(|(at, _)| at), Some(50));
        alarm.ring();
        alarm.set(at(50), &mut queue, 0);
        assert_eq!(queue.len(), 1, "none was queued any more");
        alarm.set(None, &mut queue, 0);
        assert_eq!(queue.len(), 0);
        assert_eq!(alarm.deadline(), Instant::FAR_FUTURE);
    }
}
