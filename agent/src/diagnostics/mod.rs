//! Helps an operator to understand how a cluster behaves.
//!
//! - `demo`: a small cluster in one process, in which to try out failures
//! - `reachability`: finds the broken paths between members, and explains them
//! - `scenario`: describes a cluster or a configuration as a scenario for the simulator

pub(crate) mod demo;
pub(crate) mod reachability;
pub(crate) mod scenario;
