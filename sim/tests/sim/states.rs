//! Key-value state reaches every member despite network faults.

use std::collections::BTreeMap;
use std::time::Duration;

use serf_core::{Event, StateScope, StateWrites};
use serf_sim::scenario::Trial;
use serf_sim::{Cut, Failure, Link, World};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

/// Returns the copies that `at` holds: by member and key, with versions.
fn known(world: &World, at: usize) -> BTreeMap<(String, String), (String, u64)> {
    let states = world.node(at).into_iter().flat_map(|node| node.states());
    let values = states.flat_map(|(member, state)| {
        let values = state.iter().map(|(key, value)| {
            let value = (value.text().to_owned(), value.version().get());
            ((member.to_string(), key.to_owned()), value)
        });
        values.collect::<Vec<_>>()
    });
    values.collect()
}

fn agree(world: &World) -> bool {
    let first = known(world, 0);
    world.running().all(|at| known(world, at) == first)
}

/// Sets and removes keys, with one value that is larger than a packet.
fn change(world: &mut World, round: usize) {
    for node in (round % 3..world.len()).step_by(3) {
        let key = format!("key-{}", round % 5);
        let changed = match round % 4 {
            3 => world.remove_state(node, &key).map(drop),
            2 if node < 3 => {
                let page = format!("{round} ").repeat(2_000);
                world.set_state(node, "page", &page, None).map(drop)
            }
            _ => world
                .set_state(node, &key, &round.to_string(), None)
                .map(drop),
        };
        changed.expect("there is room");
    }
}

#[test]
fn state_replicates_despite_loss_a_partition_and_a_late_join() -> Result<(), Failure> {
    for seed in 1..=5 {
        let mut world = World::builder(seed).nodes(30).loss(0.2).build();
        world.join_all_through(0);
        world.run_until_converged(5 * MINUTE)?;
        for round in 0..40 {
            change(&mut world, round);
            world.run_for(SECOND / 4)?;
        }
        world.run_until(MINUTE, "all know the same states", agree)?;
        assert!(known(&world, 7).len() > 60);

        let cut = world.cut(Cut::between(0..12, 12..30));
        for round in 40..80 {
            change(&mut world, round);
            world.run_for(SECOND)?;
        }
        assert!(!agree(&world));
        let late = world.add();
        world.start(late);
        world.join(late, &[20]).expect("accepted");
        world.heal(cut);
        world.run_until_converged(10 * MINUTE)?;
        world.run_until(MINUTE, "all know the same states", agree)?;
        assert_eq!(known(&world, late), known(&world, 0));
    }
    Ok(())
}

#[test]
fn a_change_is_at_a_thousand_nodes_as_fast_as_the_network_whatever_its_size() -> Result<(), Failure>
{
    let mut world = World::builder(3).nodes(1_000).joined().build();
    world.run_for(30 * SECOND)?;
    for (key, len) in [("small", 10), ("large", 40_000)] {
        let value = "x".repeat(len);
        world
            .set_state(7, key, &value, None)
            .expect("there is room");
        world.run_until(SECOND / 10, "all know it", |world| {
            let name = world.name(7);
            world.running().all(|at| {
                let state = world.node(at).and_then(|node| node.state(name));
                state.is_some_and(|state| state.get(key) == Some(&value))
            })
        })?;
        world.run_for(10 * SECOND)?;
    }
    Ok(())
}

fn get(world: &World, at: usize, of: usize, key: &str) -> Option<String> {
    world
        .node(at)?
        .state(world.name(of))?
        .get(key)
        .map(Into::into)
}

#[test]
fn the_state_of_a_restarted_member_spreads_within_a_second_in_a_busy_cluster() -> Result<(), Failure>
{
    let busy_second = |world: &mut World| {
        for node in world.running().collect::<Vec<_>>() {
            world.set_state(node, "load", "1", None).unwrap();
            world.run_for(SECOND / 10)?;
        }
        Ok::<_, Failure>(())
    };
    for seed in 0..30 {
        let mut world = World::builder(seed).nodes(10).joined().build();
        world.set_state(1, "ready", "yes", None).unwrap();
        busy_second(&mut world)?;
        world.crash(1);
        // In some runs the member is declared failed before it returns.
        (0..seed % 10).try_for_each(|_| busy_second(&mut world))?;
        world.start(1);
        world.set_state(1, "ready", "no", None).unwrap();
        world.join(1, &[0]).unwrap();
        busy_second(&mut world)?;
        for at in 0..10 {
            assert_eq!(get(&world, at, 1, "ready").unwrap(), "no", "seed {seed}");
        }
    }
    Ok(())
}

#[test]
fn keys_that_are_renewed_in_time_are_never_absent() -> Result<(), Failure> {
    let mut world = World::builder(1).nodes(20).joined().build();
    for step in 0..20 * 6 {
        let owner = step % 20;
        for key in (0..20).map(|n| format!("lease/{n}")) {
            assert!(step < 20 || (0..20).all(|at| get(&world, at, owner, &key).is_some()));
            world
                .set_state(owner, &key, &"x".repeat(100), Some(3 * SECOND))
                .unwrap();
        }
        world.run_for(SECOND / 20)?;
    }
    Ok(())
}

#[test]
fn a_thousand_writes_a_second_reach_a_hundred_nodes_within_50_ms() -> Result<(), Failure> {
    let mut world = World::builder(1).nodes(100).joined().build();
    for milli in 0..1_000 {
        world
            .set_state(milli % 100, "load", &milli.to_string(), None)
            .unwrap();
        if let Some(due) = milli.checked_sub(50) {
            assert!((0..100).all(|at| get(&world, at, due % 100, "load") == Some(due.to_string())));
        }
        world.run_for(SECOND / 1_000)?;
    }
    Ok(())
}

#[test]
fn a_congested_writer_skips_superseded_values() -> Result<(), Failure> {
    let mut world = World::builder(1).nodes(2).joined().build();
    world.log_events();
    for n in 0..5_000 {
        world
            .set_state(0, "position", &format!("{n:0500}"), None)
            .unwrap();
    }
    world.run_until(SECOND / 10, "the last value arrives", agree)?;
    let changes = world
        .events()
        .iter()
        .filter(|it| it.node == 1 && matches!(it.event, Event::StateChanged { .. }));
    assert!(changes.count() < 200);
    assert!(world.usage(0).datagram_bytes_sent < 100_000);
    Ok(())
}

#[test]
fn a_snapshot_keeps_keys_but_resurrects_none() -> Result<(), Failure> {
    let mut world = World::builder(1).nodes(2).joined().build();
    let node = world.add();
    world.keep_snapshot(node);
    world.start(node);
    world.join(node, &[0]).unwrap();
    let batch = StateWrites::new().set("kept", "1").set("deleted", "1");
    world.write_state(node, StateScope::Both, &batch).unwrap();
    world.run_for(5 * SECOND)?;
    world.crash(node);
    world
        .write_state(
            0,
            StateScope::Cluster,
            &StateWrites::new().remove("deleted"),
        )
        .unwrap();
    world.run_for(10 * MINUTE)?;
    world.restore(node);
    let count = |world: &World, at| {
        world
            .node(at)
            .unwrap()
            .cluster_state()
            .unwrap()
            .iter()
            .count()
    };
    assert_eq!(count(&world, node), 2);
    world.run_for(5 * SECOND)?;
    assert_eq!([0, 1, node].map(|at| count(&world, at)), [1; 3]);
    assert_eq!(get(&world, node, node, "kept").unwrap(), "1");
    Ok(())
}

#[test]
fn a_scenario_holds_every_write_to_its_deadline() {
    let text = r#"
        lasts = "10s"
        cluster = { nodes = 20, joined = true }
        network.latency = "5ms"
        work = [{ from = "1s", until = "5s", every = "10ms", state.delete = 0.2 }]
        expect.state_visible_within = "50ms"
    "#;
    let failure = |overrides: &[(&str, &str)]| {
        let trial = Trial::parse_with(text, overrides).unwrap();
        assert_eq!(Trial::parse(&trial.to_toml()), Ok(trial.clone()));
        trial.run(1).failure.map(|it| it.found)
    };
    for cluster in ["false", "true"] {
        let scope = ("work.0.state.cluster", cluster);
        assert_eq!(failure(&[scope]), None);
        let late = failure(&[scope, ("network.latency", "40ms")]).unwrap();
        assert!(late.contains("after 50ms"), "{late}");
    }
    assert_eq!(failure(&[("expect.state_visible_within", "1m")]), None);
    let unwitnessed = failure(&[
        ("group", "[{ nodes = '1..', wires = 'memberlist' }]"),
        ("work.0.state.nodes", "0"),
    ]);
    assert!(unwitnessed.unwrap().starts_with("none could be judged"));
}

/// Found by `explore`, seeds 670 and 890.
#[test]
fn deleting_an_expired_key_removes_a_copy_that_arrived_late() -> Result<(), Failure> {
    let mut world = World::builder(1).nodes(2).joined().build();
    world.pause(1);
    world.set_state(0, "lease", "held", Some(SECOND)).unwrap();
    world.run_for(SECOND * 9 / 10)?;
    world.resume(1);
    world.run_for(SECOND / 5)?;
    assert_eq!(get(&world, 0, 0, "lease"), None);
    assert!(get(&world, 1, 0, "lease").is_some());

    let batch = StateWrites::new().remove("lease");
    world.write_state(0, StateScope::Local, &batch).unwrap();
    world.run_for(SECOND / 5)?;
    assert_eq!(get(&world, 1, 0, "lease"), None);
    Ok(())
}

#[test]
fn a_write_that_a_small_mtu_held_back_spreads_soon_after_the_fault() -> Result<(), Failure> {
    let shows = |world: &World, text: &str| {
        let mut copies = (0..3).map(|it| world.node(it)?.cluster_state());
        copies.all(|it| it.unwrap_or_default().get("key") == Some(text))
    };
    for seed in 1..=5 {
        let mut world = World::builder(seed).nodes(3).build();
        world.join_all_through(0);
        world.run_until_converged(MINUTE)?;
        let large = "x".repeat(400);
        for (text, mtu) in [("small", 1500), (&large, 300)] {
            world.set_links(Link { mtu, ..Link::lan() });
            let batch = StateWrites::new().set("key", text);
            assert!(world.write_state(0, StateScope::Cluster, &batch).is_ok());
            world.run_for(25 * SECOND)?;
        }
        assert!(!shows(&world, &large));
        world.set_links(Link::lan());
        world.run_until(MINUTE, "the write spreads", |it| shows(it, &large))?;
    }
    Ok(())
}

#[test]
fn a_write_that_arrives_just_after_its_deadline_is_late() {
    let failure = |deadline: &str| {
        let scenario = format!(
            "lasts = '1m'
            cluster = {{ nodes = 2, joined = true }}
            network.latency = '40ms'
            work = [{{ every = '5s', from = '1300ms', state = {{}} }}]
            expect.state_visible_within = '{deadline}'"
        );
        let trial = Trial::parse(&scenario).expect("it is valid");
        trial.run(0).failure
    };
    assert!(failure("39ms").is_some());
    assert_eq!(failure("41ms"), None);
}
