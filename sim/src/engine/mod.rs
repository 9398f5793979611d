//! The discrete-event engine: virtual time, the event queue and the trace.
//!
//! - `event`: queue entries, and the operations that can be scheduled
//! - `queue`: the timing wheel
//! - `lasting`: faults that have a duration and can overlap
//! - `trace`: the hash of a run

pub(crate) mod event;
pub(crate) mod lasting;
pub(crate) mod queue;
pub(crate) mod trace;

use std::time::Duration;

use serf_core::Instant;

use event::{Occurrence, Planned};
use queue::Queue;
use trace::{Entry, Trace};

/// The clock and the event queue of a world.
#[derive(Debug)]
pub(crate) struct Engine {
    now: Instant,
    pub(crate) queue: Queue<Occurrence>,
    pub(crate) trace: Trace,
    /// Set once a check has failed, and until the application has seen its notices. No entry is
    /// processed meanwhile.
    pub(crate) halted: bool,
    /// The number of entries processed.
    pub(crate) steps: u64,
    /// The node whose datagram or segment is being handled.
    sender: Option<usize>,
}

impl Engine {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            now: Instant::ZERO,
            queue: Queue::default(),
            trace: Trace::new(seed),
            halted: false,
            steps: 0,
            sender: None,
        }
    }

    #[inline(always)]
    pub(crate) fn now(&self) -> Instant {
        self.now
    }

    /// Returns the current time in nanoseconds.
    #[inline(always)]
    pub(crate) fn nanos(&self) -> u64 {
        self.now.as_nanos()
    }

    /// Queues an entry `delay` nanoseconds from now.
    #[inline(always)]
    pub(crate) fn push_after(&mut self, delay: u64, occurrence: Occurrence) {
        let at = self.nanos().saturating_add(delay);
        self.queue.push(at, occurrence);
    }

    pub(crate) fn schedule(&mut self, after: Duration, planned: Planned) {
        let at = self.now + after;
        let planned = Occurrence::Planned(Box::new(planned));
        self.queue.push(at.as_nanos(), planned);
    }

    /// Removes the next entry if it is due by `stop`, and advances the time to it.
    #[inline(always)]
    pub(crate) fn pop_until(&mut self, stop: u64) -> Option<Occurrence> {
        if self.halted {
            return None;
        }
        let (at, occurrence) = self.queue.pop_until(stop)?;
        self.now = Instant::from_nanos(at);
        self.steps += 1;
        Some(occurrence)
    }

    /// Advances the time. No entry may be due before `at`.
    pub(crate) fn advance_to(&mut self, at: Instant) {
        self.now = at;
    }

    /// Adds an entry to the trace, at the current time.
    #[inline(always)]
    pub(crate) fn record(&mut self, entry: Entry, node: usize, number: u64) {
        self.trace.add(entry, self.now.as_nanos(), node, number);
    }

    /// Returns the node whose datagram or segment is being handled.
    pub(crate) fn sender(&self) -> Option<usize> {
        self.sender
    }

    #[inline(always)]
    pub(crate) fn set_sender(&mut self, sender: Option<usize>) {
        self.sender = sender;
    }
}
