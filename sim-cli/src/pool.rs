//! Runs simulations in parallel.

use std::cell::Cell;
use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::sync::mpsc;
use std::time::{Duration, Instant};

use indicatif::{ProgressBar, ProgressStyle};
use serf_sim::scenario::{Report, Trial, Wrong};

use crate::interrupt;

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

/// Runs all scenarios and passes the reports to `take` in input order. Returns `false` if Ctrl-C or
/// the budget stopped it early, which abandons the runs in progress.
pub(crate) fn run_all(
    work: &[(Trial, u64)],
    limits: Limits,
    mut take: impl FnMut(usize, Report),
) -> bool {
    let run = |(scenario, seed): &(Trial, u64), stop: &Stop<'_>| {
        let report = guarded(scenario, *seed, stop);
        (!report.stopped).then_some(report)
    };
    spread(work, limits, run, |bar, nth, report| {
        if let Some(wrong) = &report.failure {
            bar.set_message(format!("seed {}: {}", report.seed, wrong.expected));
        }
        // Keep output from mixing with the progress bar.
        bar.suspend(|| take(nth, report));
    })
}

/// Returns `true` when the work should stop.
pub(crate) type Stop<'a> = dyn Fn() -> bool + Sync + 'a;

/// Like [`run_all`], for any job. A job returns `None` if it was stopped.
pub(crate) fn spread<W: Sync, R: Send>(
    work: &[W],
    limits: Limits,
    run: impl Fn(&W, &Stop<'_>) -> Option<R> + Sync,
    mut take: impl FnMut(&ProgressBar, usize, R),
) -> bool {
    interrupt::watch();
    let (next, over, start) = (AtomicUsize::new(0), AtomicBool::new(false), Instant::now());
    let stop = || {
        let late = limits.budget.is_some_and(|budget| start.elapsed() > budget);
        over.fetch_or(late, Ordering::Relaxed) || late || interrupt::requested()
    };
    let bar = ProgressBar::new(work.len() as u64);
    bar.set_style(
        ProgressStyle::with_template("{pos} of {len} {wide_bar} {eta} {msg}")
            .expect("the template is valid"),
    );
    let mut complete = 0;
    std::thread::scope(|scope| {
        let (sender, reports) = mpsc::channel();
        for _ in 0..limits.jobs.min(work.len()) {
            let (sender, next, stop, run) = (sender.clone(), &next, &stop, &run);
            scope.spawn(move || {
                loop {
                    let nth = next.fetch_add(1, Ordering::Relaxed);
                    let Some(work) = work.get(nth).filter(|_| !stop()) else {
                        return;
                    };
                    if sender.send((nth, run(work, stop))).is_err() {
                        return;
                    }
                }
            });
        }
        drop(sender);
        let mut take = |nth, result: Option<R>| {
            if let Some(result) = result {
                complete += 1;
                take(&bar, nth, result);
            }
        };
        // Reorder the results, so that the output is deterministic.
        let (mut early, mut next) = (BTreeMap::new(), 0);
        for (nth, result) in reports {
            bar.inc(1);
            early.insert(nth, result);
            while let Some(result) = early.remove(&next) {
                take(next, result);
                next += 1;
            }
        }
        for (nth, result) in early {
            take(nth, result);
        }
    });
    bar.finish_and_clear();
    complete == work.len()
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
fn guarded(scenario: &Trial, seed: u64, stop: &Stop<'_>) -> Report {
    SEED.set(Some(seed));
    let run = || scenario.run_observed(seed, Vec::new(), &mut |_| !stop()).0;
    std::panic::catch_unwind(AssertUnwindSafe(run)).unwrap_or_else(|cause| {
        let text = cause.downcast_ref::<String>().cloned();
        let text = text.or_else(|| cause.downcast_ref::<&str>().map(|it| (*it).to_owned()));
        Report {
            seed,
            nodes: scenario.cluster.nodes,
            failure: Some(Wrong {
                expected: "nothing panics".to_owned(),
                found: text.unwrap_or_else(|| "a panic without a message".to_owned()),
                at: 0.0,
            }),
            ..Report::default()
        }
    })
}
