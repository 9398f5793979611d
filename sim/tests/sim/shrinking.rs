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
fn an_outage_of_hours_does_not_keep_a_failed_day_running() {
    let text = "lasts = '24h'
        cluster = { nodes = 3, joined = true }
        fault = [{ at = '1m', for = '20h', power_off.nodes = 2 }]
        expect.detected_within = '1s'";
    let model = Trial::parse(text).unwrap().model();
    let (_, report) = model.run_to_failure(1, &mut || true);
    assert!(report.failure.is_some(), "{report}");
    assert!(report.simulated < 3_600.0, "{report}");
}

#[test]
fn the_beginning_of_a_scenario_has_no_deadline_for_convergence_of_its_own() {
    // No cluster notices the power loss within a second. By the last fault, it has.
    let text = "lasts = '1h'
        cluster = { nodes = 3, joined = true }
        fault = [{ at = '1m', power_off.nodes = 2 }, { at = '50m', for = '100ms', crash.nodes = 1 }]
        expect.converged_within = '1s'";
    let model = Trial::parse(text).unwrap().model();
    let (last, report) = model.run_to_failure(1, &mut || true);
    assert!(report.held(), "{report}");
    assert_eq!(last, model);
}

#[test]
fn a_day_runs_once_and_only_until_soon_after_its_failure() {
    let text = "lasts = '24h'
        cluster = { nodes = 3, joined = true }
        fault = [{ at = '100m', power_off.nodes = 2 }, { at = '20h', crash.nodes = 1 }]
        expect = { detected_within = '1s', converged_within = '500ms' }";
    let model = Trial::parse(text).unwrap().model();
    let mut seconds = 0;
    let (failing, report) = model.run_to_failure(1, &mut || {
        seconds += 1;
        true
    });
    assert!((100 * 60..105 * 60).contains(&seconds), "{seconds}");

    let (small, again, _) =
        failing.shrink_failure(&report, 1, 0, &mut |less, seed| Some(less.run(seed)));
    assert!(small.lasts.0.as_secs() < 120, "{}", small.to_toml());
    let expected = again.failure.unwrap().expected;
    assert_eq!(expected, "crashes are noticed within 1s");
}

#[test]
fn a_scenario_that_has_nothing_to_judge_gets_no_further_seeds() {
    let text = "lasts = '20s'
        cluster = { nodes = 3, joined = true }
        fault = [{ at = '1s', power_off.nodes = 2 }]
        expect.detected_within = '1s'";
    let model = Trial::parse(text).unwrap().model();
    let mut seeds = Vec::new();
    model.shrink_failure(&model.run(1), 20, 4, &mut |less, seed| {
        seeds.extend(less.faults.is_empty().then_some(seed));
        Some(less.run(seed))
    });
    seeds.dedup();
    assert_eq!(seeds, [1]);
}
