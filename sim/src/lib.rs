//! Deterministic simulation of Serf clusters in virtual time.
//!
//! A [`World`] drives real [`Node`]s through the same calls as a runtime adapter,
//! and simulates their hosts and network. Minutes in a cluster of a thousand nodes take seconds,
//! and every failure can be reproduced from its seed.
//!
//! ```
//! use std::time::Duration;
//! use serf_sim::{Latency, World};
//!
//! # fn main() -> Result<(), serf_sim::Failure> {
//! let mut world = World::builder(42)
//!     .nodes(20)
//!     .latency(Latency::Constant(Duration::from_millis(2)))
//!     .loss(0.01)
//!     .build();
//! world.join_all_through(0);
//! world.run_until_converged(Duration::from_secs(60))?;
//! world.crash(7);
//! world.run_until_converged(Duration::from_secs(60))?;
//! # Ok(())
//! # }
//! ```
//!
//! # In your own tests
//!
//! Run each test with many seeds. A failure reports its seed, and here `SEEDS=13..14 cargo test`
//! reproduces seed 13 exactly:
//!
//! ```
//! use std::ops::Range;
//! use std::time::Duration;
//! use serf_sim::{Failure, World};
//!
//! /// Twenty seeds in each build, and others with `SEEDS=1000..2000 cargo test`.
//! fn seeds() -> Range<u64> {
//!     let text = std::env::var("SEEDS").unwrap_or("0..20".to_owned());
//!     let (from, to) = text.split_once("..").expect("SEEDS is A..B");
//!     from.parse().expect("a seed")..to.parse().expect("a seed")
//! }
//!
//! # /*
//! #[test]
//! # */
//! fn a_crash_is_noticed_whatever_the_seed() -> Result<(), Failure> {
//!     for seed in seeds() {
//!         let mut world = World::builder(seed).nodes(20).loss(0.05).build();
//!         world.join_all_through(0);
//!         world.run_until_converged(Duration::from_secs(60))?;
//!         world.crash(7);
//!         world.run_until_converged(Duration::from_secs(60))?;
//!     }
//!     Ok(())
//! }
//! # fn main() -> Result<(), Failure> { a_crash_is_noticed_whatever_the_seed() }
//! ```
//!
//! To run your own service on the nodes, take their events from [`World::next_event`], and ask
//! [`World::reaches`] whether its requests get through.
//!
//! The standard [checks](check) verify the protocol's invariants in every world. For other
//! assertions, inspect the world or its [event log](World::events).
//!
//! # Implementation
//!
//! Time jumps from one queue entry to the next, and simultaneous entries run in insertion order.
//! Each node has one wake-up in the queue. Every input and action feeds a rolling [`TraceHash`], so
//! equal hashes mean equal runs.
//!
//! A module imports only from those above it in this table.
//!
//! | Module | Owns |
//! |---|---|
//! | `rng` | the random streams that derive from the seed |
//! | `network` | links, partitions, regions and the packets in flight |
//! | `engine` | virtual time, the event queue and the trace |
//! | `hosts` | each node's process, clock, disk and sockets; addresses and names |
//! | `world` | the public interface and the main loop, which connect those three |
//! | [`chronicle`] | the data of reports |
//! | [`check`] | the invariants |
//! | `builder` | a new world, with the standard checks |
//! | [`scenario`] | runs that are described in TOML or drawn at random |
//! | `analysis` | [`lifeguard`], [`postmortem`] and [`replay`] |

#![forbid(unsafe_code)]

mod analysis;
mod builder;
pub mod check;
pub mod chronicle;
mod engine;
mod faults;
mod hosts;
mod network;
mod node_set;
mod rng;
mod rows;
pub mod scenario;
mod world;

pub use analysis::{lifeguard, postmortem, replay};
pub use builder::{Builder, MAX_COORDINATES};
pub use engine::event::Op;
pub use engine::queue::{Queue, Ticket};
pub use engine::trace::TraceHash;
pub use faults::FaultCounts;
#[doc(hidden)]
pub use faults::FaultCounts as Faults;
pub use hosts::{State, Usage};
pub use network::{
    Burst, Cut, CutId, Forgery, Latency, Link, Ratio, Regions, Route, RouteId, Traffic, Uplink,
};
pub use serf_core::keyring::{Key, Keyring};
pub use serf_core::wire::label::Label;
pub use serf_core::{self, *};
#[doc(hidden)]
pub use world::hosting;
pub use world::{Failure, Logged, World};

/// The program that README.md shows.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
