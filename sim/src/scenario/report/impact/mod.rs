//! What each side of a network fault experiences before, during and after it.
//!
//! - `episode`: the times and sides of a scenario's network faults
//! - `recorder`: records a run
//! - `figures`: the result for one side and period
//! - `worst`: the statistics of a whole run

pub(in crate::scenario) mod culprit;
mod episode;
mod figures;
mod recorder;
pub(in crate::scenario) mod worst;

pub use figures::{Figures, Latencies, Side};
pub use recorder::Impact;
