//! Conservative parallel simulation.
//!
//! No message arrives sooner than the minimum latency after it was sent. A node's first input
//! within that window is therefore in the queue already, and the node can handle it early, as a
//! [`Job`] on another thread. Its actions are applied when the world reaches the time of the input,
//! in the order of a sequential run, so results do not depend on the number of threads.

use std::mem;

use serf_core::Instant;

use super::agenda::Soon;
use super::event::Occurrence;
use super::job::{Input, Job, Output};
use super::thread_pool::ThreadPool;
use super::{Engine, NO_NODE, Progress};
use crate::hosts::Sockets;

/// More threads than this do not help.
const MAX_THREADS: usize = 64;

/// The number of queue entries after which the use of threads is reconsidered.
pub(crate) const ROUND_ENTRIES: u64 = 4_096;

/// Threads help only if the mean input has more bytes than this...
const MIN_BYTES_PER_ENTRY: u64 = 60;

/// ...and the mean window has more entries than this.
const MIN_ENTRIES_PER_WINDOW: u64 = 2;

/// Runs nodes ahead of the world on a thread pool.
#[derive(Debug)]
pub(crate) struct Lookahead {
    pool: ThreadPool,
    /// Jobs that are about to be submitted, with the indices of their nodes.
    batch: Vec<(u32, Job)>,
    spare_outputs: Vec<Output>,
    worthwhile: bool,
}

impl Lookahead {
    /// Returns `None` if there is only the caller's thread.
    pub(crate) fn new(threads: usize) -> Option<Self> {
        let pool = ThreadPool::new(threads.clamp(1, MAX_THREADS) - 1);
        pool.has_workers().then(|| Self {
            pool,
            batch: Vec::new(),
            spare_outputs: Vec::new(),
            worthwhile: false,
        })
    }

    /// Returns `true` if the last round had enough work for several threads.
    pub(crate) fn is_worthwhile(&self) -> bool {
        self.worthwhile
    }

    /// Judges the round that began at `start`. `window` is the lookahead in nanoseconds.
    pub(crate) fn end_round(&mut self, start: (Instant, Progress), engine: &Engine, window: u64) {
        let (before, after) = (start.1, engine.progress());
        let (entries, bytes) = (after.entries - before.entries, after.bytes - before.bytes);
        let nanos = engine.now().since(start.0).as_nanos() as u64;
        // Unit tests are small, but must cover the threads.
        self.worthwhile = cfg!(test)
            || bytes > entries * MIN_BYTES_PER_ENTRY
                && entries * window > nanos * MIN_ENTRIES_PER_WINDOW;
    }

    /// Removes the next entry that is due by `stop`, and advances the time to it. Without `refill`,
    /// only the entries that are in the window already are returned.
    pub(crate) fn pop(&mut self, io: &mut Sockets<'_>, stop: u64, refill: bool) -> Option<Soon> {
        if refill {
            self.fill_window(io, stop.min(io.engine.halt));
        }
        let soon = io.engine.pop_near();
        if soon.is_none() {
            io.engine.agenda.near_until(0);
        }
        soon
    }

    /// Extends the window from the next entry on, and submits jobs for the entries that it gains.
    fn fill_window(&mut self, io: &mut Sockets<'_>, stop: u64) {
        let window = io.network.lookahead();
        let next = match io.engine.agenda.next_near() {
            // Submitting is cheaper in batches, so wait until a quarter of the window is free.
            Some(next) if io.engine.agenda.near_beyond(next) > window / 4 * 3 => return,
            Some(next) => next,
            None => {
                io.engine.agenda.near_until(0);
                let Some((at, occurrence)) = io.engine.agenda.pop_far(stop) else {
                    return;
                };
                add_to_window(io, at, false, occurrence);
                at
            }
        };
        // An operation may have removed the minimum latency.
        if window == 0 {
            return;
        }
        let limit = next.saturating_add(window - 1).min(stop);
        // An operation can affect any node, so the window ends there.
        while !io.engine.agenda.ends_planned() {
            let Some((at, mut occurrence)) = io.engine.agenda.pop_far(limit) else {
                io.engine.agenda.near_until(limit.saturating_add(1));
                break;
            };
            let job = self.job(io, at, &mut occurrence);
            let node = receiver(io, &occurrence);
            add_to_window(io, at, job.is_some(), occurrence);
            self.batch.extend(job.map(|job| (node, job)));
        }
        // A separate loop lets the cache misses overlap.
        for (node, job) in &self.batch {
            io.hosts[*node as usize].incarnation_before_job = job.node.incarnation();
        }
        self.pool.submit(self.batch.drain(..).map(|(_, job)| job));
    }

    /// Moves the entry's node into a job, if the node can handle the entry early.
    fn job(&mut self, io: &mut Sockets<'_>, at: u64, occurrence: &mut Occurrence) -> Option<Job> {
        if self.batch.len() >= self.pool.free_slots() {
            return None;
        }
        let node = receiver(io, occurrence);
        let host = io.hosts.get(node as usize)?;
        if !host.is_reading() || host.cpu.is_some() || io.engine.agenda.is_awaited(node) {
            return None;
        }
        let input = match occurrence {
            Occurrence::Wake { .. } => Input::Tick,
            Occurrence::Datagram { from, payload, .. } => {
                let source = io.directory.source_of(io.hosts, *from as usize);
                Input::Datagram(source, mem::take(payload))
            }
            Occurrence::Segment { connection, to } => io.early_input(*connection, *to, at)?,
            _ => return None,
        };
        let host = &mut io.hosts[node as usize];
        let node = host.node.take()?;
        let mut output = self.spare_outputs.pop().unwrap_or_default();
        if output.spare.is_empty() {
            output.spare.push(io.network.buffers.take());
        }
        Some(Job {
            node,
            input,
            now: host.clock.local(Instant::from_nanos(at)),
            output,
        })
    }

    /// Waits for the job of an entry that has become due, returns the node to its host and accounts
    /// for the input. Returns the node's index and its actions.
    pub(crate) fn finish(&mut self, io: &mut Sockets<'_>, entry: &Occurrence) -> (usize, Output) {
        let job = self.pool.wait_for_oldest();
        let (node, mut output) = (receiver(io, entry) as usize, job.output);
        job.node.warm_cache();
        io.hosts[node].node = Some(job.node);
        match (entry, job.input) {
            (Occurrence::Datagram { from, .. }, Input::Datagram(_, payload)) => {
                io.record_datagram(*from as usize, node, payload.len());
                output.recycle(payload);
            }
            (Occurrence::Segment { connection, to }, input) => {
                io.record_early_input(*connection, *to, &input);
            }
            _ => {
                io.hosts[node].alarm.ring();
                io.record_wake(node);
            }
        }
        (node, output)
    }

    /// Keeps an output whose actions have been applied, for another job.
    pub(crate) fn recycle(&mut self, output: Output) {
        self.spare_outputs.push(output);
    }
}

fn add_to_window(io: &mut Sockets<'_>, at: u64, ahead: bool, occurrence: Occurrence) {
    let node = receiver(io, &occurrence);
    if let Occurrence::Wake { node } = occurrence {
        io.hosts[node as usize].alarm.comes_near();
    }
    io.engine.agenda.bring_near(Soon {
        at,
        node,
        ahead,
        occurrence,
    });
}

/// Returns the node that an entry is for, or [`NO_NODE`].
fn receiver(io: &Sockets<'_>, occurrence: &Occurrence) -> u32 {
    match occurrence {
        Occurrence::Wake { node } | Occurrence::Work { node } => *node,
        Occurrence::Datagram { to, .. } => *to,
        Occurrence::Segment { connection, to } => {
            let node = io.network.streams.node(*connection, *to);
            node.map_or(NO_NODE, |node| node as u32)
        }
        Occurrence::Planned(_) => NO_NODE,
    }
}
