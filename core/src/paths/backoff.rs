//! Holds searches back after some have found nothing, as they do behind a clean split.

use serf_derive::Saved;

use crate::context::Cx;
use crate::time::Instant;

/// Probe intervals for which a fruitless search is remembered.
const MEMORY_PROBES: u32 = 20;

/// The longest backoff, in probe intervals.
const MAX_BACKOFF_PROBES: u32 = 8;

#[derive(Debug, Clone, Default, Saved)]
pub(super) struct Backoff {
    /// The recent searches that found nothing.
    fruitless: u32,
    last_fruitless: Instant,
    until: Instant,
}

impl Backoff {
    /// Records a search that found nothing. The first is free, because members do crash.
    pub(super) fn on_fruitless(&mut self, cx: &Cx) {
        if cx.now.since(self.last_fruitless) > cx.params.probe_interval * MEMORY_PROBES {
            self.fruitless = 0;
        }
        self.until = cx.now + cx.params.probe_interval * self.fruitless;
        self.fruitless = MAX_BACKOFF_PROBES.min(self.fruitless + 1);
        self.last_fruitless = cx.now;
    }

    pub(super) const fn end(&mut self) {
        self.until = Instant::ZERO;
    }

    pub(super) fn is_active(&self, cx: &Cx) -> bool {
        cx.now < self.until
    }
}
