//! From a failed seed to its cause: the faults that it needs, the moment that decided it, and the zoom into it.

use crate::support::{command, directory, read, write};

/// No node can notice the power loss within a second. The other faults are harmless.
fn late_detection(at: u64) -> String {
    let mut text = format!(
        "lasts = '20m'\ncluster = {{ nodes = 5, joined = true }}\nexpect.detected_within = '1s'\n\
         [[fault]]\nat = '{at}s'\npower_off.nodes = 4\n"
    );
    for nth in 0..60 {
        let (at, node) = (nth * 19, nth % 4);
        text += &format!("[[fault]]\nat = '{at}s'\nfor = '10ms'\npause.nodes = {node}\n");
    }
    text + &format!("[[fault]]\nat = '{at}s'\nwall_clock = {{ nodes = 0, ahead = '1s' }}\n")
}

#[test]
fn a_failure_without_a_chain_names_the_fault_that_it_needs() {
    let dir = directory();
    let at = dir.path();
    write(at, "s.toml", &late_detection(100));
    let (_, _, errors) = command(at, "run s.toml");
    assert!(errors.contains("it needs only these faults"), "{errors}");
    assert!(errors.contains("at 100.000 s: power_off"), "{errors}");
    assert_eq!(errors.matches("after the fault").count(), 1, "{errors}");
    let (_, swept, _) = command(at, "explore s.toml --seeds 0..1");
    assert!(
        swept.contains("power_off") && !swept.contains("wall_clock ="),
        "{swept}"
    );
}

#[test]
fn a_late_write_names_the_fault_of_the_network_and_no_harmless_one() {
    let dir = directory();
    let scenario = "lasts = '1m'\ncluster = { nodes = 6, joined = true }\nexpect.state_visible_within = '2s'\n\
                    work = [{ from = '10s', until = '11s', every = '5s', state.nodes = 0 }]\n\
                    fault = [{ at = '9s', for = '20s', network.latency = '3s' }, { at = '9s', for = '1ms', pause.nodes = 0 }]";
    write(dir.path(), "s.toml", scenario);
    let (_, _, errors) = command(dir.path(), "run s.toml");
    assert!(
        errors.contains("network = {") && !errors.contains("pause ="),
        "{errors}"
    );
}

#[test]
fn a_harmless_fault_is_no_cause_although_it_changes_which_node_is_late() {
    let dir = directory();
    let scenario = "lasts = '40s'\ncluster = { nodes = 30, joined = true }\nexpect.detected_within = '8s'\n\
                    fault = [{ at = '1s', for = '2s', crash.nodes = 0 }, { at = '10s', power_off.nodes = '15..' }]";
    write(dir.path(), "s.toml", scenario);
    let (_, _, errors) = command(dir.path(), "run s.toml");
    assert!(errors.contains("it needs only these faults"), "{errors}");
    assert!(
        errors.contains("power_off =") && !errors.contains("crash ="),
        "{errors}"
    );
}

#[test]
fn a_failed_check_names_its_fault_although_it_would_fail_later_without() {
    let dir = directory();
    // These settings detect nothing, and `recovers` ends with a crash of its own.
    let scenario = "lasts = '80s'\ncluster = { nodes = 8, joined = true }\nexpect.recovers = true\n\
                    config = { suspicion_mult = 600, suspicion_max_mult = 1 }\n\
                    fault = [{ at = '5s', power_off.nodes = 3 }, { at = '7s', for = '20ms', pause.nodes = 1 }]";
    write(dir.path(), "s.toml", scenario);
    let (_, _, errors) = command(dir.path(), "run s.toml");
    assert!(
        errors.contains("power_off =") && !errors.contains("pause ="),
        "{errors}"
    );
}

#[test]
fn shrinking_first_drops_what_follows_the_failure_and_the_distant_past() {
    let dir = directory();
    let at = dir.path();
    // A month would take minutes to run.
    write(at, "s.toml", &late_detection(900).replace("'20m'", "'31d'"));
    let (_, said, _) = command(
        at,
        "shrink s.toml --seed 0 --tries 1 --other-seeds 0 --out small.toml",
    );
    let (_, json, errors) = command(at, "run small.toml --json");
    let report: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert!(errors.contains("node-4 went down"), "{errors}");
    assert!(report["simulated"].as_f64() < Some(100.0), "{said}");
    assert!(
        read(at, "small.toml").matches("[[fault]]").count() < 8,
        "{said}"
    );
}

#[test]
fn the_report_of_a_long_run_shows_the_failing_fault_and_zooms() {
    let dir = directory();
    let at = dir.path();
    write(at, "s.toml", &late_detection(900));
    command(at, "run s.toml --report r.html --branches 0");
    let page = read(at, "r.html");
    assert_eq!(page.matches("power off \u{b7} node 4").count(), 2);
    assert!(page.contains("From 781 s to 931 s") && page.contains("data-times=\"782 783 784 "));
    command(
        at,
        "run s.toml --report r.html --branches 0 --zoom 15m..16m",
    );
    assert!(read(at, "r.html").contains("data-times=\"901 902 "));
    let (code, _, errors) = command(at, "run s.toml --report r.html --branches 0 --zoom 1h..2h");
    assert_eq!(code, Some(2), "{errors}");
}

#[test]
fn a_label_on_the_bar_of_a_failing_fault_has_a_colour_of_its_own() {
    let dir = directory();
    let at = dir.path();
    write(at, "s.toml", &late_detection(1));
    command(at, "run s.toml --report r.html --branches 0");
    assert!(read(at, "r.html").contains("class=\"bar blamed\""));
}

#[test]
fn the_report_finds_the_lost_packet_that_made_an_event_late() {
    let dir = directory();
    let at = dir.path();
    // The deadline leaves no time to repeat a packet.
    let scenario = "lasts = '3s'\ncluster = { nodes = 2, joined = true }\n\
                    network = { latency = '10ms', loss = 0.1 }\nexpect.delivered_to_all_within = '11ms'\n\
                    work = [{ from = '2s', until = '2500ms', every = '5s', event.nodes = 0 }]";
    write(at, "s.toml", scenario);
    let (code, _, errors) = command(at, "explore s.toml --seeds 0..100 --report r.html");
    assert_eq!(code, Some(1), "{errors}");
    let page = read(at, "r.html");
    let (_, after) = page
        .split_once("When the failure became inevitable")
        .unwrap();
    assert!(after.contains("From 2.00"), "{}", &after[..200]);
    let (_, packets) = after.split_once("The packets of that moment").unwrap();
    assert!(
        packets.contains("event</td><td>dropped: packet loss"),
        "{}",
        &packets[..600]
    );
}

#[test]
fn a_later_failure_of_the_same_kind_does_not_make_the_first_inevitable() {
    let dir = directory();
    let at = dir.path();
    // One of the many later events is late in every branch.
    let scenario = "lasts = '3m'\ncluster = { nodes = 2, joined = true }\n\
                    network = { latency = '10ms', loss = 0.1 }\nexpect.delivered_to_all_within = '11ms'\n\
                    work = [{ from = '2s', until = '2500ms', every = '5s', event.nodes = 0 },\n\
                    { from = '1m', until = '2m', every = '500ms', event.nodes = 0 }]";
    write(at, "s.toml", scenario);
    let fails_early = |seed: &u64| {
        let (_, _, errors) = command(at, &format!("run s.toml --seed {seed}"));
        errors.contains("FAILED at 2.0")
    };
    let seed = (0..100).find(fails_early).unwrap();
    command(at, &format!("run s.toml --seed {seed} --report r.html"));
    assert!(read(at, "r.html").contains("From 2.00"));
}

#[test]
fn a_fault_that_touched_no_message_is_named_if_the_failure_needs_it() {
    let dir = directory();
    let at = dir.path();
    let scenario = "lasts = '2m'\ncluster = { nodes = 12, joined = true }\nexpect.delivered_to_all_within = '100ms'\n\
                    fault = [{ at = '10s', for = '40s', partition.side = '0..5' }]\n\
                    work = [{ from = '50100ms', every = '1s', event.payload = 100 }]";
    write(at, "s.toml", scenario);
    let (_, _, errors) = command(at, "run s.toml --report r.html --branches 0");
    for wanted in [
        "warning: no event meets fault.0",
        "as alive",
        "it needs only these faults",
        "partition = {",
        "work.0 = {",
    ] {
        assert!(errors.contains(wanted), "no {wanted:?} in {errors}");
    }
    let page = read(at, "r.html");
    for wanted in [
        "The failure needs",
        "Bytes by kind, of all nodes",
        "Bytes by kind, from ",
    ] {
        assert!(page.contains(wanted), "{wanted}");
    }
    let (_, swept, _) = command(at, "explore s.toml --seeds 0..1");
    assert!(swept.contains("partition = {"), "{swept}");
}
