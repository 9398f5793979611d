//! The tonic service keeps following a member, unless it cannot notice a half-open connection.

use std::cell::Cell;

use serf_services::feed;
use serf_sim_runtime::{Handle, Result, Simulation, Stopped, Sweep, SweepError, Trial, all_faults};

use crate::{SECOND, find, seeds};

/// A node, and the number of updates that it has had.
type Follower = (Handle, Cell<u64>);

fn faults(seed: u64) -> Trial {
    all_faults(seed, 10, 40 * SECOND)
}

fn simulation(pings: bool) -> Simulation<Follower> {
    let start = async |node| Ok::<_, Stopped>((node, Cell::new(0)));
    let run = async move |(node, updates): &Follower| {
        feed::run(node, &seeds(), pings, |_| updates.update(|count| count + 1)).await
    };
    let service = Simulation::new(start, run).on_tokio();
    service.after_healing(async |cluster| {
        let before = Vec::from_iter(cluster.iter().map(|(_, (_, updates))| updates.get()));
        assert_eq!(before.len(), 10);
        cluster
            .get("node-0")
            .ok_or("it is down")?
            .0
            .sleep(10 * SECOND)
            .await?;
        for ((node, (_, updates)), before) in cluster.iter().zip(before) {
            if updates.get() == before {
                return Err(format!("no update reaches {}", node.name()).into());
            }
        }
        Ok(())
    })
}

#[test]
fn every_instance_gets_updates_again_after_any_faults() -> Result<(), SweepError> {
    Sweep::new(0..30).run(faults, || simulation(true))
}

#[test]
fn a_sweep_finds_the_wait_on_a_half_open_connection() {
    let buggy = || simulation(false);
    let file = find(
        Sweep::new(0..100),
        faults,
        buggy,
        simulation(true),
        "no update reaches",
    );
    assert!(file.contains("power_off"));
}
