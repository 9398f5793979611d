//! Moves a paused runtime's clock from one timer to the next.
//!
//! tokio fires all timers that a jump of its clock has passed, and a task that waits for two of them cannot tell which
//! was first. It does not reveal its next timer either. But when it parks, it moves its clock to that by itself.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::task::{Poll, Waker};
use std::time::Duration;

use tokio::runtime::{Builder, Runtime};
use tokio::time::{Instant, sleep_until};

/// The future that waits for the clock to move, with the time from which it must.
#[derive(Clone, Default)]
pub(super) struct Waiter(Arc<Mutex<Option<(Instant, Waker)>>>);

impl Waiter {
    /// Makes a runtime return to its main future whenever it has moved its clock, before it runs any task.
    pub(super) fn install(builder: &mut Builder) -> Self {
        let waiter = Self::default();
        let of_hook = waiter.clone();
        builder.on_thread_unpark(move || {
            // A wake-up keeps the next park from moving the clock, so there must be none without a move.
            let moved = of_hook.lock().take_if(|(since, _)| Instant::now() > *since);
            if let Some((_, waker)) = moved {
                waker.wake();
            }
        });
        waiter
    }

    fn lock(&self) -> MutexGuard<'_, Option<(Instant, Waker)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(super) struct Timers {
    waiter: Waiter,
    /// Timers expire at whole milliseconds from this time.
    origin: Instant,
}

impl Timers {
    /// Takes a runtime whose clock has not moved yet.
    pub(super) fn new(waiter: Waiter, runtime: &Runtime) -> Self {
        let _context = runtime.enter();
        let origin = Instant::now();
        Self { waiter, origin }
    }

    /// Returns the number of different deadlines that can expire after `now` and by `present`.
    pub(super) fn deadlines(&self, now: Instant, present: Instant) -> u64 {
        self.tick(present) - self.tick(now)
    }

    /// Moves the clock from `since` towards `present`, fires the timers of at most one deadline, and returns the new
    /// time. No task may be ready.
    pub(super) async fn step(&self, since: Instant, present: Instant) -> Instant {
        // Before version 1.55, tokio moves its clock by whole milliseconds, and so past the deadline.
        let most = (present - since).as_millis() as u64;
        let limit = self.origin + Duration::from_millis(self.tick(since) + most);
        let mut limit = pin!(sleep_until(limit));
        poll_fn(|cx| {
            let now = Instant::now();
            if now > since || limit.as_mut().poll(cx).is_ready() {
                return Poll::Ready(now);
            }
            *self.waiter.lock() = Some((since, cx.waker().clone()));
            Poll::Pending
        })
        .await
    }

    /// Returns how much further the clock has to move after a step to `now`.
    ///
    /// A real clock is past a timer's deadline when that fires. Otherwise a loop of `sleep(0)` would never wait.
    pub(super) fn overshoot(&self, now: Instant) -> Duration {
        let deadline = self.origin + Duration::from_millis(self.tick(now));
        (deadline + Duration::from_nanos(1)).saturating_duration_since(now)
    }

    fn tick(&self, time: Instant) -> u64 {
        (time - self.origin).as_millis() as u64
    }
}
