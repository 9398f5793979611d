//! The discrete-event engine: virtual time, the event queue and the trace.
//!
//! - `event`: queue entries, and the operations that can be scheduled
//! - `queue`, `agenda`: the timing wheel, and the lookahead window in front of it
//! - `lasting`: faults that have a duration and can overlap
//! - `rng`, `trace`: seeded randomness, and the hash of a run
//! - `lookahead`, `job`, `thread_pool`: running nodes on several cores

pub(crate) mod agenda;
pub(crate) mod event;
pub(crate) mod job;
pub(crate) mod lasting;
pub(crate) mod lookahead;
pub(crate) mod queue;
pub(crate) mod rng;
mod thread_pool;
pub(crate) mod trace;

use std::time::Duration;

use serf_core::Instant;

use agenda::{Agenda, Soon};
use event::{Occurrence, Planned};
use trace::{Entry, Trace};

/// The node index of a queue entry that concerns no single node.
pub(crate) const NO_NODE: u32 = u32::MAX;

/// The clock and the event queue of a world.
#[derive(Debug)]
pub(crate) struct Engine {
    now: Instant,
    pub(crate) agenda: Agenda,
    pub(crate) trace: Trace,
    /// Entries after this time are never processed.
    halt: u64,
    progress: Progress,
    /// The node whose datagram or segment is being handled, or [`NO_NODE`].
    sender: u32,
}

/// The work done since the world started.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Progress {
    /// Queue entries processed.
    pub(crate) entries: u64,
    /// Bytes passed to nodes.
    pub(crate) bytes: u64,
}

impl Engine {
    pub(crate) fn new(seed: u64) -> Self {
        Self {
            now: Instant::ZERO,
            agenda: Agenda::default(),
            trace: Trace::new(seed),
            halt: u64::MAX,
            progress: Progress::default(),
            sender: NO_NODE,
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

    pub(crate) fn progress(&self) -> Progress {
        self.progress
    }

    /// Queues an entry for `node`, `delay` nanoseconds from now.
    #[inline(always)]
    pub(crate) fn push_after(&mut self, delay: u64, node: u32, occurrence: Occurrence) {
        let at = self.nanos().saturating_add(delay);
        self.agenda.push(at, node, occurrence);
    }

    /// Queues an operation.
    pub(crate) fn schedule(&mut self, after: Duration, planned: Planned) {
        let (at, planned) = (self.now + after, Occurrence::Planned(Box::new(planned)));
        self.agenda.push(at.as_nanos(), NO_NODE, planned);
    }

    /// Removes the next entry if it is due by `stop`, and advances the time to it.
    #[inline(always)]
    pub(crate) fn pop_until(&mut self, stop: u64) -> Option<Occurrence> {
        let (at, occurrence) = self.agenda.pop_until(stop.min(self.halt))?;
        self.step_to(at);
        Some(occurrence)
    }

    /// Like [`Engine::pop_until`], for the entries in the lookahead window.
    fn pop_near(&mut self) -> Option<Soon> {
        let soon = self.agenda.pop_near()?;
        self.step_to(soon.at);
        Some(soon)
    }

    #[inline(always)]
    fn step_to(&mut self, at: u64) {
        self.now = Instant::from_nanos(at);
        self.progress.entries += 1;
    }

    /// Advances the time. No entry may be due before `at`.
    pub(crate) fn advance_to(&mut self, at: Instant) {
        self.now = at;
    }

    /// Stops the world for good within `nanos` nanoseconds.
    pub(crate) fn halt_within(&mut self, nanos: u64) {
        self.halt = (self.nanos() + nanos).saturating_sub(1);
    }

    /// Adds an entry to the trace, at the current time.
    #[inline(always)]
    pub(crate) fn record(&mut self, entry: Entry, node: usize, number: u64) {
        self.trace.add(entry, self.now.as_nanos(), node, number);
    }

    #[inline(always)]
    pub(crate) fn count_received(&mut self, bytes: usize) {
        self.progress.bytes += bytes as u64;
    }

    /// Returns the node whose datagram or segment is being handled.
    pub(crate) fn sender(&self) -> Option<usize> {
        (self.sender != NO_NODE).then_some(self.sender as usize)
    }

    #[inline(always)]
    pub(crate) fn set_sender(&mut self, sender: Option<usize>) {
        self.sender = sender.map_or(NO_NODE, |node| node as u32);
    }
}
