//! `serf-sim worst`. The harms here are those of a faulty member itself, which no protocol can avoid.

use serde_json::Value;

use crate::support::{command, directory, read, write};

const CALM: &str = "lasts = '1m'\ncluster = { nodes = 5, joined = true }";

#[test]
fn a_search_is_the_same_on_any_threads_and_its_scenario_repeats_the_figure() {
    let dir = directory();
    let at = dir.path();
    write(at, "s.toml", CALM);
    let search = "worst s.toml --figure event-latency --tries 170 --limit 10s --json";
    let (code, json, errors) = command(at, &format!("{search} --jobs 1 --report r.html"));
    assert_eq!(code, Some(1), "{errors}");
    assert!(errors.contains("stays within 10s: a run had"), "{errors}");
    assert_eq!(command(at, &format!("{search} --jobs 3")).1, json);

    let found: Value = serde_json::from_str(&json).unwrap();
    assert!(
        found["calm"]["own_seed"]["value"].as_f64() < Some(1.0),
        "{json}"
    );
    assert!(
        found["worst"]["own_seed"]["value"].as_f64() > Some(10.0),
        "{json}"
    );
    assert_eq!(found["scenario"], read(at, "worst.toml"));
    let again = "worst worst.toml --figure event-latency --tries 0 --limit 10s --json";
    let (code, again, _) = command(at, again);
    let again: Value = serde_json::from_str(&again).unwrap();
    assert_eq!((code, &again["worst"]), (Some(1), &found["worst"]));
    let page = read(at, "r.html");
    assert!(page.contains("verdict failed"));
    assert!(page.contains("Beside the calm run") && page.contains("worst so far"));
}

#[test]
fn a_limit_passes_only_if_the_whole_search_stayed_within_it() {
    let dir = directory();
    let at = dir.path();
    write(at, "s.toml", CALM);
    let search = "worst s.toml --figure false-failures --among untouched --limit 1000";
    let (code, printed, errors) = command(at, &format!("{search} --tries 4"));
    assert_eq!(code, Some(0), "{errors}");
    assert!(
        printed.contains("in 4 tries with faults on 1 member"),
        "{printed}"
    );
    for budget in ["0s", "200ms"] {
        let (code, _, errors) =
            command(at, &format!("{search} --tries 100000000 --budget {budget}"));
        assert_eq!(code, Some(1), "{errors}");
        assert!(errors.contains("raise --budget"), "{errors}");
    }
}

#[test]
fn a_search_that_cannot_measure_anything_is_refused() {
    let dir = directory();
    let at = dir.path();
    write(at, "s.toml", CALM);
    for (options, wanted) in [
        ("--figure traffic --limit 5s", "expected a whole number"),
        ("--figure detection --limit 5", "expected a duration"),
        (
            "--figure detection --nodes 2",
            "fewer members than the 1 that",
        ),
        (
            "--figure traffic --among untouched --tries 2 --set fault.0.network.loss=0.1",
            "anything to measure",
        ),
    ] {
        let (code, _, errors) = command(at, &format!("worst s.toml {options}"));
        assert_eq!(code, Some(2), "{errors}");
        assert!(errors.contains(wanted), "{errors}");
    }
}

#[test]
fn the_worst_scenario_keeps_the_expectations_and_a_short_one_is_extended() {
    let dir = directory();
    let at = dir.path();
    let scenario = "lasts = '40s'\ncluster = { nodes = 5, joined = true }\n\
                    work = [{ every = '1s', event = {} }]\nexpect.delivered_to_all_within = '100ms'";
    write(at, "s.toml", scenario);
    assert_eq!(command(at, "run s.toml").0, Some(0));
    let (code, _, errors) = command(
        at,
        "worst s.toml --figure event-latency --among untouched --tries 0 --out same.toml",
    );
    assert_eq!(code, Some(0), "{errors}");
    assert!(errors.contains("extends it to 1m"), "{errors}");

    let (code, _, errors) = command(
        at,
        "worst s.toml --figure traffic --tries 64 --set expect.bytes_per_node_per_second=250",
    );
    assert_eq!(code, Some(1), "{errors}");
    let written = read(at, "worst.toml");
    for wanted in ["delivered_to_all_within", "from `serf-sim worst s.toml"] {
        assert!(written.contains(wanted), "{written}");
    }
    assert_eq!(command(at, "run worst.toml").0, Some(1));
}
