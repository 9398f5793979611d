//! The commands that show what happens while a network fault lasts.

use serde_json::Value;

use crate::support::{command, directory, serf_sim, text, write};

#[test]
fn each_ready_network_fault_has_its_sides_in_the_results() {
    let directory = directory();
    let path = directory.path();
    write(path, "six.toml", "lasts = '1m'\ncluster.nodes = 6");
    for (fault, sizes) in [
        ("three-zones", &[2, 2, 2][..]),
        ("three-zones:node-0:last 2", &[1, 3, 2]),
        ("bridge", &[3, 2, 1]),
        ("one-peer", &[1, 4, 1]),
        ("one-way", &[2, 4]),
        ("no-udp:node-5", &[5, 1]),
        ("no-tcp", &[2, 4]),
        ("flapping", &[2, 4]),
        ("thin-link", &[2, 4]),
    ] {
        let output = serf_sim(path, &["run", "six.toml", "--json", "--fault", fault]);
        assert!(output.status.success(), "{fault}: {}", text(&output.stderr));
        let result: Value = serde_json::from_slice(&output.stdout).unwrap();
        let sides = result["sides"].as_array().unwrap().iter();
        let during = sides.filter(|side| side["when"] == "during");
        assert_eq!(
            Vec::from_iter(during.map(|side| side["nodes"].as_u64().unwrap())),
            sizes,
            "{fault}"
        );
    }
}

#[test]
fn the_terminal_and_the_report_name_a_side_by_its_tag() {
    let directory = directory();
    let output = serf_sim(
        directory.path(),
        &["run", "cut-off-zone", "--report", "zone.html"],
    );
    assert!(output.status.success(), "{}", text(&output.stderr));
    assert_eq!(text(&output.stdout).matches("\nzone=c ").count(), 3);
    let page = std::fs::read_to_string(directory.path().join("zone.html")).unwrap();
    assert!(page.contains("Each side of the network faults") && page.contains("<td>zone=c</td>"));
}

#[test]
fn the_benchmark_has_a_row_for_each_shape_and_variant() {
    let command =
        "bench faults --nodes 10 --shapes calm,third --beside config.preset=hashicorp --json";
    let output = serf_sim(directory().path(), &Vec::from_iter(command.split(' ')));
    assert!(output.status.success(), "{}", text(&output.stderr));
    let rows: Vec<Value> = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(rows.len(), 4);
    assert!(
        rows[0]["replied"] == 1.0 && rows[0]["noticed"].is_null(),
        "{rows:?}"
    );
    assert!(rows[0]["event_median"].as_f64() < rows[1]["event_median"].as_f64());
    assert!(rows[2]["noticed_after"].as_f64() > Some(4.0), "{rows:?}");
}

#[test]
fn the_gate_judges_the_figures_of_sides() {
    let directory = directory();
    let path = directory.path();
    let split = "lasts = '40s'\ncluster = { nodes = 4, joined = true }\nfault = [{ partition.side = '0..2' }]
        work = [{ every = '1s', event = {} }]";
    write(path, "split.toml", split);
    let explore = |options: &str| {
        let command = format!("explore split.toml --seeds 0..20 --jobs 1 {options}");
        serf_sim(path, &Vec::from_iter(command.split(' ')))
    };
    assert!(explore("--save-baseline base.json").status.success());
    let errors = text(
        &explore("--baseline base.json --set config.wires=memberlist --set config.gossip_burst=0")
            .stderr,
    );
    assert!(
        errors.contains("worse than the baseline: worst side: event latency"),
        "{errors}"
    );
}

#[test]
fn a_split_with_a_backlog_takes_time_to_heal() {
    let command = "bench faults --nodes 10 --shapes backlog --set work=[] --json";
    let output = serf_sim(directory().path(), &Vec::from_iter(command.split(' ')));
    let rows: Vec<Value> = serde_json::from_slice(&output.stdout).unwrap();
    assert!(rows[0]["healed_after"].as_f64() > Some(0.0), "{rows:?}");
}

#[test]
fn every_shape_of_the_benchmark_is_a_ready_fault() {
    let dir = directory();
    let (_, _, errors) = command(dir.path(), "bench faults --shapes unknown");
    let (_, names) = errors.split_once("possible values: ").expect(&errors);
    let names = names.split_once(", all]").expect(&errors).0;
    for name in names.split(", ").chain(["firewall:0..2", "lossy:node-3"]) {
        let line = format!("run calm --nodes 5 --fault {name} --json");
        let (_, json, errors) = command(dir.path(), &line);
        let result: Value = serde_json::from_str(&json).expect(&errors);
        assert_eq!(result["sides"].is_null(), name == "calm", "{name}");
        assert!(!errors.contains("warning"), "{name}: {errors}");
    }
}
