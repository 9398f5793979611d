//! Serf on [turmoil]: runs async code that takes a [`Handle`] in virtual time, on a simulated network.
//!
//! ```
//! use std::time::Duration;
//!
//! use serf_turmoil::Options;
//!
//! let mut sim = serf_turmoil::builder(42).build();
//! sim.host("alice", || async {
//!     let node = serf_turmoil::bind(Options::new("alice")).await?;
//!     Ok(node.ended().await?)
//! });
//! sim.client("bob", async {
//!     let node = serf_turmoil::bind(Options::new("bob")).await?;
//!     node.join(&["alice"]).await?;
//!     serf_turmoil::turmoil::partition("alice", "bob");
//!     tokio::time::sleep(Duration::from_secs(30)).await;
//!     assert_eq!(node.stats().await?.failed, 1);
//!     Ok(())
//! });
//! sim.run().unwrap();
//! ```
//!
//! [`builder`] configures a simulation, and [`bind`] starts a node on one of its hosts. [`RandomFaults`]
//! injects random faults, and [`sweep()`] runs a test with many seeds. The rest of the API is re-exported from `serf-runtime` and is the same on every runtime. A node opens no
//! socket and starts no thread.
//!
//! # Determinism
//!
//! The same seed repeats a run exactly, provided that the code under test is deterministic too:
//!
//! - Write `biased;` in `tokio::select!`. Its random order, like the order in which a
//!   `tokio::sync::watch` wakes receivers, is seeded only with `--cfg tokio_unstable`.
//! - Use `tokio::task::spawn_local` for tasks that own turmoil's TCP streams. A crash drops other
//!   tasks in an order that varies, and each stream then sends a packet.
//! - Take the time from `tokio::time` and [`turmoil::since_epoch`], and avoid threads, entropy and
//!   hash order.
//! - Give each run an empty directory for its snapshots, which are real files.

#![forbid(unsafe_code)]

mod faults;
mod host;
mod simulation;
mod sockets;
mod sweep;

pub use faults::RandomFaults;
#[doc(hidden)]
pub use faults::RandomFaults as Faults;
use serf_runtime::adapter::start_simulated;
pub use serf_runtime::*;
pub use simulation::{builder, run_for};
use sockets::Turmoil;
pub use sweep::{SeedError, sweep, sweep_in_parallel};
pub use turmoil;

/// Starts a node on the current turmoil host. This takes one tick of virtual time.
///
/// The bind address must be a wildcard, the host's own address or name, or a loopback address. Names
/// resolve to the simulation's hosts. Unless [`Options::seed`] is set, the node's seed follows from the
/// simulation's, and differs between hosts and restarts.
///
/// The node runs only as long as the host's future does.
///
/// # Errors
/// Fails if an option is invalid, the address is unavailable or a file cannot be opened.
///
/// # Panics
/// Panics unless it is called from a host's future or a task of `tokio::task::spawn_local`. Also
/// panics if the bind address is not of the simulation's IP version.
pub async fn bind(options: Options) -> Result<Handle, BindError> {
    let (handle, _) = bind_with_events(options).await?;
    Ok(handle)
}

/// Starts a node like [`bind`] and returns a subscription whose first event is the node's own join.
///
/// # Errors
/// See [`bind`].
///
/// # Panics
/// See [`bind`].
pub async fn bind_with_events(options: Options) -> Result<(Handle, Events), BindError> {
    assert!(
        turmoil::in_simulation(),
        "serf_turmoil::bind must be called on a turmoil host or client"
    );
    let started = start_simulated(Turmoil, options, host::resolver()).await?;
    tokio::task::spawn_local(started.event_loop.run());
    Ok((started.handle, started.events))
}

/// The test that README.md shows.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
