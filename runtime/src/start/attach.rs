//! Gives a handle timers and tasks on an executor other than its node's.

use std::future::poll_fn;
use std::pin::pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use async_channel::{Receiver, unbounded};
use futures_lite::StreamExt as _;
use futures_lite::future::or;
use serf_core::Instant;

use crate::api::end::End;
use crate::command::Reply;
use crate::driver::sleepers::Sleepers;
use crate::handle::Handle;
use crate::handle::home::Home;
use crate::platform::clock::Clock;
use crate::platform::io::Timer as _;
use crate::platform::runtime::{Runtime, Task};
use crate::platform::tasks::NewTasks;

/// Returns a handle to the same node whose timers and tasks run on `runtime`, and the future that the adapter must
/// spawn there.
///
/// The future ends with the node, or when the handle and its clones are dropped. If it is dropped earlier, the handle
/// uses the node's timers and tasks.
pub fn attach<R: Runtime>(
    runtime: R,
    node: &Handle,
) -> (Handle, impl Future<Output = ()> + use<R>) {
    let clock = runtime.clock();
    let (sleeps, new_sleeps) = unbounded();
    let (tasks, new_tasks) = NewTasks::channel();
    let handle = Handle {
        shared: Arc::clone(&node.shared),
        home: Some(Arc::new(Home {
            clock,
            sleeps,
            tasks,
        })),
    };
    let end = node.shared.end.clone();
    let serving = serve(runtime, clock, NewSleeps(new_sleeps), new_tasks, end);
    (handle, serving)
}

/// The sleeps that wait to be timed.
struct NewSleeps(Receiver<(Instant, Reply<()>)>);

impl Drop for NewSleeps {
    /// Also drops the queued ones, whose callers would otherwise wait for ever.
    fn drop(&mut self) {
        self.0.close();
        while self.0.try_recv().is_ok() {}
    }
}

async fn serve<R: Runtime>(
    runtime: R,
    clock: Clock,
    sleeps: NewSleeps,
    mut tasks: NewTasks,
    end: End,
) {
    let timer = runtime.timer();
    let spawning = poll_fn(|cx| {
        while let Some(task) = tasks.next(cx) {
            runtime.spawn(Task::application(task));
        }
        Poll::Pending
    });
    let ended = async { drop(end.wait().await) };
    or(spawning, or(ended, time::<R>(timer, clock, &sleeps))).await;
    while let Some(task) = tasks.try_next() {
        runtime.spawn(Task::application(task));
    }
}

/// Wakes each sleeper at its deadline. Returns when the last handle is dropped.
async fn time<R: Runtime>(mut timer: R::Timer, clock: Clock, sleeps: &NewSleeps) {
    let mut sleeps = pin!(sleeps.0.clone());
    let mut sleepers = Sleepers::default();
    let mut armed = None;
    loop {
        sleepers.fire(clock.now());
        let next = sleepers.next().unwrap_or(Instant::FAR_FUTURE);
        if armed.is_none_or(|armed| next < armed) {
            timer.set(clock.to_system(next));
            armed = Some(next);
        }
        let fired = async {
            timer.fired().await;
            None
        };
        match or(async { Some(sleeps.next().await) }, fired).await {
            Some(Some((deadline, caller))) => sleepers.set(deadline, Duration::ZERO, caller),
            Some(None) => return,
            None => armed = None,
        }
    }
}
