//! `recur`: a fault that strikes each of its nodes again and again, independently of the others.

use std::time::Duration;

use rand_chacha::ChaCha8Rng;
use serde::{Deserialize, Serialize};

use crate::rng::unit;
use crate::scenario::format::invalid::Invalid;
use crate::scenario::format::plan::Plan;
use crate::scenario::format::values::times::Times;
use crate::scenario::format::values::units::Span;

/// The kinds of fault that affect a node for a time.
const KINDS: [&str; 15] = [
    "pause",
    "block",
    "slow",
    "crash",
    "power_off",
    "leave",
    "move",
    "rename",
    "partition",
    "narrow",
    "drift",
    "translate",
    "wall_clock",
    "full_queue",
    "full_disk",
];

/// How often a fault strikes a node, and for how long.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Recurrence {
    /// The mean time from the end of one occurrence to the start of the next. The times are
    /// exponentially distributed.
    pub every: Span,
    /// The distribution of durations.
    pub lasts: Times,
}

impl Recurrence {
    /// Checks the recurrence of a fault of this kind.
    pub(in crate::scenario) fn validate(&self, key: &str, kind: &str) -> Result<(), Invalid> {
        if !KINDS.contains(&kind) {
            let accepted = format!("none for `{kind}`. These can recur: {}", KINDS.join(", "));
            return Err(Invalid::new(key, "set", &accepted));
        }
        if self.every.0 < Duration::from_millis(1) {
            let key = format!("{key}.every");
            return Err(Invalid::new(&key, self.every, "1ms or more"));
        }
        self.lasts.validate(&format!("{key}.lasts"))?;
        match self.lasts.exceeded_by(0.5).is_zero() {
            true => Err(Invalid::new(
                &format!("{key}.lasts"),
                "zero",
                "longer times",
            )),
            false => Ok(()),
        }
    }

    /// Returns the occurrences per second at one node.
    pub(in crate::scenario) fn rate(&self) -> f64 {
        1.0 / (self.every.0 + self.lasts.mean()).as_secs_f64()
    }

    /// Calls `strike` for each occurrence at one node, with the plan's times set to those of the
    /// occurrence. The last one ends with the plan at the latest.
    pub(in crate::scenario) fn repeat(
        &self,
        plan: &mut Plan<'_>,
        mut strike: impl FnMut(&mut Plan<'_>),
    ) {
        let from = plan.at;
        let until = plan.end.unwrap_or(from);
        plan.at += gap(self.every.0, plan.rng);
        while plan.at < until {
            let end = until.min(plan.at + self.lasts.exceeded_by(unit(plan.rng)));
            plan.end = Some(end);
            strike(plan);
            plan.at = end + gap(self.every.0, plan.rng);
        }
        plan.at = from;
        plan.end = Some(until);
    }
}

/// Samples an exponentially distributed time with this mean.
pub(in crate::scenario) fn gap(mean: Duration, rng: &mut ChaCha8Rng) -> Duration {
    mean.mul_f64(-libm::log(unit(rng)))
}
