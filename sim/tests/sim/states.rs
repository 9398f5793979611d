//! What nodes say beyond their tags reaches everybody, whatever the network does.

use std::collections::BTreeMap;
use std::time::Duration;

use serf_sim::{Cut, Failure, World};

const SECOND: Duration = Duration::from_secs(1);
const MINUTE: Duration = Duration::from_secs(60);

/// What `at` knows of the states of all: by member and key, with versions.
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

/// Some keys change, some go, and one node says more than fits in a packet.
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
fn all_get_all_of_it_under_loss_after_a_partition_and_when_they_join_late() -> Result<(), Failure> {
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
