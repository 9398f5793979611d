//! Holds searches back where they are unlikely to help.
//!
//! On a slow or lossy network timeouts are frequent, and detours would add to the load. So after a direct path has
//! turned out to work, each search first gives the direct path a few tries of its own. Behind a clean split there is
//! nothing to find, so searches back off.

use serf_derive::Saved;

use crate::context::Cx;
use crate::time::Instant;

/// Probe intervals for which a false alarm is remembered.
const MEMORY_PROBES: u32 = 20;

/// The longest backoff, in probe intervals.
const MAX_BACKOFF_PROBES: u32 = 8;

#[derive(Debug, Clone, Default, Saved)]
pub(super) struct Caution {
    until: Instant,

    /// The recent searches that found nothing, and the end of the backoff after them.
    fruitless: u32,
    last_fruitless: Instant,
    backoff_until: Instant,
}

impl Caution {
    /// Records a search that found nothing. The first is free, because members do crash.
    pub(super) fn on_fruitless(&mut self, cx: &Cx) {
        if cx.now.since(self.last_fruitless) > cx.params.probe_interval * MEMORY_PROBES {
            self.fruitless = 0;
        }
        self.backoff_until = cx.now + cx.params.probe_interval * self.fruitless;
        self.fruitless = MAX_BACKOFF_PROBES.min(self.fruitless + 1);
        self.last_fruitless = cx.now;
    }

    pub(super) const fn end_backoff(&mut self) {
        self.backoff_until = Instant::ZERO;
    }

    pub(super) fn is_backing_off(&self, cx: &Cx) -> bool {
        cx.now < self.backoff_until
    }

    /// Records that a direct path works after all.
    pub(super) fn on_false_alarm(&mut self, cx: &Cx) {
        self.until = cx.now + cx.params.probe_interval * MEMORY_PROBES;
    }

    /// Returns `true` if a direct path has recently turned out to work.
    pub(super) fn has_had_false_alarm(&self, cx: &Cx) -> bool {
        cx.now < self.until
    }
}
