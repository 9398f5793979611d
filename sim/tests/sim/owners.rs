//! A service on simulated nodes: a seed finds the partition that gives a key two owners, and repeats it.

use std::collections::BTreeSet;
use std::time::Duration;

use serf_core::{Event, Instant, Name, Status};
use serf_sim::{Cut, Failure, World};

const INSTANCES: usize = 5;

/// One instance of the service under test. The first live member in its view owns the key.
struct Instance {
    name: Name,
    there: BTreeSet<Name>,
    owns: bool,
}

impl Instance {
    /// The same code handles the events of a real node.
    fn on_event(&mut self, event: &Event) {
        if let Event::Member(change) = event {
            let name = change.member.name().clone();
            match change.member.status() {
                Status::Alive => self.there.insert(name),
                _ => self.there.remove(&name),
            };
        }
    }

    fn should_own(&self) -> bool {
        self.there.first() == Some(&self.name)
    }
}

/// Returns when two instances first own the key in this seed's world, and which ones.
fn two_owners(seed: u64) -> Result<Option<(Instant, Vec<usize>)>, Failure> {
    let mut world = World::builder(seed).nodes(INSTANCES).joined().build();
    let there: BTreeSet<Name> = (0..INSTANCES).map(|it| world.name(it).clone()).collect();
    let instance = |name: &Name| Instance {
        name: name.clone(),
        there: there.clone(),
        owns: there.first() == Some(name),
    };
    let mut instances: Vec<Instance> = there.iter().map(instance).collect();

    // The owner is partitioned for about the detection time.
    world.cut_for(Cut::between([0], 1..INSTANCES), Duration::from_secs(6));
    let end = world.now() + Duration::from_secs(60);
    while let Some(heard) = world.next_event(end)? {
        instances[heard.node].on_event(&heard.event);
        if instances[heard.node].should_own() && !instances[heard.node].owns {
            // A new owner asks all others to release the key, but reaches only its own side.
            for (other, instance) in instances.iter_mut().enumerate() {
                instance.owns &= !world.reaches(heard.node, other);
            }
            instances[heard.node].owns = true;
        }
        let owners: Vec<usize> = (0..INSTANCES).filter(|it| instances[*it].owns).collect();
        if owners.len() > 1 {
            return Ok(Some((heard.at, owners)));
        }
    }
    Ok(None)
}

#[test]
fn a_seed_finds_two_owners_of_one_key_and_repeats_them() -> Result<(), Failure> {
    let (mut found, mut held) = (None, 0);
    for seed in 0..50 {
        match two_owners(seed)? {
            Some(owners) => found = found.or(Some((seed, owners))),
            None => held += 1,
        }
    }
    let (seed, owners) = found.expect("some partition lasts too long");
    println!("seed {seed}: {owners:?}; {held} others held");
    assert!(held > 0, "some partitions are over in time");
    assert_eq!(two_owners(seed)?, Some(owners));
    Ok(())
}
