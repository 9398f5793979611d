//! Updates spread at network speed, and past events cause no idle traffic.

use std::time::Duration;

use serf_core::{Status, Tags};
use serf_sim::check::Delivery;
use serf_sim::scenario::Trial;
use serf_sim::{Failure, Latency, World};

const MILLISECOND: Duration = Duration::from_millis(1);
const SECOND: Duration = Duration::from_secs(1);

/// Returns a converged cluster with a latency of one millisecond.
fn cluster(nodes: usize, delivery: Delivery) -> Result<World, Failure> {
    let latency = Latency::Constant(MILLISECOND);
    let mut world = World::builder(1)
        .check(delivery)
        .nodes(nodes)
        .joined()
        .latency(latency)
        .build();
    world.run_for(30 * SECOND)?;
    Ok(world)
}

/// Returns the median time for an update to reach all nodes.
fn median(mut took: Vec<Duration>) -> Duration {
    took.sort_unstable();
    took[took.len() / 2]
}

/// Runs until all peers see a node with this status or tag.
fn known(
    world: &mut World,
    member: usize,
    status: Status,
    role: Option<&str>,
) -> Result<Duration, Failure> {
    let name = world.name(member).clone();
    let since = world.now();
    while world.now().since(since) < SECOND {
        world.run_for(MILLISECOND)?;
        let mut others = world.running().filter(|node| *node != member);
        let knows = |node: usize| {
            let held = world.node(node).and_then(|it| it.member(&name));
            held.is_some_and(|it| it.status() == status && it.tag("role").as_deref() == role)
        };
        if others.all(knows) {
            break;
        }
    }
    Ok(world.now().since(since))
}

#[test]
fn an_event_is_everywhere_within_milliseconds() -> Result<(), Failure> {
    for (nodes, bound) in [(30, 20), (1_000, 50)] {
        let mut world = cluster(nodes, Delivery::within(SECOND))?;
        // More than the token bucket of gossip rounds can cover.
        for nth in 0..30_u8 {
            world
                .user_event(usize::from(nth), "deploy", &[nth])
                .expect("it runs");
            world.run_for(SECOND)?;
        }
        let delivery = world.find_check::<Delivery>().expect("it watches");
        let took = median(delivery.latencies().to_vec());
        assert!(took <= bound * MILLISECOND, "{nodes} nodes: {took:?}");
    }
    Ok(())
}

#[test]
fn joins_tags_and_leaves_spread_as_fast_as_events() -> Result<(), Failure> {
    let mut world = cluster(30, Delivery::default())?;
    let [mut joins, mut tags, mut leaves] = [const { Vec::new() }; 3];
    for role in ["a", "b", "c", "d", "e"] {
        let node = world.add();
        world.start(node);
        world.join(node, &[0]).expect("it runs");
        joins.push(known(&mut world, node, Status::Alive, None)?);
        world.run_for(5 * SECOND)?;
        world
            .set_tags(node, &Tags::from([("role".into(), role.into())]))
            .expect("it runs");
        tags.push(known(&mut world, node, Status::Alive, Some(role))?);
        world.run_for(5 * SECOND)?;
        world.leave(node).expect("it runs");
        leaves.push(known(&mut world, node, Status::Leaving, Some(role))?);
        world.run_for(15 * SECOND)?;
    }
    for (what, took) in [("join", joins), ("tags", tags), ("leave", leaves)] {
        let took = median(took);
        assert!(took <= 25 * MILLISECOND, "{what}: {took:?}");
    }
    Ok(())
}

#[test]
fn idle_traffic_is_the_same_after_hundreds_of_events() -> Result<(), Failure> {
    let mut world = cluster(30, Delivery::default())?;
    let sent = |world: &World| {
        let usage = world.total_usage();
        usage.datagram_bytes_sent + usage.stream_bytes_sent
    };
    let minute = |world: &mut World| -> Result<u64, Failure> {
        let before = sent(world);
        world.run_for(60 * SECOND)?;
        Ok((sent(world) - before) / 30 / 60)
    };
    let before = minute(&mut world)?;
    for nth in 0..600_usize {
        let payload = [nth as u8; 400];
        world
            .user_event(nth % 30, &format!("event-{nth}"), &payload)
            .expect("it runs");
        world.run_for(SECOND / 10)?;
    }
    // Wait until all events have reached their retransmit limit.
    world.run_for(60 * SECOND)?;
    let after = minute(&mut world)?;
    assert!(before <= 200, "{before} bytes per node and second");
    assert!(
        after <= before + before / 10,
        "{after} bytes, and {before} before"
    );
    Ok(())
}

#[test]
fn a_forwarder_that_does_not_know_a_newcomer_yet_does_not_delay_its_events() {
    let scenario = "lasts = '10s'
        cluster = { nodes = 60, late = 1, joined = true }
        work = [{ every = '1ms', from = '2s', until = '2100ms', event.nodes = 0 }]
        fault = [{ at = '2s', join = { nodes = 59, through = 0 } }]";
    let trial = Trial::parse(scenario).unwrap();
    for seed in 0..6 {
        let report = trial.run(seed);
        assert_eq!(report.delivered_after.len(), 100);
        assert!(
            report.delivered_after.iter().all(|time| *time < 0.02),
            "{report}"
        );
    }
}
