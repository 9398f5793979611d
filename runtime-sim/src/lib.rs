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
//! # What a service has to do
//!
//! An ordinary tokio service takes its sockets and files from the crate `serf-io`, and runs with
//! `Simulation::on_tokio`, which needs the feature `tokio`. Its lints are in `lints/tokio/clippy.toml`. Any other
//! service has to:
//!
//! - Talk to its peers through its handle.
//! - Take timers, tasks, the time and random numbers from the handle: [`Handle::sleep`], [`Handle::timeout`],
//!   [`Handle::spawn`], [`Handle::uptime`], [`Handle::wall_time`] and [`Handle::random`].
//! - Avoid threads, hash order and a `select!` that is not biased.
//! - End its tasks when the node stops.
//!
//! A run fails if it notices a foreign timer, task or thread, and a sweep fails if a seed does not repeat. The
//! file `lints/clippy.toml` of this crate flags the calls that a run can miss, such as `Instant::now`.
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
