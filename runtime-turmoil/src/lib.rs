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
//! # Faults by hand
//!
//! [`builder`] returns turmoil's `Builder`, and `sim` is turmoil's `Sim`.
//!
//! | Fault | Call | Effect |
//! |---|---|---|
//! | Latency | `min_message_latency`, `max_message_latency`, `sim.set_link_latency` | 0 to 100 ms by default. Packets arrive at the start of a tick, which is 20 ms unless you set `tick_duration` |
//! | Loss | `fail_rate`, `sim.set_link_fail_rate` | each packet can break its link, which drops all packets in flight on it. TCP segments are not retransmitted, so an affected stream stalls until it times out. Loss also heals a one-way partition |
//! | Partition | `sim.partition`, `partition_oneway`, `repair` | packets are dropped, and a node's connection attempts time out |
//! | Delay | `sim.hold`, `release` | packets wait |
//! | Crash | `sim.crash` | all tasks are dropped and their streams closed. The host then answers nothing, as if it were switched off |
//! | Restart | `sim.bounce` | crashes the host if it runs, and calls its function again. The node gets a new seed |
//!
//! # Your own sockets
//!
//! Your own TCP and UDP traffic meets the same faults if it uses `serf_turmoil::turmoil::net`, whose types mirror those of
//! `tokio::net`. Swap the import with a Cargo feature, because `cfg(test)` is not set in a library that is called from `tests/`.
//! On these sockets, a connection attempt that is lost is refused.
//!
//! # Limits
//!
//! - **Addresses.** A host has one address. A node binds to a wildcard, to that address or to the host's name. With
//!   `IpVersion::V6`, bind to `[::]`.
//! - **Names** resolve to the hosts that have been added, one address each.
//! - **Tasks.** Call `bind` from the host's future or from `spawn_local`, not from `tokio::spawn`. When that future
//!   returns, the host and its node freeze.
//! - **Files.** Snapshots, keyring files and journals are real files, so they survive a restart. They are written
//!   synchronously: a crash loses no snapshot record, where a real one can lose those of the last 500 ms.
//! - **Ports.** turmoil never frees the port of a failed connection attempt, and panics after 16,384 on one host.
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
