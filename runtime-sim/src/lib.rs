//! Serf on its simulator: runs async code that takes a [`Handle`] on simulated nodes.
//!
//! A [`Simulation`] runs a service on every node of a [scenario](Trial), which comes from a file or from
//! [`random_faults`]. [`sweep()`] runs a test with many seeds. The rest of the API is re-exported from
//! `serf-runtime` and is the same on every runtime.
//!
//! # Determinism
//!
//! The same seed repeats a run exactly, provided that the service is deterministic too. It takes timers, tasks,
//! the time and random numbers from its handle ([`Handle::sleep`], [`Handle::spawn`], [`Handle::uptime`],
//! [`Handle::random`]), and avoids threads, hash order and a `select!` that is not biased.
//!
//! # Source layout
//!
//! - `simulation`, `cluster`, `faults`: the API
//! - `bridge`: connects the nodes of a world to their handles and tasks
//! - `process`: one run of a node's service, and what its commands mean to the checks
//! - `executor`: the tasks, and the order in which they run
//! - `program`: how a world calls this crate
//! - `conformance`: nodes that start from their options, and raw sockets, for this project's tests

#![forbid(unsafe_code)]

mod bridge;
mod cluster;
#[cfg(feature = "conformance")]
#[doc(hidden)]
pub mod conformance;
mod executor;
mod faults;
mod process;
mod program;
mod simulation;

pub use cluster::Cluster;
pub use faults::random_faults;
#[doc(inline)]
pub use serf_runtime::testing::{SeedError, sweep};
pub use serf_runtime::*;
pub use serf_sim::scenario::{Report, Trial};
pub use serf_sim::{self, Failure};
pub use simulation::Simulation;

/// The result of a service or a check. An error fails the run.
pub type Result<T = (), E = Box<dyn std::error::Error>> = std::result::Result<T, E>;

/// The test that README.md shows.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
