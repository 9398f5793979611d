//! The figures of one side in one period. Times are in simulated seconds.

use serde::{Serialize, Serializer};

use crate::scenario::format::tables::sides::Period;
use crate::scenario::report::quantile;

/// One side of a fault in one period.
#[derive(Debug, Clone, Serialize)]
pub struct Side {
    /// When the fault began, since the start of the scenario.
    pub fault_at: f64,
    /// The period.
    pub when: Period,
    /// A description of its nodes.
    pub side: String,
    /// The number of its nodes.
    pub nodes: usize,
    /// What they experienced.
    #[serde(flatten)]
    pub figures: Figures,
}

/// What some nodes saw in a period, and what became of the work that they sent in it.
///
/// Work is due at the other nodes to which its sender had a path at that moment. `None` means that there was
/// nothing to measure.
#[derive(Debug, Clone, Default, Serialize)]
pub struct Figures {
    /// The length of the period.
    pub seconds: f64,
    /// How often a running member was marked as failed and then as alive again, per node and minute.
    pub flaps: f64,
    /// How often a running member was marked as failed although there was a path to it, per node.
    pub failures: f64,
    /// The share of the members without a path that were no longer listed as alive in the end.
    pub noticed: Option<f64>,
    /// The time until that share was 1.
    pub noticed_after: Option<f64>,
    /// The share of nodes that received a query.
    pub asked: Option<f64>,
    /// The share of nodes whose response arrived.
    pub replied: Option<f64>,
    /// The time until the last node had an event.
    pub events: Latencies,
    /// The time until the last node had a key-value write.
    pub writes: Latencies,
    /// The time until a direct message was acknowledged.
    pub messages: Latencies,
}

/// The time that each operation took. It is infinite for one that was incomplete when the run ended.
#[derive(Debug, Clone, Default)]
pub struct Latencies {
    pub(super) complete: Vec<f64>,
    /// For how long each of the others had waited by then.
    pub(super) incomplete: Vec<f64>,
}

impl Latencies {
    /// Returns a quantile, or `None` if there was no operation.
    #[must_use]
    pub fn quantile(&self, share: f64) -> Option<f64> {
        let never = vec![f64::INFINITY; self.incomplete.len()];
        quantile(&[&self.complete[..], &never].concat(), share)
    }

    /// Returns the share of the operations that completed, or `None` if there was none.
    #[must_use]
    pub fn completed(&self) -> Option<f64> {
        share(self.complete.len(), self.count())
    }

    /// Returns the longest time. An operation that is incomplete counts until the end of the run.
    pub(super) fn longest(&self) -> Option<f64> {
        self.complete
            .iter()
            .chain(&self.incomplete)
            .copied()
            .reduce(f64::max)
    }

    fn count(&self) -> usize {
        self.complete.len() + self.incomplete.len()
    }
}

impl Serialize for Latencies {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct Summary {
            count: usize,
            incomplete: usize,
            median: Option<f64>,
            max: Option<f64>,
        }
        let finite = |share| self.quantile(share).filter(|time| time.is_finite());
        let summary = Summary {
            count: self.count(),
            incomplete: self.incomplete.len(),
            median: finite(0.5),
            max: finite(1.0),
        };
        summary.serialize(serializer)
    }
}

pub(super) fn share(part: usize, whole: usize) -> Option<f64> {
    (whole > 0).then(|| part as f64 / whole as f64)
}
