//! Timers for callers, on the node's clock. A handle works on any runtime, so it has none of its own.

use std::collections::BTreeMap;
use std::time::Duration;

use serf_core::Instant;

use crate::command::Reply;

/// Up to this many cancelled sleepers stay until their deadline.
const MIN_SWEEP: usize = 16;

/// The sleeping callers.
#[derive(Debug, Default)]
pub(crate) struct Sleepers {
    /// By deadline, and then in order of arrival.
    callers: BTreeMap<(Instant, u64), Reply<()>>,
    arrivals: u64,
    /// The number of sleepers at which the cancelled ones are removed.
    sweep_at: usize,
}

impl Sleepers {
    pub(crate) fn set(&mut self, now: Instant, pause: Duration, caller: Reply<()>) {
        if self.callers.len() >= self.sweep_at {
            self.callers.retain(|_, caller| !caller.is_abandoned());
            self.sweep_at = MIN_SWEEP.max(2 * self.callers.len());
        }
        self.arrivals += 1;
        self.callers.insert((now + pause, self.arrivals), caller);
    }

    /// Wakes the callers whose deadline has passed.
    pub(crate) fn fire(&mut self, now: Instant) {
        while let Some(first) = self.callers.first_entry()
            && first.key().0 <= now
        {
            first.remove().send(());
        }
    }

    pub(crate) fn next(&self) -> Option<Instant> {
        self.callers.keys().next().map(|(at, _)| *at)
    }
}
