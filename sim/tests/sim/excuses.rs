//! A fault excuses what it has really caused, and a scenario has to name anything more.

use serf_sim::scenario::{Report, Trial};

/// The nodes from 4 on are 150 ms away from the sender of the events.
const FAR: &str = "lasts = '50s'\ncluster = { nodes = 6, joined = true, region_tags = true }
    network.regions = { nodes = [4, 2], distances = [['0ms', '150ms'], ['150ms', '0ms']] }
    work = [{ from = '5s', every = '1s', event.nodes = 0 }]";

const TWELVE: &str = "lasts = '90s'\ncluster = { nodes = 12, joined = true }";

fn run(start: &str, keys: &str) -> Report {
    Trial::parse(&format!("{start}\n{keys}")).unwrap().run(0)
}

#[track_caller]
fn found(report: &Report) -> &str {
    &report.failure.as_ref().expect("the run fails").found
}

#[test]
fn a_pause_adds_its_length_to_a_deadline() {
    let paused = |millis: u32| {
        let keys = format!(
            "lasts = '20s'\ncluster = {{ nodes = 2, joined = true }}\nnetwork.latency = '150ms'
             work = [{{ from = '5s', until = '6s', every = '1s', event.nodes = 0 }}]
             fault = [{{ at = '5s', for = '{millis}ms', pause.nodes = 1 }}]"
        );
        run(&keys, "expect.delivered_to_all_within = '50ms'")
    };
    assert_eq!(paused(80).failure.unwrap().at, 5.13);
    assert!(paused(120).held(), "{}", paused(120));
    assert!(paused(800).held(), "{}", paused(800));
}

#[test]
fn repeated_pauses_do_not_add_up() {
    let keys =
        "fault = [{ for = '25s', stutter = { nodes = '4..', stops = '60ms', runs = '1ms' } }]
        expect.delivered_to_all_within = '50ms'";
    assert!(found(&run(FAR, keys)).contains("did not deliver"));
}

#[test]
fn a_failure_says_how_to_except_nodes() {
    let deadline = "expect.delivered_to_all_within = '50ms'";
    assert!(found(&run(FAR, deadline)).contains("`expect.except`"));
    let excepted = run(FAR, &format!("{deadline}\nexpect.except = 'region=1'"));
    assert!(excepted.held(), "{excepted}");
    assert_eq!(
        excepted.tally("stated deadlines at each node: named in `except`"),
        Some(30)
    );
    assert!(!run(FAR, &format!("{deadline}\nexpect.except = 5")).held());
    assert!(Trial::parse(&format!("{FAR}\nexpect.except = 'all'")).is_err());
}

#[test]
fn refused_work_violates_its_deadline_unless_refusals_are_allowed() {
    let keys =
        "lasts = '60s'\ncluster = { nodes = 3, joined = true }\nconfig.user_event_size_limit = 9216
        work = [{ from = '5s', until = '6s', every = '1s', burst = 400, event.payload = 9000 }]
        expect.delivered_to_all_within = '30s'";
    assert!(found(&run(keys, "")).contains("`expect.allow_refusals = true`"));
    let allowed = run(keys, "expect.allow_refusals = true");
    assert!(
        allowed.held() && allowed.tally("events refused") > Some(0),
        "{allowed}"
    );
}

#[test]
fn only_an_outage_explains_a_verdict() {
    let jumpy = "network.loss = 0.7\nconfig = { lifeguard_suspicion = false, suspicion_mult = 1 }";
    for fault in [
        "stutter = { nodes = 'all', stops = '1ms', runs = '1s' }",
        "stutter = { nodes = 'all', stops = '300ms', runs = '1s' }",
        "slow = { nodes = 'all', per_input = '5ms' }",
        "drift = { nodes = 'all', ppm = 20000 }",
    ] {
        let keys = format!(
            "{jumpy}\nfault = [{{ for = '90s', {fault} }}]\nexpect.no_false_failure = true"
        );
        assert!(found(&run(TWELVE, &keys)).contains("as failed"), "{fault}");
    }
    for fault in [
        "partition.side = '0..4'",
        "link = { side = '0..4', loss = 1.0 }",
        "network.loss = 1.0",
        "pause.nodes = '0..4'",
        "block.nodes = '0..4'",
        "slow = { nodes = '0..4', per_input = '40s' }",
    ] {
        let keys = format!(
            "fault = [{{ at = '10s', for = '40s', {fault} }}]\nexpect.no_false_failure = true"
        );
        let report = run(TWELVE, &keys);
        assert!(report.held(), "{fault}: {report}");
    }
}

#[test]
fn each_expectation_has_its_verdict_and_the_earliest_violation_comes_first() {
    let keys = "fault = [{ at = '10s', for = '20s', pause.nodes = 3 }, { at = '60s', power_off.nodes = 4 }]
        expect = { converged_within = '2s', taken_for_failed = 0, down_at_end = 1, keys_done_by_all = true }";
    let trial = Trial::parse(&format!("{TWELVE}\n{keys}")).unwrap();
    let report = trial.run(0);
    let (first, later) = found(&report)
        .split_once("Also violated, at 62.000 s")
        .unwrap();
    assert!(first.contains("marked node-3 as failed") && later.contains("still holds node-4"));
    let results = Vec::from_iter(trial.required(&report).into_iter().map(|one| one.found));
    assert_eq!(
        results[..4],
        ["VIOLATED", "VIOLATED", "UNDECIDED", "passed"]
    );
}

#[test]
fn a_run_that_is_stopped_keeps_the_violations_that_it_has_seen() {
    let keys = "expect = { delivered_to_all_within = '50ms', no_false_failure = true }";
    let trial = Trial::parse(&format!("{FAR}\n{keys}")).unwrap();
    let report = trial.run_watched(0, &mut |progress| progress.passed.as_secs() < 20);
    assert!(report.stopped, "{report}");
    assert!(found(&report).contains("did not deliver"), "{report}");
}

#[test]
fn all_work_is_measured_without_a_fault_or_an_expectation() {
    let work = "work = [
        { every = '5s', query = {} }, { every = '5s', state = {} }, { every = '5s', message.payload = 20000 },
    ]";
    let total = |report: &Report, name: &str| {
        let mut totals = report.totals().into_iter();
        totals.find(|total| total.0 == name).map(|total| total.1)
    };
    let sound = run(TWELVE, work);
    for kind in ["query", "write", "message"] {
        assert!(
            total(&sound, &format!("typical {kind} latency [s]")) > Some(0.0),
            "{kind}"
        );
    }
    assert_eq!(total(&sound, "responses that did not arrive"), Some(0.0));
    let mute = run(
        TWELVE,
        &format!("{work}\nconfig.query_response_size_limit = 1"),
    );
    assert_eq!(total(&mute, "responses that did not arrive"), Some(144.0));
    let legacy = run(TWELVE, &format!("{work}\nconfig.wires = 'memberlist'"));
    assert!(
        total(&legacy, "messages refused") > Some(6.0),
        "{:?}",
        legacy.totals()
    );
}

#[test]
fn the_model_of_hashicorps_agent_allows_for_no_lag() {
    let keys = "config.preset = 'hashicorp'
        fault = [{ link = { side = [1, 6], latency = '700ms' } }, { at = '50s', power_off.nodes = 9 }]";
    let trial = Trial::parse(&format!("{TWELVE}\n{keys}")).unwrap();
    let first = Vec::from_iter((0..5).map(|seed| trial.run(seed).noticed_first[0]));
    assert!(
        serf_sim::scenario::quantile(&first, 0.5) < Some(12.0),
        "{first:?}"
    );
}

#[test]
fn members_are_missing_from_the_first_moment_and_between_two_samples() {
    let nodes = "lasts = '40s'\ncluster.nodes = 10\nexpect.missing_at_once = '20%'";
    for fault in [
        "{ power_off.nodes = '0..3' }",
        "{ at = '1100ms', for = '100ms', leave.nodes = '5..8' }",
    ] {
        let report = run(nodes, &format!("fault = [{fault}]"));
        assert!(found(&report).contains("lacks 3"), "{fault}: {report}");
    }
    let report = run(nodes, "fault = [{ power_off.nodes = '0..2' }]");
    assert!(report.held(), "{report}");
}

#[test]
fn work_waits_for_the_end_of_a_pause_that_is_no_outage() {
    let keys = "fault = [{ at = '6s', for = '80s', stutter = { nodes = 0, stops = '60ms', runs = '940ms' } }]
        work = [{ from = '6020ms', every = '1s', event.nodes = 0 }]
        expect.delivered_to_all_within = '50ms'";
    let report = run(TWELVE, &format!("network.latency = '150ms'\n{keys}"));
    assert!(
        report.failure.as_ref().is_some_and(|it| it.at < 7.0),
        "{report}"
    );
    assert_eq!(report.faults.get("work_dropped_in_pauses"), None);
}

#[test]
fn work_that_a_paused_node_never_sends_is_counted() {
    let text = "lasts = '20s'
        cluster = { nodes = 3, joined = true }
        fault = [{ at = '2500ms', for = '2s', pause.nodes = 0 }]
        work = [{ every = '1s', until = '8s', event.nodes = 0 }]
        expect.delivered_to_all_within = '5s'";
    let trial = Trial::parse(text).unwrap();
    let report = trial.run(1);
    assert_eq!(report.faults["work_dropped_in_pauses"], 2);
    let found = &trial.required(&report)[0].found;
    assert!(
        found.starts_with("6 judged; 2 more were given to a paused node"),
        "{found}"
    );
}

#[test]
fn a_write_that_is_obsolete_only_after_its_deadline_has_missed_it() {
    let cut = "lasts = '10s'\ncluster = { nodes = 4, joined = true }
        fault = [{ partition.side = '2..' }]\nexpect.state_visible_within = '150ms'";
    let once = "until = '3s', every = '2s'";
    let expired = |millis: u32| {
        format!("work = [{{ from = '2s', {once}, state = {{ nodes = 0, ttl = '{millis}ms' }} }}]")
    };
    let deleted = |millis: u32| {
        format!(
            "work = [
                {{ from = '2s', {once}, state = {{ nodes = 0, keys = 1 }} }},
                {{ from = '2s {millis}ms', {once}, state = {{ nodes = 0, keys = 1, delete = 1.0 }} }},
            ]"
        )
    };
    for (early, late) in [(expired(100), expired(500)), (deleted(100), deleted(500))] {
        assert!(run(cut, &early).held(), "{early}");
        assert!(found(&run(cut, &late)).contains("node 2 lacks"), "{late}");
    }
}

#[test]
fn a_crash_that_concerns_only_excepted_nodes_decides_nothing() {
    let crash = "fault = [{ at = '5s', power_off.nodes = 0 }]\nexpect.detected_within = '30s'";
    for except in ["0", "'1..'"] {
        let report = run(TWELVE, &format!("{crash}\nexpect.except = {except}"));
        assert!(found(&report).contains("undecided"), "{except}: {report}");
    }
    let report = run(TWELVE, &format!("{crash}\nexpect.except = 1"));
    assert!(report.held(), "{report}");
}

#[test]
fn a_key_operation_that_never_begins_does_not_pass() {
    let start = "lasts = '40s'\ncluster = { nodes = 4, joined = true, keys = ['old'] }
        expect.keys_done_by_all = true";
    let with = |fault: &str| {
        let faults = format!(
            "fault = [
                {{ at = '1s', rotate = {{ by = 0, install = 'new' }} }},
                {{ at = '20s', rotate = {{ by = 1, use = 'new' }} }},
                {{ at = '19900ms', for = '200ms', {fault} }},
            ]"
        );
        run(start, &faults)
    };
    for fault in ["pause.nodes = 1", "crash.nodes = 1"] {
        assert!(found(&with(fault)).contains("only 1 of 2 began"), "{fault}");
    }
    assert!(with("pause.nodes = 2").held());
}

#[test]
fn an_outage_excuses_a_query_whatever_its_bound_is() {
    for fault in ["partition.side = '6..'", "pause.nodes = 6"] {
        for bound in ["5s", "25s"] {
            let keys = format!(
                "fault = [{{ at = '10s', for = '20s', {fault} }}]
                 work = [{{ from = '5s', until = '20s', every = '2s', query.nodes = 0 }}]
                 expect.answered_by_all_within = '{bound}'"
            );
            let report = run(TWELVE, &keys);
            assert!(report.held(), "{fault}, {bound}: {report}");
        }
    }
}

#[test]
fn a_cluster_that_does_not_run_keeps_no_limit() {
    let undecided = |keys: &str| {
        let report = run(TWELVE, keys);
        assert!(found(&report).contains("undecided"), "{keys}: {report}");
    };
    for expectation in [
        "no_false_failure = true",
        "pairs = true",
        "taken_for_failed = 0",
        "missing_at_once = 0",
        "bytes_per_node_per_second = 1000",
        "sides = [{ flaps = 0 }]",
    ] {
        for fault in ["crash", "pause"] {
            undecided(&format!(
                "fault = [{{ {fault}.nodes = 'all' }}, {{ at = '5s', for = '9s', partition.side = 0 }}]
                 expect.{expectation}"
            ));
        }
    }
    undecided("expect = { no_false_failure = true, except = '1..' }");
}

#[test]
fn a_write_that_its_node_cannot_send_counts_as_refused() {
    let keys = "group = [{ nodes = 0, wires = 'memberlist' }]
        work = [{ every = '1s', state.nodes = '0..2' }]
        expect.state_visible_within = '5s'";
    let report = run(TWELVE, keys);
    assert!(found(&report).contains("cannot carry a write"), "{report}");
    assert!(report.tally("writes refused") > Some(0), "{report}");
    for remedy in ["allow_refusals = true", "except = 0"] {
        let report = run(TWELVE, &format!("{keys}\nexpect.{remedy}"));
        assert!(report.held(), "{remedy}: {report}");
    }
}

#[test]
fn a_share_of_missing_members_is_never_rounded_up() {
    let crash = "fault = [{ at = '5s', crash.nodes = 1 }]";
    let with = |share: &str| {
        run(
            TWELVE,
            &format!("{crash}\nexpect.missing_at_once = '{share}'"),
        )
    };
    assert!(found(&with("8%")).contains("lacks 1"));
    assert!(with("9%").held());
}

#[test]
fn simultaneous_pauses_of_both_ends_count_once() {
    let keys = "lasts = '20s'\ncluster = { nodes = 2, joined = true }\nnetwork.latency = '200ms'
        work = [{ from = '5s', until = '6s', every = '1s', event.nodes = 0 }]
        fault = [{ at = '5s 10ms', for = '90ms', pause.nodes = 'all' }]";
    let report = run(keys, "expect.delivered_to_all_within = '50ms'");
    assert!(found(&report).contains("did not deliver"), "{report}");
}

#[test]
fn a_negligible_fault_does_not_lower_the_mean_traffic_by_lengthening_the_run() {
    let busy = "lasts = '20s'\ncluster = { nodes = 8, joined = true }
        work = [{ every = '100ms', until = '19s', event.payload = 200 }]
        expect.bytes_per_node_per_second = 1000";
    assert!(!run(busy, "").held());
    let drift = "fault = [{ at = '1s', for = '10m', drift = { nodes = 1, ppm = 1 } }]";
    assert!(!run(busy, drift).held());
}

#[test]
fn a_brief_pause_long_after_a_query_does_not_excuse_it() {
    let keys = "config.query_response_size_limit = 1
        work = [{ from = '5s', until = '6s', every = '1s', query.nodes = 0 }]
        fault = [{ at = '30s', for = '2s', pause.nodes = 0 }]
        expect.answered_by_all_within = '30s'";
    let report = run(TWELVE, keys);
    assert!(found(&report).contains("did not answer"), "{report}");
}

#[test]
fn later_pauses_do_not_hide_the_outage_that_has_met_a_query() {
    for bound in ["5s", "20s"] {
        let keys = format!(
            "work = [{{ from = '5100ms', until = '6s', every = '1s', query = {{ nodes = 0, timeout = '1s' }} }}]
             fault = [{{ at = '5s', for = '16s', stutter = {{ nodes = 1, stops = '1500ms', runs = '2500ms' }} }}]
             expect.answered_by_all_within = '{bound}'"
        );
        let report = run(TWELVE, &keys);
        assert!(report.held(), "{bound}: {report}");
    }
}

#[test]
fn waiting_work_is_counted_if_its_node_never_resumes() {
    for end in ["", ", { at = '5950ms', crash.nodes = 1 }"] {
        let keys = format!(
            "fault = [{{ at = '5s', pause.nodes = 1 }}{end}]
             work = [{{ from = '5100ms', until = '5900ms', every = '100ms', event.nodes = 1 }}]"
        );
        assert_eq!(run(TWELVE, &keys).faults["work_dropped_in_pauses"], 8);
    }
}
