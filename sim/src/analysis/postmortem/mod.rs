//! Reconstructs an incident from the [journals](serf_core::journal) or logs of several real nodes.
//!
//! The result shows which members were marked as failed, by which nodes and why, and can be turned
//! into a scenario.
//!
//! - `witness`, `log`: read one journal or log
//! - `clocks`, `failures`: estimate clock offsets and network conditions
//! - `case`: build a timeline for each failure
//! - `again`: build the scenario

mod again;
mod case;
mod clocks;
mod failures;
mod log;
mod witness;

use std::time::Duration;

pub use case::{Case, Condition};
pub use witness::Witness;

use clocks::Clocks;

/// The combined analysis of several journals and logs. Times are seconds since the earliest one
/// began.
#[derive(Debug)]
pub struct Postmortem {
    witnesses: Vec<Witness>,
    clocks: Clocks,
    cases: Vec<Case>,
}

impl Postmortem {
    /// Analyses the records of the witnesses.
    #[must_use]
    pub fn of(witnesses: Vec<Witness>) -> Self {
        let clocks = Clocks::of(&witnesses);
        let cases = case::all(&witnesses, &clocks);
        Self {
            witnesses,
            clocks,
            cases,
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

    /// Returns the datagram loss between healthy witnesses, or `None` if they exchanged no
    /// datagrams.
    #[must_use]
    pub fn loss(&self) -> Option<f64> {
        self.clocks.loss
    }

    /// Returns the failures in chronological order.
    #[must_use]
    pub fn cases(&self) -> &[Case] {
        &self.cases
    }
}
