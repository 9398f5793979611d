//! Counts the tasks of all nodes, and queues those of the application for the runtime.

use std::fmt;
use std::panic::Location;
use std::pin::Pin;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use async_channel::{Receiver, Sender, unbounded};
use futures_lite::Stream as _;

static TASKS: AtomicUsize = AtomicUsize::new(0);

/// Returns the number of live event loops and stream tasks in this process. Adapter tests can use
/// it to detect leaks, since it is zero once all nodes have stopped.
#[must_use]
pub fn tasks() -> usize {
    TASKS.load(Ordering::Acquire)
}

/// A task, counted until this is dropped.
#[derive(Debug)]
pub(crate) struct Counted(());

impl Counted {
    pub(crate) fn new() -> Self {
        TASKS.fetch_add(1, Ordering::AcqRel);
        Self(())
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        TASKS.fetch_sub(1, Ordering::AcqRel);
    }
}

/// A future that the application has spawned.
#[non_exhaustive]
pub struct ApplicationTask {
    /// The future.
    pub future: Pin<Box<dyn Future<Output = ()> + Send>>,
    /// The call of [`Handle::spawn`](crate::Handle::spawn).
    pub spawned_at: &'static Location<'static>,
}

impl fmt::Debug for ApplicationTask {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "ApplicationTask({})", self.spawned_at)
    }
}

/// The tasks that wait to be given to the runtime.
#[derive(Debug)]
pub(crate) struct NewTasks(Pin<Box<Receiver<ApplicationTask>>>);

impl NewTasks {
    pub(crate) fn channel() -> (Sender<ApplicationTask>, Self) {
        let (sender, receiver) = unbounded();
        (sender, Self(Box::pin(receiver)))
    }

    /// Returns the next task, or arranges a wake-up for it.
    pub(crate) fn next(&mut self, cx: &mut Context<'_>) -> Option<ApplicationTask> {
        match self.0.as_mut().poll_next(cx) {
            Poll::Ready(task) => task,
            Poll::Pending => None,
        }
    }

    pub(crate) fn try_next(&self) -> Option<ApplicationTask> {
        self.0.try_recv().ok()
    }
}

impl Drop for NewTasks {
    /// Also drops the queued tasks, which may hold the handles that keep the channel alive.
    fn drop(&mut self) {
        self.0.close();
        while self.try_next().is_some() {}
    }
}
