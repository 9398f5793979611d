//! The options of a join.

use std::fmt;
use std::time::Duration;

use crate::api::error::JoinError;

/// How [`Handle::join_with`](crate::Handle::join_with) joins. By default it tries every seed once, and ignores the
/// cluster's earlier user events.
#[derive(Clone)]
#[must_use]
pub struct JoinOptions<F = fn(&JoinError) -> Option<Duration>> {
    pub(super) replay: bool,
    pub(super) retry: Retry<F>,
}

#[derive(Clone)]
pub(super) enum Retry<F> {
    Never,
    After(Duration),
    While(F),
}

impl JoinOptions {
    /// Returns the default options.
    pub fn new() -> Self {
        Self {
            replay: false,
            retry: Retry::Never,
        }
    }
}

impl Default for JoinOptions {
    fn default() -> Self {
        Self::new()
    }
}

impl<F> JoinOptions<F> {
    /// Sets whether the node also delivers the cluster's recent user events.
    pub fn replay(self, replay: bool) -> Self {
        Self { replay, ..self }
    }

    /// Retries after `pause` until the join succeeds, or no seed is well-formed. Each attempt resolves names again,
    /// and each failure logs a warning. Drop the future to give up.
    ///
    /// The join returns soon after the first peer has answered, without waiting for dead seeds. All instances
    /// can have the same seeds: a node that reaches only itself also returns, so that the first instance
    /// can start serving. The seeds replace the [configured](crate::Handle::set_seeds) ones, so the node redials them
    /// between attempts and afterwards, and islands merge.
    pub fn retry(self, pause: Duration) -> Self {
        let retry = Retry::After(pause);
        Self { retry, ..self }
    }

    /// Retries like [`retry`](Self::retry) with your own policy, such as exponential backoff. After each failure,
    /// `again` returns the pause before the next attempt, or `None` to give up.
    pub fn retry_while<G>(self, again: G) -> JoinOptions<G>
    where
        G: FnMut(&JoinError) -> Option<Duration>,
    {
        JoinOptions {
            replay: self.replay,
            retry: Retry::While(again),
        }
    }
}

impl<F> fmt::Debug for JoinOptions<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("JoinOptions")
            .field("replay", &self.replay)
            .field("retries", &!matches!(self.retry, Retry::Never))
            .finish()
    }
}
