//! What a run measures, and the [`Report`] that holds it. Nothing here decides whether a run passes.
//!
//! - `recorder`, `reach`, `coverage`: record detections, the spread of events, and the features used
//! - `fates`: records what becomes of work, including that which never arrives
//! - `impact`: records what each side of a network fault experiences
//! - `statistics`: the figures that summaries and baselines use
//! - `tails`: the percentiles of latencies, including what never finished
//! - `withheld`: those of them that the model of HashiCorp's agent cannot predict

pub(super) mod coverage;
pub(super) mod fates;
pub(super) mod impact;
pub(super) mod reach;
pub(super) mod recorder;
pub(super) mod statistics;
mod tails;
mod withheld;

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

use crate::Failure;

/// The result of a run. Times are in simulated seconds.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
pub struct Report {
    /// A one-sentence description of the scenario.
    pub about: String,
    /// The seed of the world.
    pub seed: u64,
    /// How many nodes it had.
    pub nodes: usize,
    /// The failure, if any.
    pub failure: Option<Wrong>,
    /// Whether it was stopped before its end.
    pub stopped: bool,
    /// The hash over every input and action.
    pub trace: String,
    /// How long it lasted.
    pub simulated: f64,
    /// The number of queue entries processed.
    pub occurrences: u64,
    /// How long it took until all nodes had joined and agreed.
    pub joined_after: Option<f64>,
    /// The origin of the scenario's times.
    #[serde(default)]
    pub began_at: f64,
    /// The time to converge after the last fault that changed a view ended, and uplink queues drained.
    pub converged_after: Option<f64>,
    /// The time until the first node detected each crash.
    pub noticed_first: Vec<f64>,
    /// The time until the last node detected each crash.
    pub noticed_last: Vec<f64>,
    /// The latency of each user event that reached all nodes that stayed up.
    pub delivered_after: Vec<f64>,
    /// How long the last answer to each query took.
    #[serde(default)]
    pub answered_after: Vec<f64>,
    /// A node's mean traffic in datagrams and streams since joining completed, or else since the
    /// start.
    pub bytes_per_node_per_second: f64,
    /// A node's mean datagram rate over the same period.
    pub datagrams_per_node_per_second: f64,
    /// How often each fault occurred. Faults that never did are omitted.
    pub faults: BTreeMap<String, u64>,
    /// Each check's counters.
    pub checks: BTreeMap<String, BTreeMap<String, u64>>,
}

/// A violated invariant or expectation.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Wrong {
    /// The check or condition that failed.
    pub expected: String,
    /// What was found instead.
    pub found: String,
    /// When, in simulated seconds.
    pub at: f64,
}

impl From<Failure> for Wrong {
    fn from(failure: Failure) -> Self {
        Self {
            expected: failure.expected,
            found: failure.found,
            at: failure.at.as_nanos() as f64 / 1e9,
        }
    }
}

/// The names of some of a report's [times](Report::times).
const NOTICED: &str = "crash noticed last after";
const DELIVERED: &str = "event delivered after";
const ANSWERED: &str = "query answered after";

/// Begins each later violation in the text of a failure.
pub(super) const ALSO_VIOLATED: &str = ". Also violated";

/// The table of [`Report::checks`] that counts obligations by their kind, and the excused ones as `KIND: EXCUSE`.
pub const EXCUSES: &str = "obligations and their excuses";

/// The table of a failed run that has `KEY violated` or `KEY undecided` for each expectation that was not met.
pub const VERDICTS: &str = "expectations that were not met";

impl Report {
    /// Sets a counter of a check.
    pub(super) fn set(&mut self, check: &str, what: &str, count: u64) {
        let table = self.checks.entry(check.to_owned()).or_default();
        table.insert(what.to_owned(), count);
    }

    /// Returns `true` if the run completed without a failure.
    #[must_use]
    pub fn held(&self) -> bool {
        self.failure.is_none() && !self.stopped
    }

    /// Returns a check's counter by name.
    #[must_use]
    pub fn tally(&self, what: &str) -> Option<u64> {
        let mut tallies = self.checks.iter().filter(|it| it.0 != Self::MARKS);
        tallies.find_map(|(_, tally)| tally.get(what)).copied()
    }

    /// Returns the named latency samples, in seconds.
    #[must_use]
    pub fn times(&self) -> [(&'static str, &[f64]); 4] {
        [
            ("crash noticed first after", &self.noticed_first),
            (NOTICED, &self.noticed_last),
            (DELIVERED, &self.delivered_after),
            (ANSWERED, &self.answered_after),
        ]
    }

    /// Returns all named statistics, with latencies summarised by the quantiles in [`TAIL`].
    #[must_use]
    pub fn numbers(&self) -> Vec<(String, f64)> {
        let totals = self.totals().into_iter();
        let mut out: Vec<_> = totals.map(|(name, n)| (name.to_owned(), n)).collect();
        out.extend(self.tails());
        for (fault, count) in &self.faults {
            out.push((fault.clone(), *count as f64));
        }
        out
    }
}

/// The reported quantiles and their labels.
pub const TAIL: [(&str, f64); 5] = [
    ("median", 0.5),
    ("90 %", 0.9),
    ("99 %", 0.99),
    ("99.9 %", 0.999),
    ("most", 1.0),
];

/// Returns the nearest-rank quantile, or `None` if `numbers` is empty.
#[must_use]
pub fn quantile(numbers: &[f64], share: f64) -> Option<f64> {
    let mut sorted = numbers.to_vec();
    sorted.sort_by(f64::total_cmp);
    let place = (sorted.len() as f64 * share).ceil() as usize;
    sorted.get(place.saturating_sub(1)).copied()
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seed, nodes, .. } = self;
        write!(f, "seed {seed}, {nodes} nodes, {:.1} s: ", self.simulated)?;
        match &self.failure {
            Some(wrong) => write!(
                f,
                "FAILED at {:.3} s: {}: {}",
                wrong.at, wrong.expected, wrong.found
            )?,
            None if self.stopped => f.write_str("stopped")?,
            None => f.write_str("passed")?,
        }
        write!(f, " (trace {})", self.trace)
    }
}

/// Nodes whose view is wrong when the run ends.
pub(super) const WRONG_VIEWS: &str = "wrong views at the end";

/// The seconds in which views were wrong after they had first agreed.
pub(super) const WRONG_AGAIN: &str = "seconds in which views were wrong again";

/// How often the heal step had to act.
pub(super) const INTERVENTIONS: &str = "operator interventions";

pub(super) fn count<'a>(report: &'a mut Report, what: &str) -> &'a mut u64 {
    let about = report.checks.entry("all views agree".to_owned());
    about.or_default().entry(what.to_owned()).or_default()
}
