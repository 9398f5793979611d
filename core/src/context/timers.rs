//! All deadlines of a node: one table, an entry for each kind.
//!
//! A new one is an entry of [`Timer`] above `Stop`, the same in `ALL`, and an arm in [`tick`](super::tick).
//! Who has many deadlines of a kind, one for each suspect for example, enters the first.

use serde::{Deserialize, Serialize};

use crate::time::Instant;

/// What is due. Of several at once, the first here comes first.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[repr(u8)]
pub(crate) enum Timer {
    /// Ping a suspect, or mark it as failed.
    Suspicion,
    /// The probed member has not answered directly: ask helpers.
    ProbeTimeout,
    /// The probe is over.
    ProbeEnd,
    /// Begin the next probe.
    Probe,
    /// Tell somebody that the member it asked about does not answer.
    Nack,
    /// Give up a probe for somebody else.
    HelperProbe,
    /// A stream takes too long.
    Stream,
    /// Send a round of gossip. Off while there is nothing to tell.
    Gossip,
    /// Exchange full state with a random member.
    PushPull,
    /// Try to reach a failed member again.
    Reconnect,
    /// Forget members that are long gone.
    Reap,
    /// Not everybody could be told in time.
    Broadcast,
    /// Forget a member that was to leave.
    Prune,
    /// The time for the answers to a query is over.
    Query,
    /// Ask those by themselves who have not heard a query.
    Reminder,
    /// Send a message to one member again.
    Direct,
    /// A value in the state of a member expires.
    State,
    /// A link has a packet to send or to retransmit.
    Link,
    /// Ask for missing events or state changes.
    Gap,
    /// Tell members of a large event that cannot fetch it.
    LargeEvent,
    /// Stop after a leave. Stays the last: [`COUNT`] relies on it.
    Stop,
}

const COUNT: usize = Timer::Stop as usize + 1;

const _: () = assert!(COUNT < 32, "there is a bit for each");

impl Timer {
    const ALL: [Self; COUNT] = [
        Self::Suspicion,
        Self::ProbeTimeout,
        Self::ProbeEnd,
        Self::Probe,
        Self::Nack,
        Self::HelperProbe,
        Self::Stream,
        Self::Gossip,
        Self::PushPull,
        Self::Reconnect,
        Self::Reap,
        Self::Broadcast,
        Self::Prune,
        Self::Query,
        Self::Reminder,
        Self::Direct,
        Self::State,
        Self::Link,
        Self::Gap,
        Self::LargeEvent,
        Self::Stop,
    ];
}

/// When each timer is due.
#[derive(Debug, Clone, Serialize, Deserialize)]
#[serde(from = "[Instant; COUNT]", into = "[Instant; COUNT]")]
pub(crate) struct Timers {
    due: [Instant; COUNT],
    /// A bit for each that runs: most do not, and need not be looked at.
    running: u32,
    /// The earliest of them, or, if that is `stale`, no later.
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

    /// Sets the timer, unless it is due before that anyway.
    pub(crate) fn set_earlier(&mut self, timer: Timer, at: Instant) {
        let before = self.due[timer as usize];
        self.set(timer, at.min(before));
    }

    #[inline]
    pub(crate) fn stop(&mut self, timer: Timer) {
        self.set(timer, Instant::FAR_FUTURE);
    }

    /// When the timer is due; the far future if it does not run.
    pub(crate) const fn at(&self, timer: Timer) -> Instant {
        self.due[timer as usize]
    }

    pub(crate) fn is_set(&self, timer: Timer) -> bool {
        self.at(timer) != Instant::FAR_FUTURE
    }

    /// Stops the first timer that is due, of those from `from` on, and answers which one it is, and
    /// where to go on. So each fires once in a tick, however long what it does takes.
    #[inline]
    pub(crate) fn take_due(&mut self, from: usize, now: Instant) -> Option<(Timer, usize)> {
        let late = self.running(from).find(|it| self.due[*it] <= now)?;
        let timer = Timer::ALL[late];
        self.stop(timer);
        Some((timer, late + 1))
    }

    /// When the first timer is due; the far future if none runs.
    #[inline]
    pub(crate) fn first(&mut self) -> Instant {
        if self.stale {
            let due = self.running(0).map(|it| self.due[it]);
            self.first = due.fold(Instant::FAR_FUTURE, Instant::min);
            self.stale = false;
        }
        self.first
    }

    /// The places of those that run, of those from `from` on.
    #[inline(always)]
    fn running(&self, from: usize) -> impl Iterator<Item = usize> + use<> {
        let mut left = self.running & (u32::MAX << from);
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
        for (timer, at) in Timer::ALL.into_iter().zip(due) {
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
        fn the_first_is_the_earliest_of_those_that_run(
            steps in prop::collection::vec((0..COUNT, 0..4_u8, 0..20_u64), 1..60)
        ) {
            let mut timers = Timers::new();
            let mut now = Instant::ZERO;
            for (timer, step, time) in steps {
                let (timer, at) = (Timer::ALL[timer], now + core::time::Duration::from_nanos(time));
                match step {
                    0 => timers.set(timer, at),
                    1 => timers.set_earlier(timer, at),
                    2 => timers.stop(timer),
                    _ => {
                        now = at;
                        let late = |timers: &Timers| {
                            let late = Timer::ALL.into_iter().filter(|it| timers.at(*it) <= now);
                            late.collect::<Vec<_>>()
                        };
                        let expected = late(&timers);
                        let (mut fired, mut from) = (Vec::new(), 0);
                        while let Some((timer, next)) = timers.take_due(from, now) {
                            fired.push(timer);
                            from = next;
                        }
                        prop_assert_eq!(fired, expected);
                        prop_assert!(late(&timers).is_empty());
                    }
                }
                let due: Vec<Instant> = Timer::ALL.iter().map(|it| timers.at(*it)).collect();
                prop_assert_eq!(Some(timers.first()), due.iter().min().copied());
            }
        }
    }

    #[test]
    fn each_entry_has_its_place() {
        for (place, timer) in Timer::ALL.into_iter().enumerate() {
            assert_eq!(timer as usize, place);
        }
    }
}
