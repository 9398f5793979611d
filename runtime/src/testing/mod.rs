//! What the simulators for services share: `serf-turmoil` and `serf-sim-runtime`.
//!
//! Applications use what those crates re-export.

// Without the feature, no simulator uses the parts that only it exports.
#![cfg_attr(not(feature = "internal"), allow(dead_code, unreachable_pub))]

mod attempt;
pub mod panics;
mod parallel;
mod seeds;
mod sweep;
mod transcript;

use std::cell::Cell;

pub use sweep::{SeedError, command, describe, sweep};

#[cfg(feature = "internal")]
pub use self::{
    attempt::Attempt,
    parallel::{on_new_thread, on_threads, sweep_in_parallel, thread_count},
    seeds::{repeats_one_seed, show_progress},
    sweep::{command_of_test, judge, of_whole_sweep},
    transcript::{Purpose, explain, purpose, record_step},
};

/// Returns how to start a node instead, if the calling code runs on a simulated host.
pub type HostCheck = fn() -> Option<&'static str>;

thread_local! {
    static HOST_CHECK: Cell<HostCheck> = const { Cell::new(|| None) };
}

/// Makes the adapters of real runtimes refuse to start a node on this thread's simulated hosts.
pub fn refuse_real_nodes(check: HostCheck) {
    HOST_CHECK.set(check);
}

/// Returns how to start a node instead, if the caller runs on a simulated host.
pub(crate) fn simulated_host() -> Option<&'static str> {
    HOST_CHECK.get()()
}
