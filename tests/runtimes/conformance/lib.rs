//! Tests that cross crates, and what they share.
//!
//! [`mod@conformance`] is the suite that every runtime adapter passes. An adapter takes part with an
//! implementation of [`Runtime`], as in [`runtimes`], and one line:
//! `serf_tests::conformance!(MyRuntime);`.
//!
//! The suite is in `membership`, `handles`, `embedding`, `state`, `messages`, `requests`, `addresses`, `layer`,
//! `portable`, `trouble`, `recording` and `operating_system`; `harness`, `net`, `proxy` and `populous` are what its
//! tests need. Beside this crate's library,
//! `adapters/api.rs` checks that the adapters have one API, `adapters/cores.rs` tests handles on other
//! executors, and `benches/runtimes` measures what nodes cost on each.

#![forbid(unsafe_code)]
#![allow(clippy::unwrap_used)]

pub mod addresses;
pub mod conformance;
pub mod embedding;
mod executors;
pub mod handles;
mod harness;
pub mod layer;
pub mod load;
pub mod membership;
pub mod messages;
mod net;
pub mod operating_system;
mod populous;
pub mod portable;
mod proxy;
pub mod recording;
pub mod requests;
pub mod runtimes;
pub mod state;
pub mod trouble;

pub use executors::Executor;
pub use harness::{Runtime, eventually, loopback, options, within};
