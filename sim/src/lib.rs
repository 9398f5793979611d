//! Deterministic simulation of Serf clusters in virtual time.
//!
//! A [`World`] drives real [`Node`](serf_core::Node)s through the same calls as a runtime adapter,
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
//! - Engine: `world`, `builder`, `agenda`, `queue`, `event`, `rng`, `trace`, `pool`
//! - Multithreading: `ahead` (lookahead), `errand` (jobs), `crew` (the thread pool)
//! - Input delivery: `deliver`, `segment`, `processor`, `blocked`
//! - Hosts and restarts: `host`, `clock`, `disk`, `identity`, `lives`, `returning`
//! - Network: `network`, `links`, `link`, `medium`, `stream`
//! - Commands and faults: `operate`, `forge`, `lasting`, `faults`, `application`
//! - Inspection: `look`, [`check`], [`chronicle`], `clusters`, `failure`
//! - Tools: [`scenario`], [`lifeguard`], [`replay`], [`postmortem`]

#![forbid(unsafe_code)]

mod agenda;
mod ahead;
mod application;
mod blocked;
mod builder;
pub mod check;
pub mod chronicle;
mod clock;
mod clusters;
mod crew;
mod deliver;
mod disk;
mod errand;
mod event;
mod failure;
mod faults;
mod forge;
mod host;
mod identity;
mod lasting;
pub mod lifeguard;
mod link;
mod links;
mod lives;
mod look;
mod medium;
mod network;
mod operate;
mod pool;
pub mod postmortem;
mod processor;
mod queue;
pub mod replay;
mod returning;
mod rng;
pub mod scenario;
mod segment;
mod stream;
mod trace;
mod world;

pub use builder::{Builder, MAX_COORDINATES};
pub use event::Op;
pub use failure::Failure;
pub use faults::Faults;
pub use forge::Forgery;
pub use host::{State, Usage};
pub use link::{Burst, Latency, Link, Ratio};
pub use links::{Route, RouteId};
pub use medium::{Regions, Uplink};
pub use network::{Cut, CutId, Traffic};
pub use queue::{Queue, Ticket};
pub use trace::TraceHash;
pub use world::{Logged, World};

/// The program that README.md shows.
#[cfg(doctest)]
#[doc = include_str!("../README.md")]
struct Readme;
