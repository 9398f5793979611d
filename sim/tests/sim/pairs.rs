//! The check of pairs judges the healthy nodes during a fault of others, and can fail.

use serf_sim::scenario::model::Model;
use serf_sim::scenario::{Report, Trial};

const CLUSTER: &str = "lasts = '60s'
    cluster = { nodes = 12, joined = true }
    work = [{ every = '1s', event.nodes = '0..4' }, { every = '3s', query.nodes = '0..4' }]
    expect.pairs = true";

/// One member is cut off for good, so that the world never heals.
const ELSEWHERE: &str = "{ link = { side = 11, loss = 1.0 } }";

fn run(faults: &str, keys: &str) -> Report {
    let text = format!("{CLUSTER}\nfault = [{ELSEWHERE}, {faults}]\n{keys}");
    Trial::parse(&text).unwrap().run(0)
}

#[test]
fn a_crash_is_no_single_one_while_the_old_name_of_a_host_is_a_suspect() {
    let text = "lasts = '45s'
        cluster = { nodes = 10, joined = true }
        config.detection_time = '20s'
        expect.pairs = true
        fault = [{ at = '2s', for = '5s', rename.nodes = [0, 1] }, { at = '8s', crash.nodes = 2 }]";
    let trial = Trial::parse(text).unwrap();
    for report in (0..8).map(|seed| trial.run(seed)) {
        assert!(report.held(), "{report}");
    }
}

#[test]
fn healthy_pairs_are_judged_and_the_sick_member_is_excused() {
    let report = run("{ at = '20s', crash.nodes = 7 }", "");
    assert!(report.held(), "{report}");
    assert!(report.tally("work between pairs") > Some(400));
    assert_eq!(
        report.tally("work between pairs: the path was poor"),
        Some(40)
    );
    assert!(report.tally("detections between pairs") >= Some(10));
}

#[test]
fn late_work_a_late_detection_and_an_early_verdict_fail_during_a_fault_elsewhere() {
    for (faults, sabotage, found) in [
        ("", "config.query_response_size_limit = 1", "did not answer"),
        (
            "{ at = '12s', crash.nodes = 7 }",
            "variant = [{ nodes = '1..', config.probe_interval = '100s' }]",
            "still listed it as alive",
        ),
        (
            "",
            "hosts.per_input = '3s'
            config = { lifeguard_suspicion = false, lifeguard_probe = false, lifeguard_buddy = false }",
            "its own settings tolerate",
        ),
    ] {
        let text = CLUSTER.replace(
            "work =",
            if found == "did not answer" {
                "work ="
            } else {
                "# "
            },
        );
        let text = format!("{text}\nfault = [{ELSEWHERE}, {faults}]\n{sabotage}");
        let report = Trial::parse(&text).unwrap().run(0);
        assert!(report.to_string().contains(found), "{sabotage}: {report}");
    }
}

#[test]
fn random_scenarios_with_sick_members_are_valid_and_pass_when_none_is_sick() {
    let drawn = Vec::from_iter((0..60).map(|seed| Model::draw_with_sick_members(seed, None)));
    for model in &drawn {
        assert_eq!(Model::parse_with(&model.to_toml(), &[]).as_ref(), Ok(model));
    }
    let lasting = |model: &Model| {
        model
            .faults
            .iter()
            .filter(|fault| fault.lasts.is_some())
            .count()
    };
    assert!(
        drawn
            .iter()
            .any(|model| lasting(model) == 2 && !model.variants.is_empty())
    );
    let calm = drawn
        .iter()
        .filter(|model| lasting(model) == 0 && model.variants.is_empty());
    assert!(calm.clone().count() >= 2);
    for model in calm.take(2) {
        let report = model.run(model.seed);
        assert!(report.held(), "{report}");
    }
}

#[test]
fn late_work_is_excused_only_if_over_a_quarter_of_the_members_are_sick() {
    let with_sick = |nodes: &str| {
        let slow = format!("{{ for = '60s', slow = {{ nodes = '{nodes}', per_input = '30ms' }} }}");
        run(&slow, "config.query_response_size_limit = 1")
    };
    let few = with_sick("8..11");
    assert!(few.to_string().contains("did not answer"), "{few}");
    let many = with_sick("7..11");
    let excused = many.tally("work between pairs: over a quarter of the members were sick");
    assert!(excused > Some(0), "{many}");
}

#[test]
fn many_sick_members_excuse_no_direct_message() {
    let text = "lasts = '30s'
        cluster = { nodes = 12, joined = true }
        work = [{ every = '1s', until = '10s', message = { nodes = [0, 1], payload = 4000 } }]
        fault = [{ slow = { nodes = '6..', per_input = '30ms' } }]
        hosts.bytes_per_second = 1000
        expect.pairs = true";
    let report = Trial::parse(text).unwrap().run(0);
    assert!(
        report.to_string().contains("did not acknowledge"),
        "{report}"
    );
}

#[test]
fn legacy_members_are_no_witnesses_of_a_crash() {
    let text = "lasts = '40s'
        cluster = { nodes = 4, joined = true }
        group = [{ nodes = [2], wires = 'memberlist' }]
        config.detection_time = '24s'
        fault = [{ at = '5s', crash.nodes = 0 }]
        expect.pairs = true";
    let report = Trial::parse(text).unwrap().run(0);
    assert!(report.held(), "{report}");
    assert_eq!(report.tally("detections between pairs"), Some(3));
}

#[test]
fn a_key_that_arrives_before_the_deadline_still_excuses_the_work() {
    let text = "lasts = '8s'
        cluster = { nodes = 12, joined = true, keys = ['a'] }
        config.query_response_size_limit = 1
        work = [{ from = '3s', until = '4s', every = '10s', query.nodes = 0 }]
        fault = [
            { at = '2s', keys = { nodes = 5, ring = ['b'] } },
            { at = '4s', keys = { nodes = 5, ring = ['a'] } },
        ]
        expect.pairs = true";
    let report = Trial::parse(text).unwrap().run(0);
    assert!(report.to_string().contains("did not answer"), "{report}");
    let excused = report.tally("work between pairs: there was no common key");
    assert_eq!(excused, Some(1), "{report}");
}

#[test]
fn a_backlog_is_one_silence_although_the_speed_of_its_processor_changes() {
    let text = "lasts = '12s'
        cluster = { nodes = 8, joined = true }
        config = { lifeguard_suspicion = false, lifeguard_probe = false, lifeguard_buddy = false }
        work = [{ every = '10ms', until = '12s', event.nodes = '1..' }]
        fault = [
            { at = '2s', slow = { nodes = 0, per_input = '150ms' } },
            { at = '5s', slow = { nodes = 0, per_input = '160ms' } },
            { at = '8s', slow = { nodes = 0, per_input = '170ms' } },
        ]
        expect.pairs = true";
    let report = Trial::parse(text).unwrap().run(0);
    assert!(report.held(), "{report}");
    let excused = report.tally("verdicts between pairs: a node was unresponsive");
    assert!(excused > Some(0), "{report}");
}

#[test]
fn a_change_from_left_to_failed_is_no_early_verdict() {
    // Forged messages make node 0 leave at node 3, and then declare it dead there.
    let text = "lasts = '20s'
        cluster = { nodes = 6, joined = true }
        work = [{ every = '1s', until = '15s', event.nodes = 1 }]
        fault = [
            { at = '2s', for = '15s', slander = { by = 0, nodes = 3, about = 0, every = '100ms' } },
            { at = '2s', for = '15s', slander = { by = 5, nodes = 3, about = 0, every = '30ms' } },
        ]
        expect.pairs = true";
    for seed in 0..10 {
        let report = Trial::parse(text).unwrap().run(seed);
        assert!(report.held(), "{report}");
    }
}
