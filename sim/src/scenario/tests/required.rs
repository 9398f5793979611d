//! Reported statistics mean what their names say.

use super::*;

/// A scenario with a period of 50 % packet loss.
const LOSSY: &str = "lasts = \"4m\"\ncluster = { nodes = 60, joined = true }\n\
                     config = { probe_interval = \"500ms\", probe_timeout = \"250ms\", \
                     suspicion_mult = 3, lifeguard_suspicion = false }\n\
                     [[fault]]\nat = \"10s\"\nfor = \"50s\"\nnetwork.loss = 0.5\n";

#[test]
fn false_positives_are_counted_and_can_be_bounded() {
    let run = |expect: &str| {
        let trial = Trial::parse(&format!("{LOSSY}{expect}")).expect("it is valid");
        (trial.run(0), trial)
    };
    let (report, _) = run("");
    let taken = report
        .tally("running nodes taken for failed")
        .expect("it is counted");
    assert!(report.held() && taken > 5, "{report:?}");
    assert_eq!(report.tally("false failures"), Some(taken));
    assert_eq!(
        report.tally("taken for failed for no known reason"),
        Some(0)
    );

    let wrong = run("[expect]\nno_false_failure = true").0.failure;
    let expected = wrong.expect("healthy nodes were declared failed").expected;
    assert_eq!(expected, "no healthy, reachable member is taken for failed");

    let bound = |most: u64| run(&format!("[expect]\ntaken_for_failed = {most}"));
    let wrong = bound(taken - 1).0.failure.expect("there was one more");
    let total = format!("; {taken} in the whole run");
    assert!(wrong.found.ends_with(&total), "{wrong:?}");
    let (held, trial) = bound(taken);
    assert!(held.held(), "{held}");
    let required = trial.required(&held);
    let said = format!("at most {taken} running nodes are taken for failed");
    assert!(required.iter().any(|it| it.what == said), "{required:?}");
}

#[test]
fn a_paused_node_is_marked_as_failed_but_is_not_a_false_positive() {
    let text = "lasts = \"2m\"\ncluster = { nodes = 20, joined = true }\n\
                [[fault]]\nat = \"30s\"\nfor = \"40s\"\npause.nodes = [3, 4]\n\
                [expect]\nno_false_failure = true";
    let report = held(text);
    assert_eq!(report.tally("running nodes taken for failed"), Some(2));
    assert_eq!(report.tally("false failures"), Some(0));
}

#[test]
fn the_taken_for_failed_bound_round_trips_and_is_never_dropped() {
    for text in [
        LOSSY.to_owned(),
        format!("{LOSSY}[expect]\nno_false_failure = true"),
    ] {
        let trial = Trial::parse_with(&text, &[("expect.taken_for_failed", "3")]);
        let trial = trial.expect("it is valid");
        assert_eq!(trial.taken_for_failed, Some(3));
        assert_eq!(Trial::parse(&trial.to_toml()), Ok(trial.clone()));
        let plain = Scenario::parse(&trial.to_toml()).expect_err("it has no place there");
        assert_eq!(
            plain.to_string(),
            "some keys of this file (expect) do not fit in a `Scenario`: use `Trial::parse`"
        );
    }
    let wrong = Trial::parse_with(LOSSY, &[("expect.taken_for_failed", "-1")]);
    let wrong = wrong.expect_err("it is negative").to_string();
    assert!(
        wrong.contains("expect.taken_for_failed") && wrong.contains("expected a whole number"),
        "{wrong}"
    );
}

#[test]
fn convergence_is_not_reported_at_a_crash_and_later_divergence_is() {
    let calm = "lasts = \"2m\"\ncluster = { nodes = 20, joined = true }\n\
                [expect]\nconverged_within = \"1m\"\n";
    let run = |fault: &str| {
        let trial = Trial::parse(&format!("{calm}{fault}")).expect("it is valid");
        let report = trial.run(0);
        assert!(report.held(), "{report}");
        let found = trial.required(&report).swap_remove(0).found;
        (report, found)
    };
    let (crash, found) = run("[[fault]]\ncrash.nodes = \"0..4\"");
    assert!(crash.converged_after > Some(1.0), "{crash:?}");
    assert!(found.starts_with("after"), "{found}");
    let deaf = "[[fault]]\nnarrow = { nodes = 7, bytes_per_second = 30, queue = 600 }";
    let trial = Trial::parse(&format!("{calm}{deaf}")).expect("it is valid");
    let wrong = trial.run(0).failure.expect("the views stay wrong");
    assert!(wrong.found.contains("wrong again for 60s"), "{wrong:?}");
}

#[test]
fn how_long_events_took_is_always_known() {
    let text = "lasts = \"3m\"\ncluster.nodes = 30\nnetwork = { latency = \"1ms\", loss = 0.05 }\n\
                [[fault]]\nat = \"50s\"\ncrash.nodes = 7\n\
                [[work]]\nevery = \"1s\"\nevent = { nodes = \"0..5\", payload = 120 }";
    let report = held(text);
    let short = report.tally("events that did not reach everybody");
    assert_eq!((report.delivered_after.len(), short), (150, Some(0)));
    let numbers = report.numbers();
    for label in ["median", "90 %", "99 %", "99.9 %", "most"] {
        let name = format!("event delivered after [s], {label}");
        let value = numbers.iter().find(|(it, _)| *it == name);
        assert!(
            value.is_some_and(|(_, value)| *value > 0.001),
            "{name}: {numbers:?}"
        );
    }
}

#[test]
fn a_failure_says_how_to_except_a_node() {
    let text = "lasts = '90s'\ncluster = { nodes = 12, joined = true }
        fault = [{ at = '5s', power_off.nodes = 3 }, { at = '4s', for = '30s', pause.nodes = 1 }]";
    for expectation in ["detected_within = '20s'", "missing_at_once = 1"] {
        let text = format!("{text}\nexpect.{expectation}");
        let wrong = Trial::parse(&text).expect("it is valid").run(0).failure;
        let found = wrong.expect("the paused node violates it").found;
        assert!(found.contains("`expect.except`"), "{found}");
        let excepted = Trial::parse(&format!("{text}\nexpect.except = 1"));
        let report = excepted.expect("it is valid").run(0);
        assert!(report.held(), "{report}");
    }
}
