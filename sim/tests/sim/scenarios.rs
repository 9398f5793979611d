//! The built-in scenarios and random ones pass.

use serf_sim::scenario::{Builtin, Scenario, Trial, builtins};

#[test]
fn built_in_scenarios_hold_and_their_faults_happen() {
    for builtin in Builtin::all() {
        let trial = builtin.trial();
        let (scenario, report) = (&trial.scenario, trial.run(trial.seed));
        assert!(report.held(), "{}: {report}", builtin.name);
        assert_eq!(
            trial.missed(&report),
            Vec::<String>::new(),
            "{}",
            builtin.name
        );
        let quiet = scenario.faults.is_empty() && scenario.work.is_empty();
        let something = !report.faults.is_empty() || !report.delivered_after.is_empty();
        assert!(quiet || something, "{}: nothing happened", builtin.name);
    }
}

const NONE_FAILS: (&str, &str) = ("expect.taken_for_failed", "0");

#[test]
fn no_member_at_all_fails_behind_a_brief_firewall_or_a_bad_link() {
    for name in ["zone-rejected", "lossy-senders", "s41-few-nodes"] {
        let builtin = builtins().iter().find(|it| it.name == name).unwrap();
        let report = Trial::parse_with(builtin.toml, &[NONE_FAILS])
            .unwrap()
            .run(0);
        assert!(report.held(), "{name}: {report}");
    }
}

#[test]
fn a_reused_address_merges_no_clusters_even_without_labels() {
    let builtin = builtins().iter().find(|it| it.name == "s17-address-reuse");
    let unlabelled = [("group.0.label", ""), ("group.1.label", "")];
    let trial = Trial::parse_with(builtin.unwrap().toml, &unlabelled).unwrap();
    for seed in 0..3 {
        let report = trial.run(seed);
        assert!(report.held(), "{report}");
    }
}

const VIEWS: &str = "all views agree within";
const DELIVERY: &str = "user events are delivered to all, once";
const NO_CATCH_UP: &str = "there are returning nodes";
const FAILURES: &str = "at most 0 running nodes";

/// Each row has a built-in scenario, the overrides that take its mechanism away, and the check that
/// must then fail.
#[test]
fn built_in_scenarios_fail_without_what_they_rely_on() {
    let no_repair = "config.retransmit_mult=1 config.push_pull_interval=0s";
    let no_verification =
        format!("{no_repair} cluster.joined=true config.lifeguard_suspicion=false");
    #[rustfmt::skip]
    let rows = [
        ("s05-rolling-deploy", &*no_verification, "no healthy, reachable member"),
        ("dead-process", "config.refusal_timeout=0s", "crashes are noticed within"),
        ("zone-rejected", "fault.0.partition.side=1 expect.taken_for_failed=0", FAILURES),
        ("s09-no-datagrams", "config.stream_ping=false", "no healthy, reachable member"),
        ("s09-no-streams", "fault.0.partition.traffic=all", "there are user events"),
        ("s14-name-taken", "config.resolve_conflicts=false", VIEWS),
        // One side is the majority.
        ("s14-equal-halves", "fault.0.partition.side=0..6 fault.0.partition.other=6..20", "0 nodes do not run"),
        ("s22-joins-and-leaves", no_repair, VIEWS),
        ("s27-away", "fault.0.crash.back=empty fault.1.crash.back=empty", NO_CATCH_UP),
        ("s27-replay", "fault.0.join.replay=false", NO_CATCH_UP),
        // A plausible time, so the forgery is accepted.
        ("s29-poisoned-clocks", "fault.0.poison.time=1000", DELIVERY),
        ("s31-rotation-in-a-partition", "fault.3.keys.ring=['old']", VIEWS),
        ("s31-rotation-with-a-node-down", "fault.4.keys.ring=['old']", VIEWS),
        ("s32-wrong-key", "fault.1.keys.ring=['wrong']", VIEWS),
        ("s32-wrong-key", "group.1.keys=['right']", VIEWS),
        ("s35-large-events", "cluster.joined=true network.mtu=500 config.push_pull_interval=0s", DELIVERY),
        ("s35-fetched-events", "network.mtu=500", DELIVERY),
        ("s36-mixed-wires", "network.mtu=150", DELIVERY),
        ("s41-few-nodes", "config.indirect_checks=0 expect.taken_for_failed=0", FAILURES),
        ("s46-mixed-versions", "expect.bytes_per_node_per_second=100", "a node sends"),
    ];
    for (name, overrides, check) in rows {
        let builtin = builtins().iter().find(|it| it.name == name).unwrap();
        let overrides = Vec::from_iter(overrides.split(' ').map(|it| it.split_once('=').unwrap()));
        let trial = Trial::parse_with(builtin.toml, &overrides).unwrap();
        let report = trial.run(trial.seed);
        let failed = report.failure.as_ref().map_or("", |it| &it.expected);
        assert!(failed.starts_with(check), "{name}: {report}");
    }
}

#[test]
fn random_scenarios_pass() {
    // `.ci/run explore` runs the seeds before these.
    for seed in 24..40 {
        let report = Trial::draw(seed, None).run(seed);
        assert!(report.held(), "{report}");
    }
}

#[test]
fn some_random_scenarios_require_all_nodes_to_answer() {
    let drawn = (0..200).map(|seed| (seed, Scenario::draw(seed)));
    let asking = drawn.filter(|(_, it)| it.expect.answered_by_all_within.is_some());
    let mut worlds = 0;
    for (seed, scenario) in asking.take(3) {
        let report = scenario.run(seed);
        assert!(report.held(), "{report}");
        assert!(!report.answered_after.is_empty(), "{report}");
        worlds += 1;
    }
    assert_eq!(worlds, 3);
}

#[test]
fn a_random_scenario_is_deterministic() {
    for seed in [3, 7] {
        let run = || Scenario::draw(seed).run(seed);
        assert_eq!(run(), run());
    }
}

#[test]
fn the_namesake_of_the_smaller_side_stops_after_a_partition() {
    let builtin = builtins().iter().find(|it| it.name == "s14-equal-halves");
    let unequal = [
        ("fault.0.partition.side", "0..6"),
        ("fault.0.partition.other", "6..20"),
        ("expect.down_at_end", "1"),
    ];
    let trial = Trial::parse_with(builtin.unwrap().toml, &unequal).unwrap();
    for seed in 0..10 {
        let report = trial.run(seed);
        assert!(report.held(), "{report}");
    }
}
