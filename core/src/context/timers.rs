//! The deadlines of a node, one for each kind of timer.
//!
//! To add a timer, add a [`Timer`], and handle it in `node/tick.rs`.
//! A part with many deadlines of one kind sets the timer to the earliest.

use serde::{Deserialize, Serialize};

use crate::time::Instant;

macro_rules! timers {
    ($($(#[$doc:meta])* $name:ident,)*) => {
        /// The kinds of timer. Timers that are due together fire in this order.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        #[repr(u8)]
        pub(crate) enum Timer { $($(#[$doc])* $name),* }

        const COUNT: usize = [$(Timer::$name),*].len();
        const ALL: [Timer; COUNT] = [$(Timer::$name),*];
    };
}

timers! {
    /// Ping a suspect, or mark it as failed.
    Suspicion,
    /// The direct ping has timed out; start indirect probes.
    ProbeTimeout,
    /// The probe is over.
    ProbeEnd,
    /// Ping a member that has missed a probe, or suspect it.
    Overdue,
    /// Take the next step of a census.
    Census,
    /// Begin the next probe.
    Probe,
    /// Send a nack for an indirect probe.
    Nack,
    /// Expire an indirect probe for a peer.
    HelperProbe,
    /// A stream has timed out.
    Stream,
    /// Send a round of gossip. Stopped while the queues are empty.
    Gossip,
    /// Send a report or a batch of membership updates.
    Batch,
    /// Exchange full state with a random member.
    PushPull,
    /// Dial more seeds of a join, or complete it.
    Join,
    /// Dial lost seeds and failed members.
    Redial,
    /// Reap departed members.
    Reap,
    /// A command's broadcast has timed out.
    Broadcast,
    /// Remove a pruned member.
    Prune,
    /// A query has reached its deadline.
    Query,
    /// Resend a query to members that have not acknowledged it.
    Reminder,
    /// Retransmit a direct message.
    Direct,
    /// A key-value entry expires.
    State,
    /// A link has a packet to send or to retransmit.
    Link,
    /// A budget has grown or a delay has ended, so any link may be due sooner than it had planned.
    Replan,
    /// Send the acks that have waited for data.
    Ack,
    /// Continue a search for a path, or test a direct one.
    Path,
    /// Close a tunnel, or a stream that was kept.
    Tunnel,
    /// Ask for missing events or state changes.
    Gap,
    /// Repair the members without waiting for a probe.
    CatchUp,
    /// Compare checksums without waiting for a probe.
    Compare,
    /// Push a large event to legacy members.
    LargeEvent,
    /// Announce the departure of a leave, or repeat it.
    Depart,
    /// Stop after a leave.
    Stop,
}

const _: () = assert!(COUNT < 64, "there is a bit for each");

/// The deadline of each timer.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(from = "[Instant; COUNT]", into = "[Instant; COUNT]")]
pub(crate) struct Timers {
    due: [Instant; COUNT],
    /// One bit for each running timer, so that the others are skipped.
    running: u64,
    /// The earliest deadline, or a lower bound on it if `stale` is set.
    first: Instant,
    stale: bool,
}

impl Timers {
    pub(crate) const fn new() -> Self {
        Self {
            due: [Instant::FAR_FUTURE; COUNT],
            running: 0,
            first: Instant::FAR_FUTURE,
            stale: false,
        }
    }

    #[inline]
    pub(crate) fn set(&mut self, timer: Timer, at: Instant) {
        let before = core::mem::replace(&mut self.due[timer as usize], at);
        let bit = 1 << timer as u32;
        match at == Instant::FAR_FUTURE {
            true => self.running &= !bit,
            false => self.running |= bit,
        }
        if at <= self.first {
            self.first = at;
            self.stale = false;
        } else if before == self.first {
            self.stale = true;
        }
    }

    /// Sets the timer to the first of many deadlines, or stops it if there is none.
    #[inline]
    pub(crate) fn set_first(&mut self, timer: Timer, first: Option<Instant>) {
        self.set(timer, first.unwrap_or(Instant::FAR_FUTURE));
    }

    /// Sets the timer, unless it is already due earlier.
    pub(crate) fn set_earlier(&mut self, timer: Timer, at: Instant) {
        let before = self.due[timer as usize];
        self.set(timer, at.min(before));
    }

    #[inline]
    pub(crate) fn stop(&mut self, timer: Timer) {
        self.set(timer, Instant::FAR_FUTURE);
    }

    /// Returns the timer's deadline, or the far future if it is stopped.
    pub(crate) const fn at(&self, timer: Timer) -> Instant {
        self.due[timer as usize]
    }

    pub(crate) fn is_set(&self, timer: Timer) -> bool {
        self.at(timer) != Instant::FAR_FUTURE
    }

    /// Stops and returns the first due timer at index `from` or later, with the index to continue
    /// from. Each timer thus fires at most once per tick.
    #[inline]
    pub(crate) fn take_due(&mut self, from: usize, now: Instant) -> Option<(Timer, usize)> {
        let late = self.running(from).find(|it| self.due[*it] <= now)?;
        let timer = ALL[late];
        self.stop(timer);
        Some((timer, late + 1))
    }

    /// Returns the earliest deadline, or the far future if no timer runs.
    #[inline]
    pub(crate) fn first(&mut self) -> Instant {
        if self.stale {
            let due = self.running(0).map(|it| self.due[it]);
            self.first = due.fold(Instant::FAR_FUTURE, Instant::min);
            self.stale = false;
        }
        self.first
    }

    /// Returns the indices of the running timers, starting at `from`.
    #[inline(always)]
    fn running(&self, from: usize) -> impl Iterator<Item = usize> + use<> {
        let mut left = self.running & (u64::MAX << from);
        core::iter::from_fn(move || {
            let next = left.trailing_zeros() as usize;
            left &= left.wrapping_sub(1);
            (next < COUNT).then_some(next)
        })
    }
}

impl From<[Instant; COUNT]> for Timers {
    fn from(due: [Instant; COUNT]) -> Self {
        let mut timers = Self::new();
        for (timer, at) in ALL.into_iter().zip(due) {
            timers.set(timer, at);
        }
        timers
    }
}

impl From<Timers> for [Instant; COUNT] {
    fn from(timers: Timers) -> Self {
        timers.due
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn the_first_deadline_is_that_of_the_earliest_running_timer(
            steps in prop::collection::vec((0..COUNT, 0..4_u8, 0..20_u64), 1..60)
        ) {
            let mut timers = Timers::new();
            let mut now = Instant::ZERO;
            for (timer, step, time) in steps {
                let timer = ALL[timer];
                let at = now + core::time::Duration::from_nanos(time);
                match step {
                    0 => timers.set(timer, at),
                    1 => timers.set_earlier(timer, at),
                    2 => timers.stop(timer),
                    _ => {
                        now = at;
                        let late = |timers: &Timers| {
                            let late = ALL.into_iter().filter(|it| timers.at(*it) <= now);
                            late.collect::<Vec<_>>()
                        };
                        let expected = late(&timers);
                        let mut fired = Vec::new();
                        let mut from = 0;
                        while let Some((timer, next)) = timers.take_due(from, now) {
                            fired.push(timer);
                            from = next;
                        }
                        prop_assert_eq!(fired, expected);
                        prop_assert!(late(&timers).is_empty());
                    }
                }
                let due: Vec<Instant> = ALL.iter().map(|it| timers.at(*it)).collect();
                prop_assert_eq!(Some(timers.first()), due.iter().min().copied());
            }
        }
    }
}
