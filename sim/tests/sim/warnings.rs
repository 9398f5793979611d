//! A scenario means what its author would think, or else warns.

use serf_sim::scenario::model::Model;

fn model(keys: &str) -> Model {
    let text = format!("lasts = '1m'\ncluster = {{ nodes = 6, joined = true }}\n{keys}");
    Model::parse_with(&text, &[]).unwrap_or_else(|error| panic!("{text}\n{error}"))
}

#[track_caller]
fn assert_warns(keys: &str, wanted: Option<&str>) {
    let warnings = model(keys).warnings().join("\n");
    assert!(
        wanted.map_or(warnings.is_empty(), |wanted| warnings.contains(wanted)),
        "{keys}\n{warnings}"
    );
}

#[test]
fn a_network_fault_changes_only_the_keys_that_it_names() {
    let base = "network = { latency = '80ms', loss = 0.1 }";
    for (own, has_latency, loss, warning) in [
        ("loss = 0.2", true, 0.2, Some("keeps the network's latency")),
        (
            "duplicate = 0.1",
            true,
            0.1,
            Some("keeps the network's latency, loss"),
        ),
        ("latency = '80ms', loss = 0.0", true, 0.0, None),
        ("loss = 0.2, reset = true", false, 0.2, None),
        // It would otherwise be no fault at all.
        (
            "loss = 0.1",
            false,
            0.1,
            Some("resets the network's latency"),
        ),
    ] {
        let keys = format!("{base}\nfault = [{{ at = '10s', network = {{ {own} }} }}]");
        let model = model(&keys);
        let network = model.faults[0].network.as_ref().unwrap();
        assert_eq!(
            (network.latency.is_some(), network.loss.0),
            (has_latency, loss),
            "{own}"
        );
        assert_warns(&keys, warning);
        let printed = Model::parse_with(&model.to_toml(), &[]).unwrap();
        assert!(printed == model && printed.warnings().is_empty(), "{own}");
    }
}

#[test]
fn a_fault_that_undoes_another_is_reported() {
    let lossy = "{ at = '10s', for = '20s', link = { side = 0, other = 1, loss = 0.3 } }";
    for (other, warning) in [
        (
            "at = '15s', link = { side = 1, latency = '9ms' }",
            Some("fault.1 undoes the loss of fault.0"),
        ),
        (
            "at = '15s', network.latency = '9ms'",
            Some("fault.0 undoes the latency of fault.1"),
        ),
        (
            "at = '15s', link = { side = 1, latency = '9ms', loss = 0.3 }",
            None,
        ),
        ("at = '15s', link = { side = 2, latency = '9ms' }", None),
        ("at = '30s', link = { side = 1, latency = '9ms' }", None),
    ] {
        assert_warns(&format!("fault = [{lossy}, {{ {other} }}]"), warning);
    }
}

#[test]
fn a_fault_that_no_work_meets_is_reported() {
    let fault = "fault = [{ at = '30s', for = '5s', network.loss = 0.6 }]";
    let deadline = "expect.delivered_to_all_within = '1s'";
    for (work, expect, warning) in [
        (
            "{ every = '1s', event = {} }",
            deadline,
            Some("no event meets fault.0"),
        ),
        (
            "{ every = '1s', event = {} }",
            "",
            Some("no work meets fault.0"),
        ),
        (
            "{ every = '20s', until = '50s', event = {} }",
            deadline,
            Some("no event meets"),
        ),
        (
            "{ from = '35s', every = '1s', until = '50s', event = {} }",
            deadline,
            Some("no event meets"),
        ),
        (
            "{ every = '1s', event = {} }, { every = '1s', until = '50s', state = {} }",
            deadline,
            Some("no event meets"),
        ),
        (
            "{ every = '1s', until = '31s', event = {} }",
            deadline,
            None,
        ),
        ("", "", None),
    ] {
        assert_warns(&format!("{fault}\nwork = [{work}]\n{expect}"), warning);
    }
}
