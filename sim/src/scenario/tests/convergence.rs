//! Only a fault that changes a view restarts the deadline for convergence.

use super::*;

/// The others notice this about a minute later.
const POWER_OFF: &str = "{ at = '5s', power_off.nodes = 3 }";

fn run(faults: &str, bound: &str) -> Report {
    let text = format!(
        "lasts = '200s'
         cluster = {{ nodes = 8, joined = true }}
         config = {{ suspicion_mult = 60, suspicion_max_mult = 1 }}
         fault = [{faults}]
         expect.converged_within = '{bound}'"
    );
    Trial::parse(&text).expect("it is valid").run(0)
}

#[track_caller]
fn assert_late(report: &Report, due: f64) {
    let wrong = report.failure.as_ref().expect("the deadline is missed");
    assert!(wrong.expected.starts_with("all views agree"), "{report}");
    assert!((wrong.at - due).abs() < 0.01, "{report}");
}

#[test]
fn a_harmless_fault_excuses_only_the_time_for_which_it_held_a_node_up() {
    assert_late(&run(POWER_OFF, "50s"), 55.0);
    for (later, due) in [
        ("at = '54s', for = '100ms', pause.nodes = 1", 55.0),
        ("at = '54s', for = '100ms', pause.nodes = 'all'", 55.1),
        ("at = '50s', for = '2s', partition.side = 1", 57.0),
        ("at = '150s', for = '100ms', block.nodes = 1", 55.0),
        ("at = '54s', slow = { nodes = 1, per_input = '2ms' }", 55.0),
        ("for = '150s', drift = { nodes = 1, ppm = 20000 }", 55.0),
    ] {
        let faults = format!("{POWER_OFF}, {{ {later} }}");
        assert_late(&run(&faults, "50s"), due);
        let report = run(&faults, "80s");
        assert!(report.held(), "{later}: {report}");
    }
}

#[test]
fn a_node_that_is_held_beyond_the_deadline_has_that_much_longer() {
    let faults = format!("{POWER_OFF}, {{ at = '60s', for = '30s', pause.nodes = 1 }}");
    let report = run(&faults, "80s");
    assert!(report.held(), "{report}");
}

#[test]
fn a_fault_that_changes_a_view_restarts_the_deadline() {
    for later in [
        "at = '100s', for = '1s', crash.nodes = 1",
        "at = '100s', for = '90s', pause.nodes = 1",
        "at = '100s', for = '90s', partition.side = 1",
        "at = '100s', pause.nodes = 1",
    ] {
        let report = run(&format!("{POWER_OFF}, {{ {later} }}"), "50s");
        assert!(report.held(), "{later}: {report}");
    }
}

#[test]
fn a_harmless_fault_excuses_neither_slow_healing_nor_an_unnoticed_partition() {
    let pause = "{ at = '150s', for = '2s', pause.nodes = 7 }";
    let lasting = format!("{{ at = '5s', partition.side = '0..4' }}, {pause}");
    assert_late(&run(&lasting, "20s"), 25.0);

    let pause = "{ at = '180s', for = '2s', pause.nodes = 7 }";
    let healed = format!("{{ at = '5s', for = '100s', partition.side = '0..4' }}, {pause}");
    assert_late(&run(&healed, "1ms"), 105.001);
}

#[test]
fn the_faults_of_fresh_work_have_no_deadline_for_convergence() {
    let text = "lasts = '1m'
         cluster = { nodes = 8, joined = true }
         fault = [{ at = '5s', for = '1s', crash.nodes = 3 }, { at = '30s', for = '100ms', pause.nodes = 1 }]
         expect = { converged_within = '1s', recovers = true }";
    // With this seed, the fresh work includes a crash that takes six seconds to notice.
    let report = Trial::parse(text).expect("it is valid").run(0);
    assert!(report.held(), "{report}");
}

#[test]
fn a_paused_seed_delays_all_and_an_endless_pause_gives_fresh_work_no_deadline() {
    let cold = "lasts = '100s'
        cluster = { nodes = 8, cold = true }
        fault = [{ for = '20s', pause.nodes = 0 }]
        expect.converged_within = '15s'";
    let endless = "lasts = '1m'
        cluster = { nodes = 8, joined = true }
        fault = [
            { at = '1s', pause.nodes = 2 },
            { at = '5s', for = '1s', crash.nodes = 3 },
            { at = '30s', for = '100ms', pause.nodes = 1 },
        ]
        expect = { converged_within = '1s', recovers = true }";
    for text in [cold, endless] {
        let report = Trial::parse(text).expect("it is valid").run(0);
        assert!(report.held(), "{report}");
    }
}
