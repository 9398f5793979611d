//! The statistics of a run, each with the way in which a regression gate judges it.
//!
//! Summaries, pages and baselines all come from this table, so the gate judges every statistic that they show.

use super::fates::{MESSAGES, QUERIES, WRITES};
use super::impact::{Impact, worst};
use super::{DELIVERED, INTERVENTIONS, NOTICED, Report, WRONG_AGAIN, WRONG_VIEWS};

/// How a regression gate judges a statistic. Lower is always better.
#[derive(Debug, Clone, Copy, PartialEq)]
#[non_exhaustive]
pub struct Judging {
    /// A rise up to this is too small to matter, in the unit of the statistic.
    pub floor: f64,
    /// Whether its mean must be shown to be within a tolerance. That is impossible for tails and for
    /// counts of rare events, so those fail when they are shown to be worse.
    pub needs_proof: bool,
}

impl Judging {
    /// A time that depends on the phase of the protocol's timers.
    const TIMEOUT: Self = Self {
        floor: 0.5,
        needs_proof: true,
    };
    /// A time that consists of round trips.
    const LATENCY: Self = Self {
        floor: 0.001,
        needs_proof: true,
    };
    const TRAFFIC: Self = Self {
        floor: 0.0,
        needs_proof: true,
    };
    const COUNT: Self = Self {
        floor: 0.0,
        needs_proof: false,
    };

    const fn erratic(self) -> Self {
        Self {
            needs_proof: false,
            ..self
        }
    }

    /// Returns how the statistic of this name is judged. Benchmarks have names of their own, which are
    /// judged by their unit, and without a floor.
    #[must_use]
    pub fn of(name: &str) -> Self {
        let names = Report::default().times().map(|(name, _)| name);
        let mut tails = names.iter().zip(TIMES);
        if let Some((.., judging)) = TOTALS.iter().find(|total| total.0 == name) {
            *judging
        } else if let Some((_, judging)) = tails.find(|(time, _)| name.starts_with(**time)) {
            judging.erratic()
        } else if name.ends_with("[s]") {
            Self {
                floor: 0.0,
                ..Self::LATENCY
            }
        } else if name.starts_with("bytes") || name.starts_with("datagrams") {
            Self::TRAFFIC
        } else {
            Self::COUNT
        }
    }
}

/// Where the value of a statistic comes from.
enum Source {
    /// The counter of a check that has the same name.
    Tally,
    /// This figure of the worst side of the network faults.
    Side(&'static str),
    /// This latency of queries, writes or messages.
    Latency(&'static str),
    Computed(fn(&Report) -> Option<f64>),
}

/// How each of [`Report::times`] is judged.
const TIMES: [Judging; 4] = [
    Judging::TIMEOUT,
    Judging::TIMEOUT,
    Judging::LATENCY,
    Judging::LATENCY,
];

/// The statistics that have one value per run.
const TOTALS: &[(&str, Source, Judging)] = &[
    (
        "joined after [s]",
        Source::Computed(|run| run.joined_after),
        Judging::TIMEOUT.erratic(),
    ),
    (
        "converged after [s]",
        Source::Computed(|run| run.converged_after),
        Judging::TIMEOUT,
    ),
    (
        "typical event latency [s]",
        Source::Computed(|run| run.percentile(DELIVERED, 0.5)),
        Judging::LATENCY,
    ),
    (
        "typical detection time [s]",
        Source::Computed(|run| run.percentile(NOTICED, 0.5)),
        Judging::TIMEOUT,
    ),
    (WRONG_AGAIN, Source::Tally, Judging::COUNT),
    (
        "running nodes taken for failed",
        Source::Tally,
        Judging::COUNT,
    ),
    ("running nodes forgotten", Source::Tally, Judging::COUNT),
    ("false failures", Source::Tally, Judging::COUNT),
    (
        "taken for failed for no known reason",
        Source::Tally,
        Judging::COUNT,
    ),
    (
        "events that did not reach everybody",
        Source::Tally,
        Judging::COUNT,
    ),
    (
        "events that they said they missed",
        Source::Tally,
        Judging::COUNT,
    ),
    (Impact::FLAPS, Source::Tally, Judging::COUNT),
    ("events refused", Source::Tally, Judging::COUNT),
    (QUERIES.lost, Source::Tally, Judging::COUNT),
    (QUERIES.refused, Source::Tally, Judging::COUNT),
    (
        "typical query latency [s]",
        Source::Latency(QUERIES.median),
        Judging::LATENCY,
    ),
    (
        "longest query latency [s]",
        Source::Latency(QUERIES.longest),
        Judging::LATENCY.erratic(),
    ),
    (WRITES.lost, Source::Tally, Judging::COUNT),
    (WRITES.refused, Source::Tally, Judging::COUNT),
    (
        "typical write latency [s]",
        Source::Latency(WRITES.median),
        Judging::LATENCY,
    ),
    (
        "longest write latency [s]",
        Source::Latency(WRITES.longest),
        Judging::LATENCY.erratic(),
    ),
    (MESSAGES.lost, Source::Tally, Judging::COUNT),
    (MESSAGES.refused, Source::Tally, Judging::COUNT),
    (
        "typical message latency [s]",
        Source::Latency(MESSAGES.median),
        Judging::LATENCY,
    ),
    (
        "longest message latency [s]",
        Source::Latency(MESSAGES.longest),
        Judging::LATENCY.erratic(),
    ),
    (INTERVENTIONS, Source::Tally, Judging::COUNT),
    (WRONG_VIEWS, Source::Tally, Judging::COUNT),
    (
        "bytes per node and second",
        Source::Computed(|run| Some(run.bytes_per_node_per_second)),
        Judging::TRAFFIC,
    ),
    (
        "datagrams per node and second",
        Source::Computed(|run| Some(run.datagrams_per_node_per_second)),
        Judging::TRAFFIC,
    ),
    (
        "worst side: failures of reachable members per node",
        Source::Side(worst::FAILURES),
        Judging::COUNT,
    ),
    (
        "worst side: partition noticed after [s]",
        Source::Side(worst::NOTICED),
        Judging::TIMEOUT.erratic(),
    ),
    (
        "worst side: per cent not asked",
        Source::Side(worst::UNASKED),
        Judging::COUNT,
    ),
    (
        "worst side: per cent without a reply",
        Source::Side(worst::UNANSWERED),
        Judging::COUNT,
    ),
    (
        "worst side: per cent of work that never arrived",
        Source::Side(worst::UNDELIVERED),
        Judging::COUNT,
    ),
    (
        "worst side: event latency [s], median",
        Source::Side(worst::TYPICAL_EVENT),
        Judging::LATENCY.erratic(),
    ),
    (
        "worst side: event latency [s], most",
        Source::Side(worst::EVENT),
        Judging::LATENCY.erratic(),
    ),
    (
        "worst side: write latency [s], most",
        Source::Side(worst::WRITE),
        Judging::LATENCY.erratic(),
    ),
    (
        "worst side: message latency [s], most",
        Source::Side(worst::MESSAGE),
        Judging::LATENCY.erratic(),
    ),
];

impl Report {
    /// Returns the named statistics, except [times](Self::times) and faults.
    #[must_use]
    pub fn totals(&self) -> Vec<(&str, f64)> {
        let values = TOTALS.iter().filter_map(|(name, source, _)| {
            let value = match source {
                Source::Tally => self.tally(name)? as f64,
                Source::Side(figure) => self.worst_side(figure)?,
                Source::Latency(name) => self.latency(name)?,
                Source::Computed(compute) => compute(self)?,
            };
            Some((*name, value))
        });
        values.collect()
    }
}
