//! Many simultaneous membership changes reach every node quickly, and about once.

use std::ops::Range;
use std::time::Duration;

use serf_core::{Event, MemberEventKind, Node, Status};
use serf_sim::scenario::Trial;
use serf_sim::{Cut, Failure, Traffic, World};

const SECOND: Duration = Duration::from_secs(1);
const NODES: usize = 400;

/// The seeds of a target, which is a share because single nodes can be much slower.
const SEEDS: Range<u64> = 0..4;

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

/// Cuts off every other node. Returns how long after the first node each of the rest has marked each of those as failed.
fn delays_after_lost_half(seed: u64, nodes: usize) -> Result<Vec<Duration>, Failure> {
    let step = SECOND / 4;
    let mut world = World::builder(seed).nodes(nodes).joined().build();
    let (lost, rest) = ((0..nodes).step_by(2), (1..nodes).step_by(2));
    world.cut(Cut::between(lost.clone(), rest));
    // For each lost member, the nodes that know, and since when the first has.
    let mut spread = Vec::from_iter(lost.map(|member| (member, 0, Duration::ZERO)));
    let mut delays = Vec::new();
    for elapsed in (1..=240).map(|nth| step * nth) {
        world.run_for(step)?;
        for (member, known, first) in &mut spread {
            // The nodes of its own side do not mark it as failed.
            let holders = world.holders(*member, Status::Failed);
            if *known == 0 {
                *first = elapsed;
            }
            delays.extend((*known..holders).map(|_| elapsed - *first));
            *known = holders;
        }
    }
    assert_eq!(delays.len(), nodes * nodes / 4, "seed {seed}");
    Ok(delays)
}

#[test]
fn the_failures_of_a_lost_half_reach_most_nodes_together() -> Result<(), Failure> {
    let mut delays = Vec::new();
    for seed in SEEDS {
        delays.extend(delays_after_lost_half(seed, 140)?);
    }
    delays.sort_unstable();
    let p90 = delays[delays.len() * 9 / 10];
    assert!(p90 <= SECOND, "{p90:?}");
    Ok(())
}

#[test]
fn most_reports_of_many_joins_are_sent_once() -> Result<(), Failure> {
    let (members, newcomers) = (40, 64);
    let mut repeated = 0;
    for seed in SEEDS {
        let mut world = World::builder(seed).nodes(members).joined().build();
        for nth in 0..newcomers {
            let node = world.add();
            world.start(node);
            world.join(node, &[nth % members]).expect("it runs");
        }
        world.run_until_converged(60 * SECOND)?;
        world.run_for(5 * SECOND)?;
        let nodes = world.running().filter_map(|node| world.node(node));
        let resent = |node: &Node| node.counters().reports_resent;
        repeated += nodes.map(resent).sum::<u64>();
    }
    // The root sends no batch for an update that it knows already, so some reports are repeated.
    assert!(repeated < SEEDS.end * newcomers as u64 / 2, "{repeated}");
    Ok(())
}

/// The side has a few members of each region, so most of its probes and of its requests to its own site fail.
#[test]
fn a_minority_across_regions_mostly_delivers_its_events_within_ten_seconds() {
    let trial = Trial::parse(
        "lasts = '26s'
        cluster = { nodes = 45, joined = true, region_tags = true }
        network.regions.nodes = [15, 15, 15]
        network.regions.distances = [['1ms', '33ms', '105ms'], ['33ms', '1ms', '8ms'], ['105ms', '8ms', '1ms']]
        fault = [{ at = '3s', for = '23s', partition.side = '29%' }]
        work = [{ from = '4s', until = '10s', every = '100ms', event.payload = 1 }]
        expect = { pairs = true, pairs_within = '10s' }",
    )
    .unwrap();
    let late = (0..12).filter(|&seed| !trial.run(seed).held()).count();
    assert!(late <= 1, "an event was late in {late} of 12 seeds");
}

/// Its members are always waiting for overdue ones, which must not keep them from repairing with the few that answer.
#[test]
fn a_minority_across_untagged_sites_delivers_its_events_within_ten_seconds() {
    let text = "lasts = '40s'
        cluster = { nodes = 60, joined = true }
        network.regions.nodes = [20, 20, 20]
        network.regions.distances = [['1ms', '20ms', '20ms'], ['20ms', '1ms', '20ms'], ['20ms', '20ms', '1ms']]
        fault = [{ at = '10s', for = '30s', partition.side = '15%' }]
        work = [{ from = '9s', until = '25s', every = '200ms', event.payload = 100 }]
        expect = { pairs = true, pairs_within = '10s' }";
    super::thin_links::holds_in_seeds(text, 3);
}
