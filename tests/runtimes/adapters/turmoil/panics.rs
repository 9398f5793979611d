//! A panic in any task fails the simulation.

use std::future::pending;
use std::time::Duration;

use serf_turmoil::turmoil::Sim;
use serf_turmoil::{builder, run_for, sweep};
use tokio::task::{JoinHandle, spawn_local};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

async fn break_invariant() {
    sleep(SECOND).await;
    panic!("the invariant is broken");
}

/// Returns a simulation whose host spawns a task and forgets it.
fn spawning(seed: u64, spawn: fn() -> JoinHandle<()>) -> Sim<'static> {
    let mut sim = builder(seed).build();
    sim.host("a", move || async move {
        spawn();
        pending().await
    });
    sim
}

#[test]
fn a_panic_in_a_spawned_task_fails_its_seed() {
    let spawners: [fn() -> JoinHandle<()>; 2] = [
        || spawn_local(break_invariant()),
        || tokio::spawn(break_invariant()),
    ];
    for spawn in spawners {
        let failure = sweep(0..5, |seed| {
            let mut sim = spawning(seed, spawn);
            // The first two seeds end before the panic.
            sim.client("b", async move {
                sleep(SECOND * u32::try_from(seed)? * 3 / 4).await;
                Ok(())
            });
            sim.run()
        });
        let failure = failure.unwrap_err();
        assert_eq!(failure.seed, 2);
        for part in ["the invariant is broken", "panics.rs:"] {
            assert!(failure.reason.contains(part), "{failure}");
        }
    }
}

#[test]
fn a_panic_fails_a_simulation_outside_a_sweep_and_no_later_one() {
    let mut sim = spawning(0, || spawn_local(break_invariant()));
    let error = run_for(&mut sim, 5 * SECOND).unwrap_err().to_string();
    assert!(error.contains("the invariant is broken"), "{error}");
    let healthy = |seed| run_for(&mut spawning(seed, || spawn_local(async {})), 5 * SECOND);
    assert_eq!(sweep(0..1, healthy), Ok(()));
}

#[test]
fn a_panic_is_reported_in_place_of_its_consequences() {
    let failure = sweep(0..1, |seed| {
        let mut sim = spawning(seed, || spawn_local(break_invariant()));
        while sim.elapsed() < 5 * SECOND {
            sim.step()?;
        }
        Err("the service does not answer".into())
    });
    let failure = failure.unwrap_err();
    assert!(failure.reason.contains("invariant"), "{failure}");
}
