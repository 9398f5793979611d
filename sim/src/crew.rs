//! Other cores, on which nodes go ahead of the world. All threads of this crate are here.
//!
//! Errands lie on desks in a row. Whoever has nothing to do takes the first that nobody has begun: a worker, or the
//! world while it waits. So all have equally much to do, however long each errand takes and whatever else the
//! machine does. Who did what, and when, has no influence on what errands say.
#![expect(
    clippy::disallowed_methods,
    reason = "the one place that has threads; nothing depends on their timing"
)]

use std::hint;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex};
use std::thread::{self, JoinHandle};

use crate::errand::Errand;

/// Errands that there can be at once.
const DESKS: usize = 256;

/// How often an idle worker looks for something to do before it sleeps.
const LOOKS: usize = 4_000;

/// So many looks take less time than to let another thread have the core.
const KEEPS: usize = 1_000;

#[derive(Debug)]
pub(crate) struct Crew {
    office: Arc<Office>,
    /// How many errands were given, and came back.
    given: usize,
    back: usize,
    workers: Vec<Worker>,
}

#[derive(Debug)]
struct Worker {
    bed: Arc<Apart<AtomicBool>>,
    thread: JoinHandle<()>,
}

/// What workers share with the world.
#[derive(Debug)]
struct Office {
    desks: Vec<Desk>,
    given: Apart<AtomicUsize>,
    /// How many errands somebody has begun.
    begun: Apart<AtomicUsize>,
    over: AtomicBool,
}

#[derive(Debug, Default)]
#[repr(align(128))]
struct Desk {
    errand: Mutex<Option<Errand>>,
    done: AtomicBool,
}

/// Something that shares no cache line with its neighbours, so that no core waits for another one's.
#[derive(Debug, Default)]
#[repr(align(128))]
struct Apart<T>(T);

impl Crew {
    /// So many threads besides the one of the world, or as many as the system grants.
    pub(crate) fn new(workers: usize) -> Self {
        let office = Arc::new(Office {
            desks: (0..DESKS).map(|_| Desk::default()).collect(),
            given: Apart::default(),
            begun: Apart::default(),
            over: AtomicBool::new(false),
        });
        let workers = (0..workers).map_while(|_| Worker::new(&office)).collect();
        Self {
            office,
            given: 0,
            back: 0,
            workers,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.workers.is_empty()
    }

    /// For how many more errands there are desks.
    pub(crate) fn room(&self) -> usize {
        DESKS - (self.given - self.back)
    }

    /// There has to be room for all of them.
    pub(crate) fn give(&mut self, errands: impl ExactSizeIterator<Item = Errand>) {
        let count = errands.len();
        if count == 0 {
            return;
        }
        for errand in errands {
            let desk = self.office.desk(self.given);
            *desk.errand.lock().expect("no errand has failed") = Some(errand);
            self.given += 1;
        }
        self.office.given.0.store(self.given, Ordering::SeqCst);
        let asleep = |it: &&Worker| it.bed.0.load(Ordering::SeqCst);
        for worker in self.workers.iter().filter(asleep).take(count) {
            worker.bed.0.store(false, Ordering::SeqCst);
            worker.thread.thread().unpark();
        }
    }

    /// The first errand that has not come back; there has to be one. Until it is done, the world deals with
    /// others.
    pub(crate) fn take_back(&mut self) -> Errand {
        let desk = self.office.desk(self.back);
        let mut looks = 0;
        while !desk.done.load(Ordering::Acquire) {
            if self.office.work() {
                continue;
            }
            looks += 1;
            pause(looks);
            assert!(
                !desk.errand.is_poisoned(),
                "a node has panicked on another core"
            );
        }
        desk.done.store(false, Ordering::Relaxed);
        self.back += 1;
        let errand = desk.errand.lock().ok().and_then(|mut desk| desk.take());
        errand.expect("what is done is there")
    }
}

impl Worker {
    fn new(office: &Arc<Office>) -> Option<Self> {
        let bed = Arc::default();
        let (its, office) = (Arc::clone(&bed), Arc::clone(office));
        let thread = thread::Builder::new().spawn(move || office.stay(&its));
        Some(Self {
            bed,
            thread: thread.ok()?,
        })
    }
}

impl Drop for Crew {
    fn drop(&mut self) {
        self.office.over.store(true, Ordering::SeqCst);
        for worker in self.workers.drain(..) {
            worker.thread.thread().unpark();
            // If it has panicked, that was told.
            let _ = worker.thread.join();
        }
    }
}

impl Office {
    fn desk(&self, nth: usize) -> &Desk {
        &self.desks[nth % DESKS]
    }

    /// Deals with the first errand that nobody has begun. False if there is none.
    fn work(&self) -> bool {
        let given = self.given.0.load(Ordering::SeqCst);
        let next = |begun| (begun < given).then_some(begun + 1);
        let begun = &self.begun.0;
        let Ok(nth) = begun.fetch_update(Ordering::AcqRel, Ordering::Relaxed, next) else {
            return false;
        };
        let desk = self.desk(nth);
        if let Ok(mut errand) = desk.errand.lock()
            && let Some(errand) = errand.as_mut()
        {
            errand.run();
        }
        desk.done.store(true, Ordering::Release);
        true
    }

    /// What a worker does until there is nothing to do any more.
    fn stay(&self, bed: &Apart<AtomicBool>) {
        let mut looks = 0;
        while !self.over.load(Ordering::SeqCst) {
            if self.work() {
                looks = 0;
            } else if looks < LOOKS {
                looks += 1;
                pause(looks);
            } else {
                bed.0.store(true, Ordering::SeqCst);
                // Perhaps it came just before.
                if !self.work() && !self.over.load(Ordering::SeqCst) {
                    thread::park();
                }
                bed.0.store(false, Ordering::SeqCst);
                looks = 0;
            }
        }
    }
}

/// Between two looks. Whoever is waited for may need this core.
fn pause(looks: usize) {
    match looks > KEEPS {
        true => thread::yield_now(),
        false => hint::spin_loop(),
    }
}
