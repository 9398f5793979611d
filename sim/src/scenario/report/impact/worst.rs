//! The worst figure of any side and period, as statistics that sweeps and the gate can judge.

use super::{Figures, Impact, Latencies};
use crate::World;
use crate::scenario::report::Report;

/// The table of a report's counters that holds the figures, in millionths. Sweeps keep the highest.
const TABLE: &str = "the worst side, in millionths";

pub(in crate::scenario) const FAILURES: &str = "most failures of reachable members per node";
pub(in crate::scenario) const NOTICED: &str = "most seconds to notice a partition";
pub(in crate::scenario) const UNASKED: &str = "most per cent not asked";
pub(in crate::scenario) const UNANSWERED: &str = "most per cent without a reply";
pub(in crate::scenario) const UNDELIVERED: &str = "most per cent of work that never arrived";
pub(in crate::scenario) const TYPICAL_EVENT: &str = "most seconds for the median event";
pub(in crate::scenario) const EVENT: &str = "most seconds for an event";
pub(in crate::scenario) const WRITE: &str = "most seconds for a write";
pub(in crate::scenario) const MESSAGE: &str = "most seconds for a message";

impl Report {
    /// Adds the worst of each figure that any side has. One that is infinite has no value.
    pub(in crate::scenario) fn add_worst_side(&mut self, world: &World) {
        let sides = Impact::sides(world);
        let mut add = |name: &str, figure: fn(&Figures) -> Option<f64>| {
            let values = sides.iter().filter_map(|side| figure(&side.figures));
            if let Some(worst) = values.reduce(f64::max).filter(|worst| worst.is_finite()) {
                let table = self.checks.entry(TABLE.to_owned()).or_default();
                table.insert(name.to_owned(), (worst * 1e6).round() as u64);
            }
        };
        add(FAILURES, |side| Some(side.failures));
        add(NOTICED, |side| {
            side.noticed
                .map(|_| side.noticed_after.unwrap_or(f64::INFINITY))
        });
        add(UNASKED, |side| side.asked.map(missing));
        add(UNANSWERED, |side| side.replied.map(missing));
        add(UNDELIVERED, |side| {
            let all = [&side.events, &side.writes, &side.messages].into_iter();
            all.filter_map(Latencies::completed)
                .map(missing)
                .reduce(f64::max)
        });
        add(TYPICAL_EVENT, |side| side.events.quantile(0.5));
        add(EVENT, |side| side.events.longest());
        add(WRITE, |side| side.writes.longest());
        add(MESSAGE, |side| side.messages.longest());
    }

    /// Returns one of those figures.
    pub(in crate::scenario) fn worst_side(&self, name: &str) -> Option<f64> {
        Some(*self.checks.get(TABLE)?.get(name)? as f64 / 1e6)
    }
}

/// Returns the per cent that a share lacks of the whole.
fn missing(share: f64) -> f64 {
    (1.0 - share) * 100.0
}
