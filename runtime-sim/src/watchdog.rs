//! Notices a node that never yields.
//!
//! All nodes of a run share its thread, and nothing can make a blocked thread return. So another thread watches all
//! runs, and ends the test binary with the seed and the node.

use std::cell::{Cell, RefCell};
use std::io::{self, Write as _};
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex, MutexGuard, Once, PoisonError};
use std::time::Duration;
use std::{process, thread};

use serf_sim::Instant;

/// How long a node may keep the thread, unless the test sets that.
pub(crate) const YIELD_LIMIT: Duration = Duration::from_secs(30);

/// The watchdog counts its own turns instead of reading a clock, so time in a debugger does not count.
const TURN: Duration = Duration::from_millis(100);

/// That of a test binary in which a test has failed.
const EXIT_CODE: i32 = 101;

/// Stands for the simulator's own code, and for the test's.
const NO_NODE: usize = usize::MAX;

static RUNS: Mutex<Vec<Run>> = Mutex::new(Vec::new());

thread_local! {
    /// It has no destructor to register before its first use, which an allocator may make.
    static RUNNING: Cell<Option<usize>> = const { Cell::new(None) };
    static PULSE: RefCell<Option<Arc<Pulse>>> = const { RefCell::new(None) };
}

/// What a run's thread shows to the watchdog.
struct Pulse {
    steps: AtomicU64,
    node: AtomicUsize,
    /// The simulated time in nanoseconds.
    now: AtomicU64,
}

/// How a run is described if it hangs.
pub(crate) struct Subject {
    pub(crate) seed: u64,
    /// By node index.
    pub(crate) names: Vec<String>,
    /// The shell command that repeats it.
    pub(crate) command: String,
    pub(crate) limit: Duration,
}

struct Run {
    subject: Subject,
    pulse: Arc<Pulse>,
    /// The steps at the watchdog's last turn, and for how long that number has not changed.
    steps: u64,
    stalled_for: Duration,
}

/// Records that this thread goes on with the code of a node, or with other code.
pub(crate) fn step(node: Option<usize>, now: Instant) {
    RUNNING.set(node);
    PULSE.with_borrow(|pulse| {
        if let Some(pulse) = pulse {
            // Only this thread writes, which spares it an atomic addition.
            pulse.steps.store(pulse.steps.load(Relaxed) + 1, Relaxed);
            pulse.node.store(node.unwrap_or(NO_NODE), Relaxed);
            pulse.now.store(now.as_nanos(), Relaxed);
        }
    });
}

/// Returns the index of the node whose code this thread runs.
pub(crate) fn running_node() -> Option<usize> {
    RUNNING.get()
}

/// Has this thread's run watched, until it is dropped.
pub(crate) struct Watched {
    pulse: Arc<Pulse>,
    outer: Option<Arc<Pulse>>,
}

impl Watched {
    /// The first call starts the watchdog's thread.
    pub(crate) fn start(subject: Subject) -> Self {
        static WATCHDOG: Once = Once::new();
        WATCHDOG.call_once(|| {
            let builder = thread::Builder::new().name("serf-watchdog".to_owned());
            let spawned = builder.spawn(watch);
            spawned.unwrap_or_else(|error| panic!("cannot start the watchdog's thread: {error}"));
        });
        let pulse = Arc::new(Pulse {
            steps: AtomicU64::new(0),
            node: AtomicUsize::new(NO_NODE),
            now: AtomicU64::new(0),
        });
        runs().push(Run {
            subject,
            pulse: Arc::clone(&pulse),
            steps: 0,
            stalled_for: Duration::ZERO,
        });
        RUNNING.set(None);
        let outer = PULSE.replace(Some(Arc::clone(&pulse)));
        Self { pulse, outer }
    }
}

impl Drop for Watched {
    fn drop(&mut self) {
        RUNNING.set(None);
        PULSE.set(self.outer.take());
        runs().retain(|run| !Arc::ptr_eq(&run.pulse, &self.pulse));
    }
}

fn runs() -> MutexGuard<'static, Vec<Run>> {
    RUNS.lock().unwrap_or_else(PoisonError::into_inner)
}

fn watch() {
    loop {
        thread::sleep(TURN);
        if let Some(failure) = runs().iter_mut().find_map(Run::check) {
            // The test harness would keep the output of `eprintln`, and never print it.
            let _ = writeln!(io::stderr(), "{failure}");
            process::exit(EXIT_CODE);
        }
    }
}

impl Run {
    /// Returns the failure once one step of a node has lasted for the limit.
    fn check(&mut self) -> Option<String> {
        let steps = self.pulse.steps.load(Relaxed);
        let has_moved = std::mem::replace(&mut self.steps, steps) != steps;
        self.stalled_for = if has_moved {
            Duration::ZERO
        } else {
            self.stalled_for + TURN
        };
        let Subject {
            seed,
            names,
            command,
            limit,
        } = &self.subject;
        let name = names.get(self.pulse.node.load(Relaxed))?;
        let seconds = Duration::from_nanos(self.pulse.now.load(Relaxed)).as_secs_f64();
        (self.stalled_for > *limit).then(|| {
            format!(
                "\nerror: seed {seed}, at {seconds:.9}s: every node yields: {name} has kept the \
                 simulator's thread for {limit:?} of real time\n\
                 It is deadlocked, loops without an `.await`, or blocks on a lock, a channel or a \
                 clock of the standard library. The work of `spawn_blocking` runs on the same thread. \
                 If it is only slow, raise `Simulation::yield_limit`.\n\
                 repeat it with: {command}\n\
                 A blocked thread cannot be stopped, so this ends the test binary."
            )
        })
    }
}
