//! Local health: a node's estimate of its own slowness (Lifeguard, section IV.A).

use core::time::Duration;

use serde::{Deserialize, Serialize};

use super::{Detector, Probe};
use crate::context::Cx;
use crate::event::Event;

/// The local health multiplier. Zero is healthy, and each failure that may be local raises it.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
pub(crate) struct Awareness {
    score: u8,
    /// The exclusive upper bound.
    max: u8,
}

impl Awareness {
    pub(crate) const fn new(max: u8) -> Self {
        Self { score: 0, max }
    }

    pub(crate) const fn score(self) -> u8 {
        self.score
    }

    /// Adds `delta`, within `0..max`. Returns true if the score changed.
    #[inline]
    pub(crate) fn apply(&mut self, delta: i32) -> bool {
        let before = self.score;
        let wanted = i32::from(before).saturating_add(delta);
        self.score = wanted.clamp(0, i32::from(self.max) - 1) as u8;
        self.score != before
    }

    /// Stretches a probe interval or timeout.
    pub(crate) fn scale(self, duration: Duration) -> Duration {
        match self.score {
            0 => duration,
            score => duration.saturating_mul(u32::from(score) + 1),
        }
    }
}

impl Probe {
    /// Returns by how much its failure raises the health score.
    ///
    /// Helpers that run send an ack or a nack, so each missing nack suggests that this node is the slow one.
    pub(super) fn blame(&self, cx: &Cx) -> i32 {
        match (self.nacks_expected, self.nacks) {
            (0, _) => 1,
            // One nack in time shows that it is not. After a mass failure, the dead helpers would otherwise slow down
            // the probes that have to find them. A node that stands for HashiCorp's agent counts them all.
            (_, 1..) if cx.tree => 0,
            (expected, nacks) => (expected - nacks).max(0),
        }
    }
}

impl Detector {
    pub(crate) const fn health(&self) -> u8 {
        self.awareness.score()
    }

    /// Adds `delta` to the health score. Higher is worse.
    #[inline(always)]
    pub(crate) fn adjust_health(&mut self, delta: i32, cx: &mut Cx) {
        if self.awareness.apply(delta) {
            self.health_changed(cx);
        }
    }

    #[cold]
    fn health_changed(&self, cx: &mut Cx) {
        let score = self.awareness.score();
        cx.event(Event::HealthChanged { score });
    }

    /// Scales a timeout by the health score.
    #[inline]
    pub(super) fn scaled(&self, duration: Duration, cx: &Cx) -> Duration {
        match cx.params.lifeguard.probe {
            true => self.awareness.scale(duration),
            false => duration,
        }
    }
}

#[cfg(test)]
mod tests {
    use alloc::vec::Vec;

    use proptest::prelude::*;

    use super::*;

    /// Starts at 0 with a limit of 8, as in HashiCorp Serf.
    #[test]
    fn score_matches_hashicorp_serf() {
        let mut awareness = Awareness::new(8);
        let steps = [
            (0, 0),
            (-1, 0),
            (1, 1),
            (-1, 0),
            (5, 5),
            (1, 6),
            (1, 7),
            (1, 7),
            (10, 7),
            (-1, 6),
            (-100, 0),
            (3, 3),
        ];
        for (delta, score) in steps {
            awareness.apply(delta);
            assert_eq!(awareness.score(), score, "after {delta:+}");
        }
    }

    proptest! {
        #[test]
        fn score_stays_within_bounds_and_scales_linearly(max in 1u8..64, deltas: Vec<i32>) {
            let mut awareness = Awareness::new(max);
            for delta in deltas {
                let before = awareness.score();
                let changed = awareness.apply(delta);
                prop_assert_eq!(changed, before != awareness.score());
                prop_assert!(awareness.score() < max);
            }
            let second = Duration::from_secs(1);
            prop_assert_eq!(awareness.scale(second), second * (u32::from(awareness.score()) + 1));
        }
    }
}
