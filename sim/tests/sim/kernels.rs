//! What an operating system does to a node: it starves it, repeats its packets, and waits for dead neighbours.

use serf_sim::scenario::{Report, Trial};

fn run(text: &str, overrides: &[(&str, &str)]) -> Report {
    let trial = Trial::parse_with(text, overrides).unwrap();
    assert_eq!(Trial::parse(&trial.to_toml()).as_ref(), Ok(&trial));
    trial.run(1)
}

const STARVED: &str = "lasts = '40s'
    cluster = { nodes = 3, joined = true }
    fault = [{ for = '12s', starve.nodes = 0 }]
    work = [{ every = '1s', until = '10s', event.nodes = 0 }]";

#[test]
fn a_starved_process_runs_about_once_a_second_and_sends_all_its_work() {
    let report = run(STARVED, &[]);
    assert!((8..=15).contains(&report.faults["pauses"]), "{report}");
    assert!(report.faults["slow_inputs"] > 0, "{report}");
    assert_eq!(report.delivered_after.len(), 10, "{report}");
}

#[test]
fn starving_needs_an_end_and_times_longer_than_zero() {
    for (key, value, wanted) in [
        ("fault.0", "{ starve.nodes = 0 }", "a `for`"),
        ("fault.0.starve.runs", "0s", "starve.runs"),
        ("fault.0.starve.stops", "0s", "starve.stops"),
        ("hosts.subnet", "true", "hosts.bytes_per_second"),
    ] {
        let error = Trial::parse_with(STARVED, &[(key, value)]).unwrap_err();
        assert!(error.to_string().contains(wanted), "{error}");
    }
}

#[test]
fn linux_repeats_more_packets_during_a_cut() {
    let text = "lasts = '10s'
        cluster = { nodes = 2, late = 1 }
        fault = [{ partition.side = 0 }, { at = '1s', join = { nodes = 1, through = 0 } }]
        expect.unchecked = ['agreement']";
    let attempts = |linux| run(text, &[("hosts.linux_retries", linux)]).faults["stalled_segments"];
    assert!(attempts("true") > attempts("false"));
}

#[test]
fn dead_hosts_fill_the_send_buffer_only_within_a_subnet() {
    let text = "lasts = '10s'
        cluster = { nodes = 6, joined = true }
        hosts = { bytes_per_second = 125000000, send_buffer = 2048 }
        fault = [{ power_off.nodes = '1..' }]
        work = [{ every = '100ms', until = '2s', event = { nodes = 0, payload = 400 } }]
        expect.unchecked = ['agreement']";
    let overflows = |more: &[_]| run(text, more).faults.contains_key("socket_overflows");
    let subnet = ("hosts.subnet", "true");
    let regions = "{ nodes = [1, 5], distances = [['0s', '1ms'], ['1ms', '0s']] }";
    assert!(overflows(&[subnet]));
    assert!(!overflows(&[]));
    assert!(!overflows(&[subnet, ("network.regions", regions)]));
}
