//! Each expectation of a scenario file can fail, and says where. Each optional check is switched on by
//! its keys. The tests beside each check show that it can fail.

use serf_sim::check::{self, Check};
use serf_sim::scenario::{Report, Standard, Trial, Wrong};

const CLUSTER: &str = "lasts = '100s'\ncluster = { nodes = 8, joined = true }";
const CRASH: &str = "fault = [{ at = '5s', power_off.nodes = 3 }]";
const PAUSE: &str = "fault = [{ at = '5s', for = '70s', pause.nodes = 3 }]";

fn run(keys: &str) -> Report {
    let text = match keys.contains("cluster = {") {
        true => keys.to_owned(),
        false => format!("{CLUSTER}\n{keys}"),
    };
    Trial::parse(&text).unwrap().run(1)
}

/// Runs a scenario with an expectation that it meets, and then with one that it misses.
#[track_caller]
fn missed(keys: &str, key: &str, [met, too_much]: [&str; 2]) -> Wrong {
    let report = run(&format!("{keys}\nexpect.{key} = {met}"));
    assert!(report.held(), "{report}");
    let report = run(&format!("{keys}\nexpect.{key} = {too_much}"));
    let wrong = report.failure.expect("the expectation is missed");
    assert!(wrong.found.contains("node"), "it names none: {wrong:?}");
    assert!(!wrong.expected.starts_with("there are"), "{wrong:?}");
    wrong
}

#[test]
fn converged_within_can_fail() {
    let wrong = missed(CRASH, "converged_within", ["'40s'", "'1s'"]);
    assert!(wrong.found.contains("still holds node-3"), "{wrong:?}");
}

#[test]
fn detected_within_fails_at_the_deadline() {
    let wrong = missed(CRASH, "detected_within", ["'40s'", "'1s'"]);
    assert_eq!(wrong.at, 6.0);
    assert!(wrong.found.starts_with("node-3 went down at 5.000 s"));
}

#[test]
fn a_crash_that_is_never_noticed_misses_its_deadline() {
    let short = "fault = [{ at = '5s', for = '2500ms', power_off.nodes = 3 }]";
    let report = run(&format!("{short}\nexpect.detected_within = '1s'"));
    assert!(report.noticed_last.is_empty());
    let wrong = report.failure.unwrap();
    assert_eq!(wrong.expected, "crashes are noticed within 1s");
}

#[test]
fn taken_for_failed_names_the_time_the_node_and_the_cause() {
    let wrong = missed(PAUSE, "taken_for_failed", ["1", "0"]);
    assert!((5.0..75.0).contains(&wrong.at), "{wrong:?}");
    for part in ["marked node-3 as failed", "node-3 was paused"] {
        assert!(wrong.found.contains(part), "{wrong:?}");
    }
}

#[test]
fn taken_for_failed_does_not_depend_on_a_check_that_is_off() {
    let keys = format!("{PAUSE}\nexpect.unchecked = ['false-failures']");
    missed(&keys, "taken_for_failed", ["1", "0"]);
}

#[test]
fn no_false_failure_can_fail() {
    let keys = "config = { lifeguard_suspicion = false, suspicion_mult = 1 }
                fault = [{ at = '5s', for = '60s', network.loss = 0.7 }]";
    missed(keys, "no_false_failure", ["false", "true"]);
}

#[test]
fn the_deadlines_of_events_queries_and_writes_can_fail() {
    for (work, key) in [
        ("event.payload = 8", "delivered_to_all_within"),
        ("query.payload = 8", "answered_by_all_within"),
        ("state.size = 8", "state_visible_within"),
    ] {
        let keys =
            format!("network.latency = '20ms'\nwork = [{{ from = '20s', every = '5s', {work} }}]");
        missed(&keys, key, ["'5s'", "'5ms'"]);
    }
}

#[test]
fn a_write_that_waits_for_a_busy_host_can_be_late() {
    let keys = "
        lasts = '30s'
        cluster = { nodes = 2, joined = true }
        hosts.per_input = '30ms'
        work = [{ from = '20s', until = '21s', every = '5s', state = { nodes = 0, size = 8 } }]";
    missed(keys, "state_visible_within", ["'1s'", "'25ms'"]);
}

#[test]
fn caught_up_within_can_fail() {
    let keys = "
        network.latency = '50ms'
        fault = [{ at = '20s', for = '30s', crash = { nodes = 3, back = 'snapshot' } }]
        work = [{ every = '2s', event = { nodes = '0..3', payload = 8 } }]";
    missed(keys, "caught_up_within", ["'30s'", "'150ms'"]);
    // The node has not even rejoined by then.
    missed(keys, "caught_up_within", ["'30s'", "'10ms'"]);
}

#[test]
fn keys_done_by_all_can_fail() {
    let keys = "
        lasts = '100s'
        cluster = { nodes = 8, joined = true, keys = ['old'] }
        fault = [{ at = '5s', rotate = { by = 2, use = 'unknown' } }]";
    let wrong = missed(keys, "keys_done_by_all", ["false", "true"]);
    assert!(wrong.found.starts_with("node-2 began one"), "{wrong:?}");
}

#[test]
fn down_at_end_can_fail() {
    let wrong = missed(CRASH, "down_at_end", ["1", "0"]);
    assert_eq!(wrong.found, "1 do not: node-3");
}

#[test]
fn the_traffic_limits_can_fail() {
    missed("", "bytes_per_node_per_second", ["1000", "10"]);
    missed("", "bytes_per_member_per_second", ["100", "1"]);
}

#[test]
fn a_cluster_that_stays_split_fails_unless_agreement_is_off() {
    // Without seeds, sides that have reaped each other have no address to dial.
    let keys = "
        lasts = '6m'
        cluster = { nodes = 4, joined = true }
        config.reconnect_timeout = '20s'
        fault = [{ at = '5s', for = '3m', partition.side = '0..2' }]";
    let wrong = run(keys).failure.expect("the sides never meet");
    assert!(wrong.found.contains("node"), "{wrong:?}");
    let report = run(&format!("{keys}\nexpect.unchecked = ['agreement']"));
    assert!(report.held(), "{report}");
    assert_eq!(report.tally("running nodes forgotten"), Some(4));
}

#[test]
fn recovers_can_fail() {
    // No node notices the crash before the run ends.
    let keys = format!("{CRASH}\nconfig = {{ suspicion_mult = 600, suspicion_max_mult = 1 }}");
    let unchecked = run(&format!("{keys}\nexpect.recovers = false"));
    assert!(unchecked.held(), "{unchecked}");
    let report = run(&format!("{keys}\nexpect.recovers = true"));
    assert!(report.failure.is_some(), "{report}");
}

#[test]
fn each_check_watches_the_scenarios_that_the_manual_says() {
    fn name<C: Check + Default>() -> &'static str {
        C::default().name()
    }
    let work = |what: &str| format!("work = [{{ every = '20s', {what} }}]");
    let fault = |what: &str| format!("fault = [{{ at = '5s', for = '5s', {what} }}]");
    let audit = vec![
        name::<check::Calm>(),
        name::<check::Commands>(),
        name::<check::Coordinates>(),
        name::<check::Lifeguard>(),
        name::<check::MemberEvents>(),
        name::<check::Metrics>(),
        name::<check::NameVotes>(),
        name::<check::Suspicions>(),
    ];
    let plain = run("").checks;
    assert!(Standard::ALL.iter().all(|it| plain.contains_key(it.name())));
    for (keys, checks) in [
        ("expect.audit = true".to_owned(), audit),
        (work("state = {}"), vec![name::<check::KeyValues>()]),
        (
            work("state.cluster = true"),
            vec![name::<check::ClusterKeys>()],
        ),
        (work("message = {}"), vec![name::<check::Messages>()]),
        (work("query = {}"), vec![name::<check::QueryOutcomes>()]),
        (
            "admission = {}".to_owned(),
            vec![name::<check::Admission>()],
        ),
        (
            fault("full_queue.nodes = 1"),
            vec![name::<check::Backpressure>()],
        ),
        (
            fault("wall_clock = { nodes = 1, ahead = '1h' }"),
            vec![name::<check::ClockSkew>()],
        ),
    ] {
        let watching = run(&keys).checks;
        for check in checks {
            assert!(watching.contains_key(check), "{keys}: {check}");
            assert!(!plain.contains_key(check), "{check}");
        }
    }
}
