//! Finds out why and when a run went wrong, for any kind of failure.
//!
//! - `faults`: the faults that may have caused it
//! - `needs`: the faults, work and settings without which it does not happen
//! - `branch`: the moment from which it was inevitable
//! - `rerun`: the further runs of those two
//! - `traffic`: the kinds of traffic behind it
//! - `rate`: how often it recurs with other seeds

mod branch;
mod faults;
mod needs;
mod rate;
mod rerun;
mod traffic;

pub use branch::{Branch, Inevitability};
pub use needs::Needs;
pub use rate::Rate;
