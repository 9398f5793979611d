//! A tokio runtime whose clock and tasks move only when it is told.
//!
//! A paused runtime advances its clock whenever it parks, so this one parks only to find its next timer. It runs one task at a time, and
//! between two the future in `block_on` looks whether any are left.

use std::future::poll_fn;
use std::ops::ControlFlow;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll, Wake, Waker};
use std::time::Duration;

use futures_lite::future::yield_now;
use serf_runtime::hosted::SimulatedStore;
use serf_runtime::testing::panics::{self, Watch};
use tokio::runtime::{Builder, Runtime, RuntimeMetrics};
use tokio::time::Instant;

use super::timers::{Timers, Waiter};
use crate::Result;
use crate::executor::{LocalFuture, Trouble};
use crate::log::timeline;
use crate::process::HostClocks;
use crate::wakers::Wakeup;

/// The tasks that can run in one instant.
const MOST_STEPS: u32 = 1_000_000;

const BLOCKING: &str = "has used tokio's pool of threads: use `serf_io::fs` for files, `serf_io::net` for \
    names, and `serf_io::task::spawn_blocking` for other work";

const REAL_IO: &str = "; a simulated node has no real I/O: use `serf_io::net` for sockets, without \
    `from_std`, and `serf_io::signal` or `Handle::stop_requested` for signals";

const ONE_THREAD: &str = "; a simulated node has one thread, which also runs the work of `spawn_blocking` \
    and must not block: use `tokio::spawn` and `.await`";

/// Words in the panics of tokio, and what to add to them.
const ADVICE: [(&str, &str); 6] = [
    ("IO is disabled", REAL_IO),
    ("signal driver", REAL_IO),
    ("Cannot block the current thread", ONE_THREAD),
    ("Cannot start a runtime", ONE_THREAD),
    ("can call blocking only", ONE_THREAD),
    ("cannot call `block_in_place`", ONE_THREAD),
];

/// The waker of `main`.
struct MainWaker {
    is_woken: AtomicBool,
    runtime: Arc<Wakeup>,
}

impl Wake for MainWaker {
    fn wake(self: Arc<Self>) {
        self.is_woken.store(true, Relaxed);
        self.runtime.wake_by_ref();
    }
}

/// A task that marks the end of tokio's queue. If it runs right after it was queued, the queue was empty.
#[derive(Default)]
struct Marker {
    waker: OnceLock<Waker>,
    has_run: AtomicBool,
}

impl Marker {
    async fn run(self: Arc<Self>) {
        poll_fn(|cx| {
            self.waker.get_or_init(|| cx.waker().clone());
            self.has_run.store(true, Relaxed);
            Poll::Pending
        })
        .await
    }

    /// Returns `false` if it is still in the queue.
    fn enqueue(&self) -> bool {
        let is_new = self.has_run.swap(false, Relaxed);
        if let Some(waker) = self.waker.get().filter(|_| is_new) {
            waker.wake_by_ref();
        }
        is_new
    }
}

/// Returns `true` if tokio says that no task is ready, which spares an idle runtime the [`Marker`]. Only its unstable
/// metrics can.
#[cfg_attr(not(tokio_unstable), expect(unused_variables))]
fn is_surely_idle(metrics: &RuntimeMetrics) -> bool {
    #[cfg(tokio_unstable)]
    return metrics.worker_local_queue_depth(0) == 0 && metrics.global_queue_depth() == 0;
    #[cfg(not(tokio_unstable))]
    false
}

/// How a run of the tasks has ended.
pub(super) enum Stop {
    Idle { has_worked: bool },
    Ended(Result<(), Trouble>),
}

/// The tasks of a runtime.
struct Tasks {
    metrics: RuntimeMetrics,
    /// It is not one of tokio's tasks, since it need not be `Send`.
    main: LocalFuture,
    main_waker: Arc<MainWaker>,
    marker: Arc<Marker>,
    /// Whether any has run since this was reset.
    has_worked: bool,
}

impl Tasks {
    /// Runs them until all wait, or the process ends with a result.
    async fn run(&mut self) -> ControlFlow<Result<(), Trouble>> {
        let is_main_woken = &self.main_waker.is_woken;
        if !is_main_woken.load(Relaxed) && is_surely_idle(&self.metrics) {
            return ControlFlow::Continue(());
        }
        for _ in 0..MOST_STEPS {
            SimulatedStore::note_step();
            if is_main_woken.swap(false, Relaxed) {
                self.has_worked = true;
                let waker = Waker::from(Arc::clone(&self.main_waker));
                let polled = self.main.as_mut().poll(&mut Context::from_waker(&waker));
                if let Poll::Ready(result) = polled {
                    let result = result.map_err(|error| Trouble::Error(error.to_string()));
                    return ControlFlow::Break(result);
                }
            }
            let is_last = self.marker.enqueue();
            yield_now().await;
            let is_idle = self.marker.has_run.load(Relaxed) && !is_main_woken.load(Relaxed);
            if is_last && is_idle {
                return ControlFlow::Continue(());
            }
            self.has_worked = true;
        }
        ControlFlow::Break(Err(Trouble::Busy))
    }
}

pub(super) struct Scheduler {
    runtime: Runtime,
    tasks: Tasks,
    timers: Timers,
    has_started_thread: Arc<AtomicBool>,
    /// tokio hands the panic of a task to its `JoinHandle`, which is usually dropped.
    panics: Watch,
}

impl Scheduler {
    #[cfg_attr(not(tokio_unstable), expect(unused_variables))]
    pub(super) fn new(main: LocalFuture, wakeup: Arc<Wakeup>, seed: u64) -> Self {
        let has_started_thread = Arc::new(AtomicBool::new(false));
        let of_pool = Arc::clone(&has_started_thread);
        let mut builder = Builder::new_current_thread();
        builder.enable_time().start_paused(true);
        builder.event_interval(1).global_queue_interval(1);
        // Unlike the hooks for threads, this runs on the simulator's thread, and so at a point that repeats.
        builder.thread_name_fn(move || {
            of_pool.store(true, Relaxed);
            "tokio-blocking".to_owned()
        });
        // That thread ends before it takes any work, so `tokio::fs` and tokio's lookups reach nothing real.
        builder.on_thread_start(|| resume_unwind(Box::new(())));
        #[cfg(tokio_unstable)]
        builder.rng_seed(tokio::runtime::RngSeed::from_bytes(&seed.to_le_bytes()));
        let waiter = Waiter::install(&mut builder);
        let runtime = builder
            .build()
            .expect("a runtime without I/O needs no resource");
        let marker = Arc::<Marker>::default();
        runtime.spawn(Arc::clone(&marker).run());
        Self {
            tasks: Tasks {
                metrics: runtime.metrics(),
                main,
                main_waker: Arc::new(MainWaker {
                    is_woken: AtomicBool::new(true),
                    runtime: wakeup,
                }),
                marker,
                has_worked: false,
            },
            timers: Timers::new(waiter, &runtime),
            runtime,
            has_started_thread,
            panics: Watch::start(),
        }
    }

    pub(super) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        self.runtime.spawn(task);
    }

    /// Returns `true` if a task has been spawned or woken from outside of the runtime.
    pub(super) fn has_ready_tasks(&self) -> bool {
        self.tasks.metrics.global_queue_depth() > 0
    }

    /// Advances the clock by `time`, calls `arrive`, and runs the tasks until all of them wait, unless that returns `false`.
    ///
    /// With the process's `clocks`, the timers that have expired meanwhile fire first, each at its own time on those.
    pub(super) fn run(
        &mut self,
        time: Duration,
        clocks: Option<&HostClocks>,
        arrive: impl FnOnce() -> bool,
    ) -> Stop {
        let was_woken = self.has_ready_tasks() || self.tasks.main_waker.is_woken.load(Relaxed);
        // What has woken a task has happened only now, so that task must not run at an earlier time.
        let clocks = clocks.filter(|_| !was_woken);
        let Self {
            runtime,
            tasks,
            timers,
            has_started_thread,
            ..
        } = self;
        tasks.has_worked = was_woken;
        let steps = async {
            let mut now = Instant::now();
            let present = now + time;
            // A runtime with a thread in its pool does not move its clock.
            while let Some(clocks) = clocks
                && timers.deadlines(now, present) > 1
                && !has_started_thread.load(Relaxed)
            {
                now = timers.step(now, present).await.min(present);
                if timers.deadlines(now, present) > 0 {
                    let overshoot = timers.overshoot(now);
                    clocks.set_lag(present - now - overshoot);
                    if !overshoot.is_zero() {
                        tokio::time::advance(overshoot).await;
                    }
                    tasks.run().await?;
                    clocks.set_lag(Duration::ZERO);
                    // A task can advance the clock itself.
                    now = Instant::now().min(present);
                }
            }
            let rest = present - now;
            if !rest.is_zero() || time.is_zero() {
                // This also fires the timers.
                tokio::time::advance(rest).await;
            }
            if arrive() {
                tasks.run().await?;
            }
            ControlFlow::Continue(())
        };
        let flow = catch_unwind(AssertUnwindSafe(|| runtime.block_on(steps)));
        if let Some(clocks) = clocks {
            clocks.set_lag(Duration::ZERO);
        }
        let has_worked = self.tasks.has_worked;
        let stop = flow.map(|flow| match flow {
            ControlFlow::Continue(()) => Stop::Idle { has_worked },
            ControlFlow::Break(result) => Stop::Ended(result),
        });
        if self.has_started_thread.load(Relaxed) {
            return Stop::Ended(Err(Trouble::Foreign(BLOCKING)));
        }
        check_panics(&self.panics, stop).unwrap_or_else(|panic| Stop::Ended(Err(panic)))
    }

    /// Drops `main` and the tasks, as the end of `#[tokio::main]` does.
    pub(super) fn exit(self) -> Result<(), Trouble> {
        let Self {
            runtime,
            tasks: Tasks { main, .. },
            panics,
            ..
        } = self;
        let dropped = catch_unwind(AssertUnwindSafe(|| {
            let context = runtime.enter();
            drop(main);
            drop(context);
        }));
        runtime.shutdown_background();
        check_panics(&panics, dropped)
    }

    /// Drops them as a crash does.
    pub(super) fn kill(self) {
        let context = self.runtime.enter();
        timeline::discard(self.tasks.main);
        drop(context);
        timeline::discard(Abandoned(Some(self.runtime)));
    }
}

/// A runtime that is dropped without waiting for its threads, which may never end.
struct Abandoned(Option<Runtime>);

impl Drop for Abandoned {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}

/// Returns the result of the application's code, unless that or any task has panicked.
fn check_panics<T>(panics: &Watch, result: std::thread::Result<T>) -> Result<T, Trouble> {
    if let Some(panic) = panics.first() {
        let known = ADVICE.iter().find(|(sign, _)| panic.text.contains(sign));
        let advice = known.map_or("", |(_, advice)| advice);
        let text = format!("panicked at {}: {}{advice}", panic.location, panic.text);
        return Err(Trouble::Panic(text));
    }
    result.map_err(|payload| Trouble::Panic(format!("panicked: {}", panics::text(&*payload))))
}
