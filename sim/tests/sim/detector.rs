//! Sick nodes and firewalls take no healthy member down.

use std::collections::BTreeSet;
use std::ops::Range;
use std::time::Duration;

use serf_core::{Cause, Config, Event, LossTracker, MemberEvent, MemberEventKind, Status};
use serf_sim::check::{Check, FalseFailures, NetworkChange, Observation, What};
use serf_sim::scenario::{Scenario, Trial, builtins};
use serf_sim::{Cut, Failure, Link, Route, World};

use super::thin_links::holds_in_seeds;

const SECOND: Duration = Duration::from_secs(1);

fn lossy_world(seed: u64, nodes: usize, lossy: Range<usize>) -> World {
    let mut world = World::builder(seed).nodes(nodes).joined().build();
    let link = Link {
        loss: 0.8.into(),
        ..Link::lan()
    };
    world.add_route(Route::one_way(lossy, 0..nodes, link));
    world
}

/// Runs a world and returns the members that its last node then considers lossy.
fn named_lossy(world: &mut World, time: Duration) -> Result<Vec<usize>, Failure> {
    let observer = world.len() - 1;
    let mut tracker = LossTracker::new(world.name(observer).clone(), &Config::lan());
    let end = world.now() + time;
    while let Some(logged) = world.next_event(end)? {
        if logged.node == observer {
            tracker.observe(&logged.event, logged.at);
        }
    }
    let lossy = tracker.lossy(end);
    Ok(lossy
        .iter()
        .filter_map(|it| world.index_of(&it.name))
        .collect())
}

#[test]
fn exactly_the_lossy_members_are_named() -> Result<(), Failure> {
    const WINDOW: Duration = Duration::from_secs(120);
    for (nodes, lossy) in [(3, 1), (10, 2)] {
        let named = named_lossy(&mut lossy_world(1, nodes, 0..lossy), WINDOW)?;
        assert_eq!(named, Vec::from_iter(0..lossy), "of {nodes}");
    }
    // Among many, each misses about six probes in a window, so one window often leaves one of them out.
    for seed in 0..3 {
        let mut world = lossy_world(seed, 100, 0..10);
        let mut named = BTreeSet::from_iter(named_lossy(&mut world, WINDOW)?);
        assert!(named.len() >= 8, "seed {seed} names only {named:?}");
        named.extend(named_lossy(&mut world, WINDOW)?);
        named.extend(named_lossy(&mut world, WINDOW)?);
        assert_eq!(named, BTreeSet::from_iter(0..10), "seed {seed}");
    }
    Ok(())
}

#[test]
#[ignore = "takes several seconds"]
fn ten_lossy_members_of_a_thousand_are_named() -> Result<(), Failure> {
    let named = named_lossy(&mut lossy_world(1, 1000, 0..10), 60 * SECOND)?;
    assert_eq!(named, Vec::from_iter(0..10));
    Ok(())
}

#[test]
fn a_crash_or_a_partition_makes_no_member_lossy() -> Result<(), Failure> {
    let mut world = World::builder(1).nodes(30).joined().build();
    world.crash(20);
    world.cut_for(Cut::between(0..10, 10..30), 40 * SECOND);
    assert!(named_lossy(&mut world, 100 * SECOND)?.is_empty());
    Ok(())
}

#[test]
fn a_lossy_member_does_not_delay_the_detection_of_a_crash() -> Result<(), Failure> {
    let mut world = lossy_world(1, 100, 0..1);
    world.run_for(10 * SECOND)?;
    world.crash(50);
    // The shortest suspicion alone takes eight seconds.
    let has_failed = |world: &World, node| {
        let member = world.node(node).and_then(|node| node.member("node-50"));
        member.is_some_and(|member| member.status() == Status::Failed)
    };
    world.run_until(
        8 * SECOND,
        "all healthy nodes have marked it as failed",
        |world| (1..100).all(|node| node == 50 || has_failed(world, node)),
    )?;
    // An early verdict needs a refused connection, and most of the lossy node's are lost.
    world.run_until(30 * SECOND, "the lossy node has too", |world| {
        has_failed(world, 0)
    })?;
    Ok(())
}

/// Half of the helpers of each probe are dead too. The short suspicion leaves no time to make up for slow probes.
#[test]
fn the_survivors_of_a_mass_failure_keep_the_pace_of_their_probes() {
    let text = "lasts = '25s'
        cluster = { nodes = 44, joined = true }
        config.suspicion_mult = 1
        expect.pairs = true
        fault = [{ at = '5s', crash.nodes = '0..22' }]";
    holds_in_seeds(text, 24);
}

/// Their own suspicions would make each crash look like a fault of the network.
#[test]
fn members_that_keep_failing_and_returning_do_not_delay_the_detection_of_a_crash() {
    let flap = "loss = 1.0, flap = { down = '14s', up = '3s' }";
    let text = format!(
        "lasts = '103s'
        cluster = {{ nodes = 24, joined = true }}
        expect = {{ detected_within = '7s', except = [3, 9, 17] }}
        fault = [
            {{ at = '2s', for = '90s', link = {{ side = [3], {flap} }} }},
            {{ at = '7s', for = '90s', link = {{ side = [9], {flap} }} }},
            {{ at = '13s', for = '90s', link = {{ side = [17], {flap} }} }},
            {{ at = '60s', crash.nodes = [5] }},
            {{ at = '75s', crash.nodes = [12] }},
        ]"
    );
    // The wait for the first probes is random, so this is a target for most runs.
    let trial = Trial::parse(&text).unwrap();
    let in_time = (0..12).filter(|seed| trial.run(*seed).held()).count();
    assert!(in_time >= 8, "{in_time} of 12");
}

#[test]
fn a_flapping_link_fails_its_node_once_per_cycle() {
    let builtin = builtins().iter().find(|it| it.name == "flapping-link");
    let toml = builtin.expect("it is built in").toml;
    let shorter = [("fault.0.for", "2m"), ("lasts", "130s")];
    let report = Scenario::parse_with(toml, &shorter)
        .expect("it is valid")
        .run(0);
    assert!(report.held(), "{report}");
    assert_eq!(report.tally("running nodes taken for failed"), Some(3));
    assert!(Scenario::parse_with(toml, &[("fault.0.link.flap.up", "0s")]).is_err());
}

/// The protocol does not break the invariant, so the check is shown a made-up verdict.
#[test]
fn the_check_rejects_a_verdict_only_on_a_member_that_was_reachable() -> Result<(), Failure> {
    for (cut_off_from, seconds_since_heal, rejected) in [
        (4..5, 0, true),
        (0..1, 0, false),
        (2..5, 0, false),
        (0..1, 2, false),
        (0..1, 4, true),
    ] {
        let mut world = World::builder(1).nodes(5).joined().build();
        let mut check = FalseFailures::default();
        let mut show = |world: &World, what: What<'_>| {
            check.observe(&Observation {
                at: world.now(),
                node: 0,
                what,
                world,
            })
        };
        world.cut(Cut::between([1], cut_off_from.clone()));
        assert_eq!(show(&world, What::Network(NetworkChange::Cut)), Ok(()));
        world.run_for(5 * SECOND)?;
        world.heal_all();
        assert_eq!(show(&world, What::Network(NetworkChange::Heal)), Ok(()));
        world.run_for(seconds_since_heal * SECOND)?;
        let verdict = Event::Member(MemberEvent {
            kind: MemberEventKind::Failed,
            member: world.node(1).expect("it runs").local(),
            cause: Cause::Declared {
                by: world.name(4).clone(),
            },
        });
        let result = show(&world, What::Event(&verdict));
        assert_eq!(result.is_err(), rejected, "{cut_off_from:?}: {result:?}");
    }
    Ok(())
}
