//! Shrinking keeps a failure the one that the whole scenario has.

use serf_sim::scenario::Trial;
use serf_sim::scenario::model::failure_kind;

#[test]
fn a_refused_event_and_a_late_one_are_different_failures() {
    let text = "lasts = '10s'
        cluster = { nodes = 3, joined = true }
        work = [{ every = '1s', until = '1s', event = { nodes = 0, payload = 400 } }]
        network.latency = '200ms'
        expect.delivered_to_all_within = '100ms'";
    let run = |overrides: &[_]| Trial::parse_with(text, overrides).unwrap().run(1);
    let (late, refused) = (run(&[]), run(&[("work.0.burst", "20000")]));
    let wrong = [&late, &refused].map(|report| report.failure.as_ref().unwrap());
    assert_eq!(wrong[0].expected, wrong[1].expected);
    assert!(wrong[1].found.contains("refused it"), "{refused}");
    assert_ne!(failure_kind(&late), failure_kind(&refused));
    assert_eq!(
        failure_kind(&late),
        failure_kind(&run(&[("cluster.nodes", "2")]))
    );
}

#[test]
fn an_outage_of_hours_does_not_keep_the_beginning_of_a_day_from_running_alone() {
    let text = "lasts = '24h'
        cluster = { nodes = 3, joined = true }
        fault = [{ at = '1m', for = '20h', power_off.nodes = 2 }]
        expect.detected_within = '1s'";
    let model = Trial::parse(text).unwrap().model();
    let (_, report) = model.run_to_failure(&mut |part| part.run(1));
    assert!(report.failure.is_some(), "{report}");
    assert!(report.simulated < 3_600.0, "{report}");
}

#[test]
fn the_beginning_of_a_scenario_has_no_deadline_for_convergence_of_its_own() {
    // No cluster notices the power loss within a second. By the last fault, it has.
    let text = "lasts = '1h'
        cluster = { nodes = 3, joined = true }
        fault = [{ at = '1m', power_off.nodes = 2 }, { at = '50m', for = '100ms', pause.nodes = 1 }]
        expect.converged_within = '1s'";
    let model = Trial::parse(text).unwrap().model();
    let (last, report) = model.run_to_failure(&mut |part| part.run(1));
    assert!(report.held(), "{report}");
    assert_eq!(last, model);
}
