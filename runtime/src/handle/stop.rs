//! Asks a service to stop, so that it can hand over its work while its node still runs.

use futures_lite::future::or;

use super::Handle;
use crate::api::error::Stopped;

impl Handle {
    /// Asks the service that uses this node to stop. Call this on SIGTERM.
    ///
    /// It only completes [`stop_requested`](Self::stop_requested); the node goes on as before. A simulator
    /// calls it when a graceful restart begins, so that tests run the same code as a deployment.
    pub fn request_stop(&self) {
        self.shared.stop.make();
    }

    /// Waits until [`request_stop`](Self::request_stop) has been called on any handle of this node.
    ///
    /// This method is cancel safe.
    ///
    /// ```no_run
    /// # async fn example(node: serf_runtime::Handle) -> Result<(), Box<dyn std::error::Error>> {
    /// node.stop_requested().await?;
    /// node.send("web-2", b"take over shard 7").await?;
    /// node.leave().await?;
    /// # Ok(()) }
    /// ```
    ///
    /// # Errors
    /// Fails if the node has stopped without such a request.
    pub async fn stop_requested(&self) -> Result<(), Stopped> {
        or(self.shared.stop.wait(), self.stopped()).await;
        if self.is_stop_requested() {
            Ok(())
        } else {
            Err(Stopped)
        }
    }

    /// Returns `true` once [`request_stop`](Self::request_stop) has been called.
    #[must_use]
    pub fn is_stop_requested(&self) -> bool {
        self.shared.stop.is_made()
    }
}
