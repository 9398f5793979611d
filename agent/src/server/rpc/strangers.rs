//! Logs unauthenticated clients. Any host can open any number of connections, so one line covers many.

use std::fmt::Display;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use crate::system::sync::lock;
use crate::system::tasks;

/// After the first line, at most one is logged in this time.
const PERIOD: Duration = Duration::from_secs(10);

/// Counts the unauthenticated clients that were closed. Clones share the count.
#[derive(Debug, Clone, Default)]
pub(super) struct Strangers(
    /// The number of clients since the last line, or `None` if that was long ago.
    Arc<Mutex<Option<u64>>>,
);

impl Strangers {
    /// Logs why a client was closed: at once if it is the first in a while, and otherwise in a summary.
    pub(super) fn report(&self, peer: &str, reason: impl Display) {
        let mut unlogged = lock(&self.0);
        if let Some(unlogged) = &mut *unlogged {
            *unlogged += 1;
            return;
        }
        *unlogged = Some(0);
        tracing::warn!(target: "agent.ipc", "Closed client {peer}: {reason}");
        let this = self.clone();
        tasks::spawn(async move {
            tokio::time::sleep(PERIOD).await;
            let unlogged = lock(&this.0).take();
            if let Some(more @ 1..) = unlogged {
                tracing::warn!(
                    target: "agent.ipc",
                    "Closed {more} more unauthenticated connections"
                );
            }
        });
    }
}
