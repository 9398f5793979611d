//! The thread pool for [jobs](Job). It holds all threads of this crate.
//!
//! Jobs are stored in a ring buffer. An idle thread, whether a worker or the waiting caller, takes
//! the oldest job that has not been started. Jobs are returned in the order of submission, so
//! scheduling has no effect on results.
#![expect(
    clippy::disallowed_methods,
    reason = "the one place that has threads; nothing depends on their timing"
)]

use std::hint;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};

use super::job::Job;

/// The capacity of the ring buffer.
const SLOTS: usize = 256;

/// How often an idle worker polls for a job before it parks.
const POLLS_BEFORE_PARK: usize = 4_000;

/// How often a thread spins before it yields. This takes less time than a context switch.
const POLLS_BEFORE_YIELD: usize = 1_000;

#[derive(Debug)]
pub(super) struct ThreadPool {
    shared: Arc<Shared>,
    submitted: usize,
    returned: usize,
    workers: Vec<Worker>,
}

#[derive(Debug)]
struct Worker {
    parked: Arc<CachePadded<AtomicBool>>,
    thread: JoinHandle<()>,
}

#[derive(Debug)]
struct Shared {
    slots: Vec<Slot>,
    submitted: CachePadded<AtomicUsize>,
    started: CachePadded<AtomicUsize>,
    shutdown: AtomicBool,
}

#[derive(Debug, Default)]
#[repr(align(128))]
struct Slot {
    job: Mutex<Option<Job>>,
    done: AtomicBool,
}

/// Prevents false sharing.
#[derive(Debug, Default)]
#[repr(align(128))]
struct CachePadded<T>(T);

impl ThreadPool {
    /// Starts `workers` threads, or as many as the system allows.
    pub(super) fn new(workers: usize) -> Self {
        let shared = Arc::new(Shared {
            slots: (0..SLOTS).map(|_| Slot::default()).collect(),
            submitted: CachePadded::default(),
            started: CachePadded::default(),
            shutdown: AtomicBool::new(false),
        });
        let workers = (0..workers).map_while(|_| Worker::spawn(&shared)).collect();
        Self {
            shared,
            submitted: 0,
            returned: 0,
            workers,
        }
    }

    pub(super) fn has_workers(&self) -> bool {
        !self.workers.is_empty()
    }

    pub(super) fn free_slots(&self) -> usize {
        SLOTS - (self.submitted - self.returned)
    }

    /// Submits jobs, at most one per [free slot](Self::free_slots).
    pub(super) fn submit(&mut self, jobs: impl ExactSizeIterator<Item = Job>) {
        let count = jobs.len();
        if count == 0 {
            return;
        }
        for job in jobs {
            let slot = self.shared.slot(self.submitted);
            *slot.job.lock().expect("no job has panicked") = Some(job);
            self.submitted += 1;
        }
        let submitted = &self.shared.submitted.0;
        submitted.store(self.submitted, Ordering::SeqCst);
        let is_parked = |worker: &&Worker| worker.parked.0.load(Ordering::SeqCst);
        for worker in self.workers.iter().filter(is_parked).take(count) {
            worker.parked.0.store(false, Ordering::SeqCst);
            worker.thread.thread().unpark();
        }
    }

    /// Returns the oldest outstanding job, which must exist. Runs other jobs until it is done.
    pub(super) fn wait_for_oldest(&mut self) -> Job {
        let slot = self.shared.slot(self.returned);
        let mut polls = 0;
        while !slot.done.load(Ordering::Acquire) {
            if self.shared.run_next() {
                continue;
            }
            polls += 1;
            back_off(polls);
            assert!(
                !slot.job.is_poisoned(),
                "a node has panicked on another core"
            );
        }
        slot.done.store(false, Ordering::Relaxed);
        self.returned += 1;
        let job = slot.job.lock().ok().and_then(|mut job| job.take());
        job.expect("a finished job stays in its slot")
    }
}

impl Worker {
    fn spawn(shared: &Arc<Shared>) -> Option<Self> {
        let parked = Arc::default();
        let (flag, shared) = (Arc::clone(&parked), Arc::clone(shared));
        let thread = thread::Builder::new().spawn(move || shared.work(&flag));
        Some(Self {
            parked,
            thread: thread.ok()?,
        })
    }
}

impl Drop for ThreadPool {
    fn drop(&mut self) {
        self.shared.shutdown.store(true, Ordering::SeqCst);
        for worker in self.workers.drain(..) {
            worker.thread.thread().unpark();
            // A panic has been reported already.
            let _ = worker.thread.join();
        }
    }
}

impl Shared {
    fn slot(&self, nth: usize) -> &Slot {
        &self.slots[nth % SLOTS]
    }

    /// Runs the oldest job that has not been started. Returns `false` if there is none.
    fn run_next(&self) -> bool {
        let submitted = self.submitted.0.load(Ordering::SeqCst);
        let next = |started| (started < submitted).then_some(started + 1);
        let started = &self.started.0;
        let Ok(nth) = started.fetch_update(Ordering::AcqRel, Ordering::Relaxed, next) else {
            return false;
        };
        let slot = self.slot(nth);
        if let Ok(mut job) = slot.job.lock()
            && let Some(job) = job.as_mut()
        {
            job.run();
        }
        slot.done.store(true, Ordering::Release);
        true
    }

    /// The main loop of a worker.
    fn work(&self, parked: &CachePadded<AtomicBool>) {
        let mut polls = 0;
        while !self.shutdown.load(Ordering::SeqCst) {
            if self.run_next() {
                polls = 0;
            } else if polls < POLLS_BEFORE_PARK {
                polls += 1;
                back_off(polls);
            } else {
                parked.0.store(true, Ordering::SeqCst);
                // A job may have been submitted before the flag was set.
                if !self.run_next() && !self.shutdown.load(Ordering::SeqCst) {
                    thread::park();
                }
                parked.0.store(false, Ordering::SeqCst);
                polls = 0;
            }
        }
    }
}

/// Waits between two polls. The thread that is waited for may need this core.
fn back_off(polls: usize) {
    if polls > POLLS_BEFORE_YIELD {
        thread::yield_now();
    } else {
        hint::spin_loop();
    }
}
