//! The executor to which a handle is attached. `start/attach.rs` has the task that serves it there.

use std::future::pending;
use std::time::Duration;

use async_channel::Sender;
use serf_core::Instant;

use crate::command::Reply;
use crate::platform::clock::Clock;
use crate::platform::tasks::ApplicationTask;

/// What a handle sends to its executor. The channels close when that executor or the node ends.
#[derive(Debug)]
pub(crate) struct Home {
    pub(crate) clock: Clock,
    pub(crate) sleeps: Sender<(Instant, Reply<()>)>,
    pub(crate) tasks: Sender<ApplicationTask>,
}

impl Home {
    /// Waits for `duration`. If the executor or the node ends first, returns the time that remains.
    pub(super) async fn sleep(&self, duration: Duration) -> Result<(), Duration> {
        let deadline = self.clock.now() + duration;
        let (reply, woken) = Reply::channel();
        // A failure drops the reply.
        drop(self.sleeps.try_send((deadline, reply)));
        woken.await.map_err(|_| deadline.since(self.clock.now()))
    }

    /// Waits for `duration`, or for ever if the executor or the node ends first.
    pub(super) async fn elapse(&self, duration: Duration) {
        if self.sleep(duration).await.is_err() {
            pending::<()>().await;
        }
    }
}
