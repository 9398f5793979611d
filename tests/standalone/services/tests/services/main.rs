//! The services on simulated nodes and on real sockets, and the bugs that a sweep finds in them.

mod feed;
mod real;
mod store;
mod storm;

use std::time::Duration;

use serf_sim_runtime::{Simulation, Sweep, Trial};

const SECOND: Duration = Duration::from_secs(1);

fn seeds() -> Vec<String> {
    (0..3).map(|node| format!("node-{node}")).collect()
}

/// Sweeps until `buggy` shows the symptom. Checks that the failure shrinks to one or two faults, under which
/// `fixed` passes, and returns that scenario as a file.
fn find<S: 'static>(
    sweep: Sweep,
    faults: impl Fn(u64) -> Trial + Sync,
    buggy: impl Fn() -> Simulation<S> + Sync,
    fixed: Simulation<S>,
    symptom: &str,
) -> String {
    let error = sweep.run(faults, &buggy).unwrap_err();
    println!("{error}");
    let (shrunk, seed) = error.shrunk().expect("the failure repeats");
    let failure = buggy().run(shrunk, seed).unwrap_err();
    assert!(failure.found.contains(symptom), "{failure}");
    fixed.run(shrunk, seed).unwrap();
    let file = shrunk.to_toml();
    assert!((1..=2).contains(&file.matches("[[fault]]").count()));
    file
}
