//! What each side of a network fault experiences before, during and after it.
//!
//! - `episode`: the times and sides of a scenario's network faults
//! - `recorder`: records a run
//! - `figures`: the result for one side and period
//! - `bounds`: `[[expect.sides]]`

mod bounds;
mod episode;
mod figures;
mod recorder;

pub use bounds::SideBounds;
pub use figures::{Figures, Latencies, Period, Side};
pub use recorder::Impact;
