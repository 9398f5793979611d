//! The conformance suite on the simulator's engine, and what only a `Simulation` does.

mod example;
mod failures;
mod faults;
mod foreign;
mod life;
mod like_tokio;
mod no_help;
mod overload;
mod planted_bug;
mod runs;
mod subscriber;
mod sweeps;

mod conformance {
    serf_tests::conformance!(serf_tests::runtimes::Simulator, simulated);
}

use std::time::Duration;

use serf_sim_runtime::{Handle, Result, Simulation, Trial};

const SECOND: Duration = Duration::from_secs(1);

/// Returns a minute in a joined cluster, with the given further keys.
fn scenario(nodes: usize, keys: &str) -> Trial {
    let text = format!("lasts = '1m'\ncluster = {{ nodes = {nodes}, joined = true }}\n{keys}");
    Trial::parse(&text).unwrap()
}

/// Returns a service whose only state is its handle.
fn stateless(run: impl AsyncFn(&Handle) -> Result + 'static) -> Simulation<Handle> {
    Simulation::new(async |node| -> Result<Handle> { Ok(node) }, run)
}

#[track_caller]
fn assert_mentions(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "{text:?} should mention {part:?}");
    }
}
