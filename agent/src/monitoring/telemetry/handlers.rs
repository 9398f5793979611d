//! The metrics of event handlers.

use tokio::time::Instant;

use super::{Reading, counter, gauge};

/// What has happened to one command's jobs.
#[derive(Debug, Clone, Default)]
pub(crate) struct HandlerStats {
    pub(crate) waiting: usize,
    pub(crate) dropped: u64,
    pub(crate) interrupted: u64,
    /// Runs that failed, timed out or could not start.
    pub(crate) failures: u64,
    /// Whether the last run was one of them.
    pub(crate) failing: bool,
    /// The time of the last drop or interruption.
    pub(crate) last_loss: Option<Instant>,
    /// When a run exceeded `handler_wait`, unless the handler has caught up.
    pub(crate) slow_since: Option<Instant>,
}

/// Returns the metrics of an event handler.
pub(crate) fn of_handler(command: &str, stats: &HandlerStats) -> [Reading; 5] {
    let label = Some(("script", command));
    [
        gauge("handler_backlog", label, stats.waiting),
        counter("handler_failures", label, stats.failures),
        gauge("handler_failing", label, stats.failing),
        counter("handler_dropped", label, stats.dropped),
        counter("handler_interrupted", label, stats.interrupted),
    ]
}
