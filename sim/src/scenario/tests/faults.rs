//! Faults have the specified effect and duration.

use super::*;
use crate::hosts::State;
use crate::world::World;

/// Runs a scenario with these faults for `seconds` after the join, and returns its world.
fn after(seconds: u64, faults: &str) -> World {
    let text = format!("{BASE}{faults}");
    let scenario = Scenario::parse(&text).expect("it is valid");
    let mut watch = |it: Progress| it.passed < Duration::from_secs(seconds);
    let (report, world) = scenario.run_observed(1, Vec::new(), &mut watch);
    assert_eq!(report.failure, None);
    world
}

#[test]
fn the_latest_overlapping_fault_applies_until_all_have_ended() {
    let lasting = |what: &str, other: &str| {
        format!(
            "[[fault]]\nat = \"10s\"\nfor = \"20s\"\n{what}\n\
             [[fault]]\nat = \"20s\"\nfor = \"30s\"\n{other}\n\
             [[fault]]\nat = \"25s\"\nfor = \"5s\"\n{what}\n"
        )
    };
    let state = |seconds, what: &str, other: &str| {
        let world = after(seconds, &lasting(what, other));
        let host = &world.hosts[3];
        (world.state(3), host.blocked, host.cpu, host.clock.error())
    };
    let well = (State::Running, false, None, 0);
    let slow = [1, 2].map(|ms| format!("slow = {{ nodes = 3, per_input = \"{ms}ms\" }}"));
    let fast = [100, 200].map(|ppm| format!("drift = {{ nodes = 3, ppm = {ppm} }}"));
    let ([slow, slower], [fast, faster]) = (&slow, &fast);
    let [pause, block, crash] = ["pause", "block", "crash"].map(|it| format!("{it}.nodes = 3"));
    let (leave, move_it) = ("leave.nodes = 3".to_owned(), "move.nodes = 3".to_owned());
    for (what, other, wanted) in [
        (&pause, &pause, (State::Paused, false, None, 0)),
        (&block, &block, (State::Running, true, None, 0)),
        (&crash, &crash, (State::Down, false, None, 0)),
        (&leave, &move_it, (State::Left, false, None, 0)),
        (slow, slower, (State::Running, false, Some(2_000_000), 0)),
        (fast, faster, (State::Running, false, None, 200)),
    ] {
        assert_eq!(state(40, what, other), wanted, "{what}, {other}");
        assert_eq!(state(52, what, other), well, "{what}, {other}");
    }
}

#[test]
fn a_network_fault_can_change_regions_and_the_stream_chunk() {
    let faults = "[[fault]]\nat = \"10s\"\nfor = \"10s\"\n[fault.network]\nstream_chunk = 7\n\
                  regions = { nodes = [4, 4], distances = [[\"0s\", \"2s\"], [\"2s\", \"0s\"]] }";
    let state = |seconds| {
        let world = after(seconds, faults);
        (
            world.network.stream_chunk,
            world.network.is_fair(&world.params),
        )
    };
    assert_eq!(state(15), (7, false));
    assert_eq!(state(25), (16_384, true));
}

#[test]
fn later_faults_on_a_crashed_node_do_not_change_its_detection_time() {
    let noticed = |more: &str| {
        let crash = "[[fault]]\nat = \"20s\"\ncrash.nodes = 7\n";
        held(&format!("{BASE}{crash}{more}")).noticed_last
    };
    let slow = "[[fault]]\nat = \"21s\"\nfor = \"1s\"\nslow = { nodes = 7, per_input = \"1ms\" }";
    let alone = noticed("");
    assert_eq!(alone.len(), 1);
    assert_eq!(noticed(slow), alone);
}

#[test]
fn a_member_reachable_only_by_streams_must_not_be_marked_as_failed() {
    let faults = "[[fault]]\nat = \"30s\"\nfor = \"110s\"\n\
                  partition = { side = 3, traffic = \"datagrams\" }\n[expect]\nno_false_failure = true\n";
    held(&format!("{BASE}{faults}"));
    let text = format!("{BASE}config.stream_ping = false\n{faults}");
    let wrong = Scenario::parse(&text).expect("it is valid").run(1).failure;
    let expected = wrong.expect("nothing reaches it").expected;
    assert_eq!(expected, "no healthy, reachable member is taken for failed");
}

#[test]
fn a_node_with_another_primary_key_rejoins_if_it_shares_a_key() {
    let text = "lasts = \"6m\"\ncluster = { nodes = 10, keys = [\"old\"] }\n\
                [[fault]]\nat = \"5s\"\nfor = \"30s\"\npartition.side = 7\n\
                [[fault]]\nat = \"35s\"\nkeys = { nodes = 7, ring = [\"new\", \"old\"] }\n\
                [expect]\nunchecked = [\"agreement\"]";
    let wrong = Scenario::parse(text).expect("it is valid").run(1).failure;
    assert_eq!(wrong.map(|it| it.found), None);
}

#[test]
fn a_node_that_is_slow_from_its_first_input_may_wake_late() {
    let slow = "[[fault]]\nat = \"1s\"\nfor = \"2s\"\nslow = { nodes = 1, per_input = \"3s\" }";
    let report = held(&format!("{BASE}{slow}"));
    assert_eq!(report.tally("stalls"), Some(1));
    assert_eq!(report.faults.get("slow_inputs"), None);
}

#[test]
fn a_healthy_member_must_not_stay_marked_as_failed() {
    // The node is running and reachable, but no other node has its key.
    let text = "lasts = \"6m\"\ncluster = { nodes = 10, keys = [\"old\"] }\n\
                [[fault]]\nat = \"5s\"\nkeys = { nodes = 7, ring = [\"new\"] }\n\
                [expect]\nunchecked = [\"agreement\"]";
    let wrong = Scenario::parse(text).expect("it is valid").run(1).failure;
    let wrong = wrong.expect("the node stays unreachable");
    assert_eq!(wrong.expected, "no healthy, reachable member stays failed");
    assert!(
        wrong.found.contains("listed node-7 as failed"),
        "{}",
        wrong.found
    );
}

#[test]
fn a_rolling_restart_takes_a_few_at_a_time_and_brings_other_tags() {
    let fault = "[[fault]]\nat = \"10s\"\nrestart = { nodes = \"1..\", at_once = 3, down = \"4s\", \
                 every = \"6s\", tags = { version = \"2\" } }";
    let down = |seconds| {
        let world = after(seconds, fault);
        let states = (0..world.len()).filter(|node| world.state(*node) == State::Down);
        states.collect::<Vec<_>>()
    };
    assert_eq!(
        [12, 15, 18, 24, 27].map(down),
        [vec![1, 2, 3], vec![], vec![4, 5, 6], vec![7], vec![]]
    );
    let world = after(60, fault);
    let versions = world.node(0).into_iter().flat_map(|it| it.members());
    let versions = versions.map(|it| it.tags().get("version").cloned());
    assert_eq!(versions.flatten().collect::<Vec<_>>(), vec!["2"; 7]);
}

#[test]
fn a_rolling_restart_may_be_of_nodes_that_leave() {
    let fault = "[[fault]]\nat = \"10s\"\nrestart = { nodes = \"1..\", at_once = \"50%\", down = \"1s\", \
                 every = \"10s\", leave = true }\n[expect]\nconverged_within = \"5s\"\ntaken_for_failed = 0";
    let trial = Trial::parse(&format!("{BASE}{fault}")).expect("it is valid");
    let report = trial.run(1);
    assert!(report.held(), "{report}");
    let counts = ["restarts", "crashes"].map(|it| report.faults.get(it).copied());
    assert_eq!(counts, [Some(7), None]);
}

#[test]
fn links_between_two_sets_of_nodes_or_within_one_may_be_worse_than_the_others() {
    let lost = |sides: &str| {
        let fault = format!("[[fault]]\nfor = \"60s\"\nlink = {{ {sides}, loss = 1.0 }}");
        held(&format!("{BASE}{fault}")).tally("running nodes taken for failed")
    };
    assert_eq!(lost("side = \"0..50%\", other = \"50%..\""), Some(8));
    assert_eq!(lost("side = [2, 3], other = [2, 3]"), Some(0));
    assert_eq!(lost("side = \"0..8\", other = \"0..8\""), Some(8));
}

#[test]
fn a_dead_process_refuses_connections_and_a_host_without_power_is_silent() {
    let refused = |what: &str| {
        let world = after(30, &format!("[[fault]]\nat = \"10s\"\n{what}.nodes = 3\n"));
        assert_eq!(world.state(3), State::Down, "{what}");
        world.faults().refused_streams > 0
    };
    assert!(refused("crash"));
    assert!(!refused("power_off"));
}
