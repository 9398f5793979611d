//! Bounds on the resources that clients hold.

use std::sync::Arc;
use std::time::Duration;

use tokio::sync::{Mutex, Semaphore};

use super::answer::{Long, Refusal};
use crate::system::connection_limit::ConnectionLimit;

/// How long a client may take to send the head of a request, or its body.
pub(super) const READ_TIMEOUT: Duration = Duration::from_secs(5);

/// Responses that may be in memory at once. Their size grows with the cluster.
const MAX_BUFFERED_RESPONSES: usize = 32;

/// Separate limits for each kind of client, so that no kind locks out another.
pub(super) struct Limits {
    pub(super) connections: ConnectionLimit,
    pub(super) responses: Arc<Semaphore>,
    /// The node counts its members for each request for statistics, so it gets one at a time.
    pub(super) stats: Mutex<()>,
    pub(super) followers: Streams,
    pub(super) queries: Streams,
}

impl Limits {
    /// Shares out a little over half of the process's file `descriptors`.
    pub(super) fn new(descriptors: usize) -> Self {
        Self {
            connections: ConnectionLimit::new(descriptors / 4),
            responses: Arc::new(Semaphore::new(MAX_BUFFERED_RESPONSES)),
            stats: Mutex::new(()),
            followers: Streams::new(descriptors / 4, "clients are following changes"),
            queries: Streams::new(descriptors / 8, "queries are in flight"),
        }
    }
}

/// A limit on concurrent streaming responses.
pub(super) struct Streams {
    permits: Arc<Semaphore>,
    /// Completes the refusal "too many ...".
    what: &'static str,
}

impl Streams {
    fn new(count: usize, what: &'static str) -> Self {
        let permits = Arc::new(Semaphore::new(count));
        Self { permits, what }
    }

    /// Counts `work` against the limit until it ends.
    pub(super) fn admit(
        &self,
        work: impl Future<Output = ()> + Send + 'static,
    ) -> Result<Long, Refusal> {
        let full = |_| Refusal::unavailable(format!("too many {}; try again later", self.what));
        let permit = Arc::clone(&self.permits)
            .try_acquire_owned()
            .map_err(full)?;
        Ok(Box::pin(async move {
            work.await;
            drop(permit);
        }))
    }
}
