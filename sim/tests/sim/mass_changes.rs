//! Many simultaneous membership changes reach every node quickly, and about once.

use std::time::Duration;

use serf_core::{Event, MemberEventKind};
use serf_sim::scenario::Trial;
use serf_sim::{Cut, Failure, Traffic, World};

const SECOND: Duration = Duration::from_secs(1);
const NODES: usize = 400;

fn cluster() -> World {
    World::builder(1).nodes(NODES).joined().build()
}

fn sent(world: &World, node: usize) -> u64 {
    let usage = world.usage(node);
    usage.datagram_bytes_sent + usage.stream_bytes_sent
}

#[test]
fn halves_merge_for_a_few_hundred_bytes_per_member() -> Result<(), Failure> {
    let mut world = cluster();
    world.cut_for(Cut::between(0..NODES / 2, NODES / 2..NODES), 60 * SECOND);
    world.run_for(60 * SECOND)?;
    world.run_until_converged(5 * SECOND)?;
    world.run_for(30 * SECOND)?;
    let most = (0..NODES).map(|node| sent(&world, node)).max();
    assert!(most < Some(500 * NODES as u64), "{most:?}");
    Ok(())
}

#[test]
fn many_quick_restarts_cause_no_failure() -> Result<(), Failure> {
    let mut world = cluster();
    world.log_events();
    (1..NODES / 4).for_each(|node| world.crash(node));
    world.run_for(3 * SECOND)?;
    (1..NODES / 4).for_each(|node| world.come_back(node, false));
    world.run_for(30 * SECOND)?;
    let failed =
        |event: &Event| matches!(event, Event::Member(it) if it.kind == MemberEventKind::Failed);
    assert_eq!(world.events().iter().find(|it| failed(&it.event)), None);
    Ok(())
}

#[test]
fn datagrams_carry_all_updates_if_streams_are_blocked() -> Result<(), Failure> {
    let mut world = cluster();
    world.cut(Cut::between(0..NODES, 0..NODES).only(Traffic::Streams));
    (0..NODES / 4).for_each(|node| world.crash(node));
    world.run_until_converged(30 * SECOND).map(drop)
}

#[test]
fn a_newcomer_does_not_rebroadcast_the_members_of_its_seed() -> Result<(), Failure> {
    let mut world = cluster();
    let node = world.add();
    world.come_back(node, false);
    world.run_until_converged(SECOND)?;
    world.run_for(10 * SECOND)?;
    assert!(
        sent(&world, node) < 10 * NODES as u64,
        "{}",
        sent(&world, node)
    );
    Ok(())
}

#[test]
fn seeds_that_leave_and_restart_reunite_with_a_large_cluster() -> Result<(), Failure> {
    for by_name in [false, true] {
        let mut world = cluster();
        (0..NODES).for_each(|node| world.set_seeds(node, &[0, 1], by_name));
        world.run_for(20 * SECOND)?;
        (0..2).for_each(|seed| drop(world.leave(seed)));
        world.run_for(30 * SECOND)?;
        (0..2).for_each(|seed| world.restore(seed));
        world.run_for(10 * SECOND)?;
        for node in 0..NODES {
            assert_eq!(world.node(node).map(|it| it.alive_count()), Some(NODES));
        }
    }
    Ok(())
}

#[test]
fn a_node_that_misses_the_batches_after_a_partition_does_not_wait_for_its_next_probe() {
    let scenario = "lasts = '70s'
        cluster = { nodes = 100, joined = true }
        fault = [{ for = '60s', partition.side = '50%' }]
        expect.converged_within = '1500ms'";
    let trial = Trial::parse(scenario).unwrap();
    for seed in 0..6 {
        let report = trial.run(seed);
        assert!(report.held(), "{report}");
    }
}
