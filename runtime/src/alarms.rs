//! Timers for callers, on the node's clock. A handle works on any runtime, so it has none of its own.

use std::time::Duration;

use serf_core::Instant;

use crate::command::Reply;

/// The sleeping callers, with their deadlines.
#[derive(Debug, Default)]
pub(crate) struct Alarms(Vec<(Instant, Reply<()>)>);

impl Alarms {
    pub(crate) fn set(&mut self, now: Instant, pause: Duration, caller: Reply<()>) {
        self.0.retain(|(_, caller)| !caller.is_abandoned());
        self.0.push((now + pause, caller));
    }

    /// Wakes the callers whose deadline has passed.
    pub(crate) fn fire(&mut self, now: Instant) {
        for (_, caller) in self.0.extract_if(.., |(at, _)| *at <= now) {
            caller.send(());
        }
    }

    pub(crate) fn next(&self) -> Option<Instant> {
        self.0.iter().map(|(at, _)| *at).min()
    }
}
