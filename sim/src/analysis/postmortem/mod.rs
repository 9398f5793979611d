//! Reconstructs an incident from the [journals](serf_core::journal) or logs of several real nodes.
//!
//! The result shows which members were marked as failed, by which nodes and why, and can be turned
//! into a scenario. [`Postmortem::reproduce`] runs that scenario and compares it with the incident.
//!
//! - `witness`, `log`: read one journal or log
//! - `clocks`, `failures`: estimate clock offsets and latency
//! - `case`: build a timeline for each failure
//! - `evidence`: merge all observations on the common clock
//! - `inference`, `sides`, `fit`: infer each `outage`, the sides of a partition, and its times
//! - `loss`: estimate the packet loss outside those faults
//! - `scenario`, `reproduction`: build the scenario, run it and compare the failures

mod case;
mod clocks;
mod evidence;
mod failures;
mod fit;
mod inference;
mod log;
mod loss;
mod outage;
mod reproduction;
mod scenario;
mod sides;
mod witness;

use std::time::Duration;

use serf_core::Name;

pub use case::{Case, Condition};
pub use reproduction::{Comparison, Reproduction};
pub use witness::Witness;

use clocks::Clocks;
use evidence::Evidence;
use outage::Outage;

/// The combined analysis of several journals and logs. Times are seconds since the earliest one
/// began.
#[derive(Debug)]
pub struct Postmortem {
    witnesses: Vec<Witness>,
    clocks: Clocks,
    cases: Vec<Case>,
    /// All members, sorted. A member's index is its node number in the scenario.
    names: Vec<Name>,
    outages: Vec<Outage>,
    loss: Option<f64>,
}

impl Postmortem {
    /// Analyses the records of the witnesses.
    #[must_use]
    pub fn of(witnesses: Vec<Witness>) -> Self {
        let clocks = Clocks::of(&witnesses);
        let mut cases = case::all(&witnesses, &clocks);
        let evidence = Evidence::of(&witnesses, &clocks);
        let outages = inference::infer(&evidence, &cases);
        inference::mark_partitioned(&mut cases, &outages, &evidence);
        Self {
            witnesses,
            clocks,
            cases,
            loss: loss::estimate(&evidence, &outages),
            names: evidence.names,
            outages,
        }
    }

    /// Returns the witnesses in their original order.
    #[must_use]
    pub fn witnesses(&self) -> &[Witness] {
        &self.witnesses
    }

    /// Returns the start and end of a witness's record.
    #[must_use]
    pub fn span(&self, witness: usize) -> (f64, f64) {
        let it = &self.witnesses[witness];
        let at = |time| self.clocks.seconds(witness, time);
        (at(it.began), at(it.ended))
    }

    /// Returns `true` if a witness's clock could be aligned with the first one's, through exchanged
    /// datagrams or log timestamps. Otherwise its times are a guess.
    #[must_use]
    pub fn is_aligned(&self, witness: usize) -> bool {
        self.clocks.is_aligned(witness)
    }

    /// Returns the median latency between witnesses, or `None` if they exchanged no datagrams.
    #[must_use]
    pub fn latency(&self) -> Option<Duration> {
        self.clocks.latency
    }

    /// Returns the datagram loss between witnesses outside the incident, from 0 to 1, or `None` if
    /// they exchanged too few datagrams.
    #[must_use]
    pub fn loss(&self) -> Option<f64> {
        self.loss
    }

    /// Returns the failures in chronological order.
    #[must_use]
    pub fn cases(&self) -> &[Case] {
        &self.cases
    }
}
