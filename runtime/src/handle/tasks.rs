//! Timers, tasks, clocks and random numbers that are the same on every runtime.
//!
//! They go through the node, which uses its runtime's. So a handle needs nothing from the thread that calls
//! it, and an adapter has nothing to implement. A handle that is attached to another executor uses that one's.

use std::panic::Location;
use std::pin::{Pin, pin};
use std::task::{Context, Poll};
use std::time::{Duration, SystemTime};

use async_channel::{Receiver, bounded};
use futures_lite::{Stream as _, future};

use super::Handle;
use crate::api::error::Stopped;
use crate::command::Kind;
use crate::platform::tasks::ApplicationTask;

impl Handle {
    /// Waits for `duration` on the node's clock, which is virtual in a simulation. A handle from an adapter's `attach`
    /// uses the timer of its own executor, so a busy node does not delay it.
    ///
    /// ```no_run
    /// # async fn example(node: serf_runtime::Handle) {
    /// while node.sleep(std::time::Duration::from_secs(1)).await.is_ok() {
    ///     println!("up for {:?}", node.uptime());
    /// }
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails as soon as the node stops.
    pub async fn sleep(&self, mut duration: Duration) -> Result<(), Stopped> {
        if let Some(home) = &self.home {
            match home.sleep(duration).await {
                Ok(()) => return Ok(()),
                Err(remaining) => duration = remaining,
            }
        }
        let slept = self.invoke(|reply| Kind::Pause(duration, reply)).await;
        if slept.is_err() {
            // A loop that ignores the error must not block its thread.
            future::yield_now().await;
        }
        slept
    }

    /// Awaits `future` for up to `limit` on the node's clock, and then drops it.
    ///
    /// # Errors
    /// Fails at the limit, or if the node stops and that does not complete `future`.
    pub async fn timeout<T>(
        &self,
        limit: Duration,
        future: impl Future<Output = T>,
    ) -> Result<T, TimeoutError> {
        let mut future = pin!(future);
        let expired = async {
            if self.sleep(limit).await.is_ok() {
                return Err(TimeoutError::Elapsed);
            }
            self.stopped().await;
            Err(TimeoutError::Stopped)
        };
        match future::or(async { Ok(future.as_mut().await) }, expired).await {
            Err(error) => future::poll_once(future).await.ok_or(error),
            done => done,
        }
    }

    /// Runs `future` as a task on the node's runtime, or on the executor to which this handle is attached. Dropping
    /// the result does not cancel it.
    ///
    /// The task outlives the node, so let it end when its calls fail with [`Stopped`]. Its panic has the
    /// runtime's usual effect. Run a future that is not `Send` in its caller's task, with `select` or `join`.
    ///
    /// ```no_run
    /// # async fn example(node: serf_runtime::Handle) {
    /// let handle = node.clone();
    /// let members = node.spawn(async move { handle.members().await }).await;
    /// # }
    /// ```
    #[track_caller]
    pub fn spawn<T: Send + 'static>(
        &self,
        future: impl Future<Output = T> + Send + 'static,
    ) -> Spawned<T> {
        let (sender, output) = bounded(1);
        let mut task = ApplicationTask {
            future: Box::pin(async move { drop(sender.try_send(future.await)) }),
            spawned_at: Location::caller(),
        };
        if let Some(home) = &self.home {
            match home.tasks.try_send(task) {
                Ok(()) => return Spawned(Box::pin(output)),
                Err(closed) => task = closed.into_inner(),
            }
        }
        // If the node has stopped, this drops the task.
        let _ = self.shared.tasks.try_send(task);
        Spawned(Box::pin(output))
    }

    /// Returns the time since the node started, on its monotonic clock.
    ///
    /// On turmoil, call this only on the node's host.
    #[must_use]
    pub fn uptime(&self) -> Duration {
        self.shared.clocks.uptime()
    }

    /// Returns the time on the node's wall clock, which can jump and can differ between nodes.
    ///
    /// # Panics
    /// On turmoil, panics unless it is called on a host.
    #[must_use]
    pub fn wall_time(&self) -> SystemTime {
        SystemTime::UNIX_EPOCH + self.shared.clocks.since_epoch()
    }

    /// Returns a uniformly distributed number that follows from the node's
    /// [seed](crate::Options::seed), and so from a simulation's. Do not use it for secrets.
    #[must_use]
    pub fn random(&self) -> u64 {
        self.shared.random.next()
    }
}

/// An error from [`Handle::timeout`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
#[non_exhaustive]
pub enum TimeoutError {
    /// The limit has passed.
    #[error("timed out")]
    Elapsed,
    /// The node has stopped, and its clock with it.
    #[error("the node has stopped")]
    Stopped,
}

/// A task of [`Handle::spawn`]. Awaiting it yields its output, or `None` if it panicked, its runtime ended,
/// or the node had stopped before it began.
#[derive(Debug)]
pub struct Spawned<T>(Pin<Box<Receiver<T>>>);

impl<T> Future for Spawned<T> {
    type Output = Option<T>;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Option<T>> {
        self.0.as_mut().poll_next(cx)
    }
}
