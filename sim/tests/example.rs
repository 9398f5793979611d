//! The test that README.md shows.

use std::time::Duration;

use serf_sim::{Failure, Status, World};

#[test]
fn all_nodes_detect_a_crash_despite_packet_loss() -> Result<(), Failure> {
    let mut world = World::builder(42).nodes(100).loss(0.05).build();
    world.join_all_through(0);
    world.run_until_converged(Duration::from_secs(60))?;

    world.crash(7);
    let bound = Duration::from_secs(30);
    world.run_until(bound, "all others mark node 7 as failed", |world| {
        world.holders(7, Status::Failed) == 99
    })?;
    Ok(())
}
