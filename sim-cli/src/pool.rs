//! Runs simulations in parallel.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Mutex, OnceLock, mpsc};
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use serf_sim::chronicle::Chain;
use serf_sim::scenario::{Report, Trial, Wrong};

use crate::{BadInput, interrupt};

/// What a seed that panics has violated.
pub(crate) const NO_PANIC: &str = "nothing panics";

/// How many jobs may start beyond the oldest unfinished one. This bounds the results that wait for it.
const WINDOW: u64 = 4_096;

/// Limits on parallelism and wall-clock time.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Limits {
    pub(crate) jobs: usize,
    pub(crate) budget: Option<Duration>,
}

fn cores() -> usize {
    std::thread::available_parallelism().map_or(1, usize::from)
}

impl Limits {
    /// Creates limits. `jobs` defaults to the number of cores.
    pub(crate) fn new(jobs: Option<usize>, budget: Option<Duration>) -> Self {
        Self {
            jobs: jobs.unwrap_or_else(cores).max(1),
            budget,
        }
    }
}

/// Runs `count` simulations, and passes their reports to `take` in order. `job` returns the scenario and
/// the seed for an index. Returns `false` if a signal or the budget stopped it early, which abandons the
/// runs in progress.
pub(crate) fn run_all(
    count: u64,
    limits: Limits,
    job: impl Fn(u64) -> Result<(Trial, u64), BadInput> + Sync,
    mut take: impl FnMut(u64, &Trial, Report),
) -> Result<bool, BadInput> {
    run_explained(count, limits, false, job, |nth, trial, report, _| {
        take(nth, trial, report)
    })
}

/// Like [`run_all`]. With `explains`, a seed that fails runs again, for its chain of messages.
pub(crate) fn run_explained(
    count: u64,
    limits: Limits,
    explains: bool,
    job: impl Fn(u64) -> Result<(Trial, u64), BadInput> + Sync,
    mut take: impl FnMut(u64, &Trial, Report, Option<Chain>),
) -> Result<bool, BadInput> {
    let invalid = OnceLock::new();
    let run = |nth, stop: &Stop<'_>| {
        let (scenario, seed) = job(nth).map_err(|error| invalid.set(error)).ok()?;
        let (report, chain) = guarded(&scenario, seed, explains, stop);
        (!report.stopped || report.failure.is_some()).then_some((scenario, report, chain))
    };
    let all = spread(count, limits, run, |bar, nth, (scenario, report, chain)| {
        if let Some(wrong) = &report.failure {
            bar.set_message(format!("seed {}: {}", report.seed, wrong.expected));
        }
        // Keep output from mixing with the progress bar.
        bar.suspend(|| take(nth, &scenario, report, chain));
    });
    invalid.into_inner().map_or(Ok(all), Err)
}

/// Returns `true` when the work should stop.
pub(crate) type Stop<'a> = dyn Fn() -> bool + Sync + 'a;

/// Like [`run_all`], for any job. A job that returns `None` has stopped, and stops all others.
pub(crate) fn spread<R: Send>(
    count: u64,
    limits: Limits,
    run: impl Fn(u64, &Stop<'_>) -> Option<R> + Sync,
    take: impl FnMut(&ProgressBar, u64, R),
) -> bool {
    let bar = ProgressBar::new(count);
    bar.set_style(
        ProgressStyle::with_template("{pos} of {len} {wide_bar} {eta} {msg}")
            .expect("the template is valid"),
    );
    let is_complete = spread_with(&bar, count, limits, run, take);
    bar.finish_and_clear();
    is_complete
}

/// Like [`spread`], for work that is only a part of what a progress bar shows.
pub(crate) fn spread_with<R: Send>(
    bar: &ProgressBar,
    count: u64,
    limits: Limits,
    run: impl Fn(u64, &Stop<'_>) -> Option<R> + Sync,
    mut take: impl FnMut(&ProgressBar, u64, R),
) -> bool {
    // The results wait here, so that the threads and their channel are compiled only once.
    let results = Mutex::new(BTreeMap::new());
    let results = || results.lock().expect("nothing panics under this lock");
    let run = |nth, stop: &Stop<'_>| {
        let Some(result) = run(nth, stop) else {
            return false;
        };
        results().insert(nth, result);
        true
    };
    let mut take = |nth| {
        let result = results().remove(&nth).expect("the job is complete");
        take(bar, nth, result);
    };
    schedule(bar, count, limits, &run, &mut take)
}

/// Runs jobs on threads, and calls `take` in order for each that `run` has completed.
fn schedule(
    bar: &ProgressBar,
    count: u64,
    limits: Limits,
    run: &(dyn Fn(u64, &Stop<'_>) -> bool + Sync),
    take: &mut dyn FnMut(u64),
) -> bool {
    interrupt::watch();
    let next = AtomicU64::new(0);
    let taken = AtomicU64::new(0);
    let over = AtomicBool::new(false);
    let start = Instant::now();
    let stop = || {
        let late = limits.budget.is_some_and(|budget| start.elapsed() > budget);
        over.fetch_or(late, Ordering::Relaxed) || late || interrupt::requested()
    };
    let work = |results: mpsc::Sender<_>| {
        loop {
            let nth = next.fetch_add(1, Ordering::Relaxed);
            while nth < count && nth - taken.load(Ordering::Relaxed) > WINDOW && !stop() {
                std::thread::sleep(Duration::from_millis(1));
            }
            if nth >= count || stop() {
                return;
            }
            // A job that panics must not leave the others waiting for its result.
            let result = catch_unwind(AssertUnwindSafe(|| run(nth, &stop)));
            over.fetch_or(!matches!(result, Ok(true)), Ordering::Relaxed);
            let result = result.unwrap_or_else(|panic| resume_unwind(panic));
            if results.send((nth, result)).is_err() {
                return;
            }
        }
    };
    let mut complete = 0;
    std::thread::scope(|scope| {
        let (sender, reports) = mpsc::channel();
        for _ in 0..count.min(limits.jobs as u64) {
            let sender = sender.clone();
            let work = &work;
            let worker = std::thread::Builder::new().spawn_scoped(scope, move || work(sender));
            if let Err(error) = worker {
                errln!("warning: running fewer than {} jobs: {error}", limits.jobs);
                break;
            }
        }
        drop(sender);
        let mut take = |nth, is_complete: bool| {
            if is_complete {
                complete += 1;
                take(nth);
            }
        };
        // Reorder the results, so that the output is deterministic.
        let mut early = BTreeMap::new();
        let mut next = 0;
        for (nth, result) in reports {
            bar.inc(1);
            early.insert(nth, result);
            while let Some(result) = early.remove(&next) {
                take(next, result);
                next += 1;
                taken.store(next, Ordering::Relaxed);
            }
        }
        for (nth, result) in early {
            take(nth, result);
        }
    });
    complete == count
}

thread_local! {
    /// The seed that this thread is running.
    static SEED: Cell<Option<u64>> = const { Cell::new(None) };
}

/// Installs a hook that reports the failing seed if a panic aborts the process, as in release
/// builds. `repeat` returns the command that reproduces it.
pub(crate) fn name_panics(repeat: impl Fn(u64) -> String + Send + Sync + 'static) {
    let before = std::panic::take_hook();
    std::panic::set_hook(Box::new(move |info| {
        before(info);
        if let (Some(seed), true) = (SEED.get(), cfg!(panic = "abort")) {
            let again = repeat(seed);
            errln!("seed {seed}: nothing panics; repeat it: {again}");
            errln!("this build aborts on the first panic");
            std::process::exit(1);
        }
    }));
}

/// Runs one seed, and turns an unwinding panic into a failure of that seed.
pub(crate) fn guarded(
    scenario: &Trial,
    seed: u64,
    explains: bool,
    stop: &Stop<'_>,
) -> (Report, Option<Chain>) {
    SEED.set(Some(seed));
    let run = || {
        let (report, world) = scenario.run_observed(seed, Vec::new(), &mut |_| !stop());
        let failed = (explains && report.failure.is_some()).then_some(world);
        let chain =
            failed.and_then(|world| scenario.model().explain(&report, world, &mut || !stop()));
        (report, chain)
    };
    catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|cause| {
        let text = cause.downcast_ref::<String>().cloned();
        let text = text.or_else(|| cause.downcast_ref::<&str>().map(|it| (*it).to_owned()));
        let report = Report {
            seed,
            nodes: scenario.cluster.nodes,
            failure: Some(Wrong {
                expected: NO_PANIC.to_owned(),
                found: text.unwrap_or_else(|| "a panic without a message".to_owned()),
                at: 0.0,
            }),
            ..Report::default()
        };
        (report, None)
    })
}
