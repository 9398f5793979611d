//! Finds out why and when a run went wrong, for any kind of failure.
//!
//! - `faults`: the faults that may have caused it, and those that it needs
//! - `branch`: the moment from which it was inevitable
//! - `rerun`: the further runs of those two
//! - `rate`: how often it recurs with other seeds

mod branch;
mod faults;
mod rate;
mod rerun;

pub use branch::{Branch, Inevitability};
pub use rate::Rate;
