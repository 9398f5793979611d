//! Wakes an executor that sleeps although it has work.
//!
//! If glommio 0.9 is preempted before it has run a task, it concludes that none is ready, and sleeps until the next
//! timer or I/O. That happens if the thread is descheduled at that moment, as on an overloaded or throttled host.

use std::collections::VecDeque;
use std::pin::Pin;
use std::task::{Context, Waker};
use std::time::{Duration, Instant};

use futures_lite::future::or;
use glommio::timer::Timer;

/// The longest time that the executor sleeps. An ack that is this late still meets the default probe timeout.
const PERIOD: Duration = Duration::from_millis(250);

/// The number of periods for which timers are set in advance, because glommio may also overlook the task that sets them.
const PERIODS_AHEAD: usize = 32;

/// Runs `future`, and keeps timers pending on the current executor until it ends.
pub(crate) async fn watched(future: impl Future<Output = ()>) {
    or(future, keep_waking()).await;
}

async fn keep_waking() {
    let mut alarms = VecDeque::new();
    let mut last = Instant::now();
    loop {
        while alarms.len() < PERIODS_AHEAD {
            last = last.max(Instant::now()) + PERIOD;
            alarms.push_back(alarm(last));
        }
        if let Some(first) = alarms.pop_front() {
            first.await;
        }
    }
}

/// Returns a timer that wakes the executor even if no task waits for it.
fn alarm(at: Instant) -> Timer {
    let mut timer = Timer::new(at.saturating_duration_since(Instant::now()));
    let _ = Pin::new(&mut timer).poll(&mut Context::from_waker(Waker::noop()));
    timer
}
