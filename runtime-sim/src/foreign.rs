//! Timers, tasks and threads that the simulator does not control. A run must not pass without them.

use std::collections::BTreeMap;
use std::sync::Weak;
use std::time::Duration;

use async_io::Timer;
use futures_lite::future::{block_on, poll_once};
use serf_sim::World;

use crate::offspring::Offspring;
use crate::process::HostClocks;
use crate::wakers::Queue;

pub(crate) const EXPECTED: &str = "the service runs on the simulator's thread";

pub(crate) const ADVICE: &str = "use `Handle::sleep` or `Handle::timeout` for a timer, and \
                                 `Handle::spawn` for a task or a thread";

fn is_inside_tokio() -> bool {
    tokio::runtime::Handle::try_current().is_ok()
}

/// Returns why no simulation can run on this thread.
pub(crate) fn refusal() -> Option<String> {
    is_inside_tokio().then(|| {
        format!(
            "the simulation was started inside a tokio runtime, whose tasks and timers it would never \
             run; write `#[test]` instead of `#[tokio::test]`, and {ADVICE}"
        )
    })
}

/// Returns what to add to a panic or an error of another runtime, whose own advice leads the wrong way.
pub(crate) fn correction(panic: &str) -> Option<String> {
    let signs = [
        "Tokio 1.x",
        "LocalSet",
        "LocalExecutor",
        "scoped thread local",
    ];
    signs.iter().any(|sign| panic.contains(sign)).then(|| {
        format!(
            "; do not add a runtime: {ADVICE}. A service that needs tokio runs with `Simulation::on_tokio`"
        )
    })
}

/// Describes the first use of a waker on another thread, if there has been one.
pub(crate) fn intrusion(queue: &Queue, world: &World) -> Option<String> {
    let owner = queue
        .disturbed()?
        .node()
        .map_or("the test", |node| world.name(node));
    Some(format!(
        "another thread woke a task of {owner}, or was to wake it, as smol's timers do; {ADVICE}"
    ))
}

/// Describes a thread or a runtime that a service has started, and that has not ended well.
pub(crate) fn companion(offspring: Option<&Offspring>) -> Option<String> {
    if offspring.is_some_and(Offspring::is_unfinished) {
        return Some(format!(
            "the service has started a thread that has panicked or is still running, as \
             `smol::spawn` and a runtime of its own also do; {ADVICE}"
        ));
    }
    is_inside_tokio().then(|| {
        format!("the service has entered a tokio runtime, whose tasks never run; {ADVICE}")
    })
}

/// Describes what a service has left to other threads. Call this once all of its tasks have been dropped.
///
/// A run takes less real time than most timers, so a foreign one is usually cancelled before it fires.
pub(crate) fn remains(
    queue: &Queue,
    offspring: Option<&Offspring>,
    world: &World,
) -> Option<String> {
    if let Some(found) = companion(offspring) {
        return Some(found);
    }
    // A channel that the test keeps may hold a waker too, which is harmless.
    if queue.has_lent_wakers() {
        release_cancelled_timers();
    }
    intrusion(queue, world)
}

/// Describes a handle that is left after all tasks and checks have been dropped.
///
/// That is the only sign of a task that waits on a thread which is older than the run.
pub(crate) fn escaped_handle(
    clocks: &BTreeMap<usize, Weak<HostClocks>>,
    world: &World,
) -> Option<String> {
    let (&node, _) = clocks.iter().find(|(_, it)| it.strong_count() > 0)?;
    Some(format!(
        "a handle of {} outlives the run. If another runtime or thread has it, {ADVICE}. \
         Otherwise look for a static, a variable outside of the simulation, or a reference cycle",
        world.name(node)
    ))
}

/// Lets the reactor of smol and async-std take a turn on its thread, in which it drops the wakers of
/// cancelled timers.
fn release_cancelled_timers() {
    block_on(async {
        loop {
            let mut timer = Timer::after(Duration::from_millis(1));
            if poll_once(&mut timer).await.is_none() {
                timer.await;
                return;
            }
        }
    });
}
