//! Serf on its simulator: runs async code that takes a [`Handle`] on simulated nodes.
//!
//! A [`Simulation`] is a service with its checks. A [`Sweep`] runs it with many seeds, each under the faults that
//! [`all_faults`] draws, and shrinks the first failure to a [scenario](Trial) that you can keep.
//!
//! ```
//! use std::time::Duration;
//!
//! use serf_sim_runtime::{Handle, Result, Simulation, Sweep, all_faults};
//!
//! // The service announces itself, and withdraws when it is asked to stop.
//! async fn start(node: Handle) -> Result<Handle> {
//!     node.set_tag("ready", "yes").await?;
//!     Ok(node)
//! }
//!
//! async fn run(node: &Handle) -> Result {
//!     node.stop_requested().await?;
//!     node.remove_tag("ready").await?;
//!     Ok(())
//! }
//!
//! let simulation = || {
//!     Simulation::new(start, run).after_healing(async |cluster| {
//!         for (node, _) in cluster.iter() {
//!             let members = node.members().await?;
//!             let ready = members.iter().filter(|member| member.tag("ready").is_some());
//!             assert_eq!(ready.count(), 10, "at {}", node.name());
//!         }
//!         Ok(())
//!     })
//! };
//! let faults = |seed| all_faults(seed, 10, Duration::from_secs(60));
//! Sweep::new(0..5).run(faults, simulation)?;
//! # Ok::<(), serf_sim_runtime::SweepError>(())
//! ```
//!
//! The rest of the API is re-exported from `serf-runtime`, and is the same on every runtime.
//!
//! # Where to go on
//!
//! | To | Use |
//! |---|---|
//! | run an ordinary tokio service, with the sockets and files of `serf-io` | `Simulation::on_tokio`, of the feature `tokio` |
//! | control the clocks, hash maps and random numbers of dependencies | [`Simulation::simulate_std`] |
//! | run clients or a database beside the service | [`Simulation::program`] |
//! | restart a process that exits | [`Simulation::supervisor`] |
//! | name hosts, and spare them or aim at them | [`Faults`] |
//! | require that something happens in some seed | [`Sweep::sometimes`] |
//!
//! # Without tokio
//!
//! A service that does not run on tokio has to:
//!
//! - Talk to its peers through its handle.
//! - Take timers and tasks from the handle: [`Handle::sleep`], [`Handle::timeout`] and [`Handle::spawn`].
//! - Avoid threads and a `select!` that is not biased.
//! - End its tasks when the node stops.
//!
//! A run fails if it notices a foreign timer, task, thread or socket, and a sweep fails if a seed does not repeat.
//! The files in this crate's directory `lints` flag the calls that a run can miss, such as those of `std::fs`.
//!
//! # Logs
//!
//! `SERF_LOG=info` prints the lines of [`tracing`], each with its node and the simulated time.
//! `SERF_LOG_NODE=node-1,node-4` selects nodes. A subscriber of your own gets the fields `sim.node` and `sim.time`.

#![forbid(unsafe_code)]

mod application;
mod bridge;
mod checks;
mod cluster;
#[cfg(feature = "conformance")]
#[doc(hidden)]
pub mod conformance;
mod disk;
mod executor;
mod explain;
mod faults;
mod foreign;
mod kept;
mod log;
mod offspring;
#[cfg(feature = "tokio")]
mod on_tokio;
mod process;
mod program;
mod runner;
mod shrink;
mod simulation;
mod sometimes;
mod sweeping;
mod system;
mod targets;
mod wakers;
mod watchdog;

pub use cluster::Cluster;
pub use faults::{all_faults, faults_of, random_faults};
pub use log::timeline::is_crashing;
pub use program::Program;
#[doc(inline)]
pub use serf_runtime::testing::{SeedError, sweep};
pub use serf_runtime::*;
#[doc(inline)]
pub use serf_sim::scenario::model::FaultKind;
pub use serf_sim::scenario::{Report, Trial};
pub use serf_sim::{self, Failure};
pub use simulation::Simulation;
pub use sometimes::happened;
pub use sweeping::{Sweep, SweepError};
pub use targets::Faults;

/// The result of a service or a check. An error fails the run.
pub type Result<T = (), E = Box<dyn std::error::Error>> = std::result::Result<T, E>;

/// The test that README.md shows.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
