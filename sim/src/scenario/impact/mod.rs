//! What each side of a network fault experiences before, during and after it.
//!
//! - `episode`: the times and sides of a scenario's network faults
//! - `recorder`: records a run
//! - `figures`: the result for one side and period
//! - `bounds`: `[[expect.sides]]`
//! - `worst`: the statistics of a whole run

mod bounds;
mod culprit;
mod episode;
mod figures;
mod recorder;
pub(super) mod worst;

pub use bounds::SideBounds;
pub use figures::{Figures, Latencies, Period, Side};
pub use recorder::Impact;
