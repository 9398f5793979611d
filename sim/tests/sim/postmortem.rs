//! Postmortems from the journals of several nodes.

use std::time::Duration;

use serf_core::{Config, Name};
use serf_sim::postmortem::{Condition, Postmortem, Witness};
use serf_sim::scenario::{Nodes, Trial};
use serf_sim::{Cut, World};

/// Runs ten nodes through these faults, and records the given ones.
fn after(recorded: &[usize], what: impl FnOnce(&mut World)) -> Postmortem {
    let mut world = World::builder(3).loss(0.02).build();
    for node in 0..10 {
        world.add();
        if recorded.contains(&node) {
            world.record(node);
        }
        // Clocks start with their nodes.
        world.start(node);
        wait(&mut world, 1);
    }
    world.join_all_through(0);
    wait(&mut world, 30);
    what(&mut world);
    wait(&mut world, 60);
    let witnesses = recorded.iter().map(|node| {
        let journal = world.journal(*node).unwrap();
        let (witness, stop) = Witness::read(journal, Vec::new()).unwrap();
        assert_eq!(stop, None);
        witness
    });
    Postmortem::of(witnesses.collect())
}

fn wait(world: &mut World, seconds: u64) {
    world.run_for(Duration::from_secs(seconds)).unwrap();
}

#[test]
fn a_stall_is_read_from_its_own_journal_and_its_accusers_from_the_others() {
    let found = after(&[1, 2, 3, 7], |world| {
        world.pause(7);
        wait(world, 30);
        world.resume(7);
    });
    let [case] = found.cases() else {
        panic!("one node was marked as failed: {:?}", found.cases());
    };
    assert_eq!(case.member.as_str(), "node-7");
    let Condition::StoodStill(from, to) = case.condition else {
        panic!("{case:?}");
    };
    assert!((28.0..32.0).contains(&(to - from)), "{case:?}");
    assert!(
        from < case.accused_at && case.accused_at < case.failed_at,
        "{case:?}"
    );
    assert_eq!(case.believers, 3, "{case:?}");
    assert!(case.over_at > Some(case.failed_at), "{case:?}");
    let story: Vec<&str> = case.steps.iter().map(|it| it.1.as_str()).collect();
    let story = story.join("\n");
    for part in ["suspects it", "node-7 refutes the suspicion", "any more"] {
        assert!(story.contains(part), "{part}: {story}");
    }
    let loss = found.loss().unwrap();
    assert!((0.005..0.05).contains(&loss), "{loss}");
    let latency = found.latency().unwrap();
    assert!(latency > Duration::from_micros(200) && latency < Duration::from_millis(1));
}

#[test]
fn equal_packets_between_other_nodes_do_not_align_clocks() {
    // Many nodes send the same gossip packet, at different times.
    let found = after(&[1, 2, 3, 7], |world| {
        for node in 10..30 {
            world.add();
            world.start(node);
        }
        world.join_all_through(0);
        wait(world, 10);
        for nth in 0..600 {
            let name = format!("event-{nth}");
            world.user_event(nth % 30, &name, &[0; 400]).unwrap();
            world.run_for(Duration::from_millis(50)).unwrap();
        }
    });
    for (witness, started) in [0.0, 1.0, 2.0, 6.0].into_iter().enumerate() {
        let (began, _) = found.span(witness);
        assert!((began - started).abs() < 0.002, "{witness}: {began}");
    }
}

#[test]
fn a_scenario_begins_as_the_incident_did() {
    let found = after(&[0, 1, 8, 9], |world| {
        let cut = world.cut(Cut::between([8, 9], 0..8));
        wait(world, 40);
        world.heal(cut);
    });
    let trial = Trial::parse(&found.scenario().to_toml()).unwrap();
    assert_eq!(trial.cluster.nodes, 10);
    let cut = trial
        .faults
        .iter()
        .find_map(|it| it.partition.as_ref())
        .unwrap();
    assert_eq!(cut.side, Nodes::these(&[8, 9]), "{}", trial.to_toml());
    let report = trial.run(0);
    let taken = report.tally("running nodes taken for failed");
    assert!(report.held() && taken > Some(0), "{report:?}");
}

#[test]
fn a_failed_node_without_a_journal_is_reconstructed_as_a_crash() {
    let found = after(&[0, 1], |world| world.crash(5));
    let [case] = found.cases() else {
        panic!("one node was marked as failed: {:?}", found.cases());
    };
    assert_eq!((case.condition, case.over_at), (Condition::Unknown, None));
    let crash = found.scenario().faults[0].crash.clone().unwrap();
    assert_eq!(crash.nodes, Nodes::these(&[5]));
}

#[test]
fn a_log_that_is_silent_behind_a_partition_is_not_a_pause() {
    let log = |name: &str, other: &str, suspected: u64| {
        let lines = [
            (0, format!("EventMemberJoin: {other} 10.0.0.1")),
            (
                suspected,
                format!("Suspect {other} has failed, no acks received"),
            ),
            (
                suspected + 4,
                format!("EventMemberFailed: {other} 10.0.0.1"),
            ),
            (60, format!("EventMemberJoin: {other} 10.0.0.1")),
        ];
        let lines = lines
            .iter()
            .map(|(at, text)| (Duration::from_secs(*at), text.as_str()));
        Witness::read_log(Name::new(name).unwrap(), Config::lan(), lines).unwrap()
    };
    let found = Postmortem::of(vec![log("a", "b", 20), log("b", "a", 30)]);
    assert_eq!(
        found.faults(),
        ["19.00 s to 60.00 s: partition that drops traffic between b and the others"]
    );
}
