//! Failures explain themselves, and summaries do not hide harm.

use std::path::Path;

use crate::support::{directory, serf_sim, text, write};

const PAUSE: &str = "lasts = '2m'\ncluster = { nodes = 8, joined = true }\n\
                     fault = [{ at = '10s', for = '70s', pause.nodes = 7 }]\n";

/// Returns a command's standard output and standard error.
fn run(at: &Path, line: &str) -> (String, String) {
    let output = serf_sim(at, &Vec::from_iter(line.split_whitespace()));
    (text(&output.stdout), text(&output.stderr))
}

fn read(at: &Path, file: &str) -> String {
    std::fs::read_to_string(at.join(file)).unwrap()
}

#[test]
fn the_terminal_and_junit_name_the_node_the_cause_and_the_report() {
    let dir = directory();
    let at = dir.path();
    write(at, "s.toml", &format!("{PAUSE}expect.taken_for_failed = 0"));
    let (_, single) = run(at, "run s.toml");
    let (many, _) = run(
        at,
        "explore s.toml --seeds 0..2 --junit r.xml --report r.html",
    );
    for output in [single, many, read(at, "r.xml")] {
        for wanted in [
            "marked node-7 as failed",
            "node-7 was paused",
            "after the fault at 10.000 s until 80.000 s: pause = { nodes = [7] }",
            "serf-sim run s.toml --seed 0 --report seed-0.html",
        ] {
            assert!(output.contains(wanted), "no {wanted:?} in {output}");
        }
    }
    assert!(read(at, "r.html").contains("node-7 was paused"));
}

#[test]
fn a_run_that_passes_still_leads_with_its_harm() {
    let dir = directory();
    let at = dir.path();
    write(
        at,
        "s.toml",
        &format!("{PAUSE}expect.no_false_failure = true"),
    );
    for line in ["run s.toml", "explore s.toml --seeds 0..2"] {
        let (printed, _) = run(at, line);
        let lead = Vec::from_iter(printed.lines().take(4)).join("\n");
        assert!(
            lead.contains("running nodes marked as failed: "),
            "{printed}"
        );
        assert!(!printed.contains("false failures"), "{printed}");
    }
}

#[test]
fn sides_that_forget_each_other_are_not_shown_as_recovered() {
    let dir = directory();
    let at = dir.path();
    let scenario = "lasts = '7m'\ncluster = { nodes = 6, joined = true }\ndeployment.seeds = [0]\n\
                    config.reconnect_timeout = '1m'\n\
                    fault = [{ at = '10s', for = '5m', partition.side = '0..2' }]";
    write(at, "s.toml", scenario);
    let (printed, _) = run(at, "run s.toml --report r.html");
    assert!(printed.contains("forgotten by a peer: 6"), "{printed}");
    let page = read(at, "r.html");
    assert!(page.contains("is the first to reap it") && page.contains("know it again"));
    assert!(!page.contains("any more"));
    // The heat map has a letter for each second, and `a` is blank.
    let (_, cells) = page.split_once("data-cells=\"").unwrap();
    assert!(!cells[100..300].contains('a'), "{}", &cells[..420]);
}

#[test]
fn a_trace_is_filtered_by_node_and_time() {
    let dir = directory();
    let at = dir.path();
    write(at, "s.toml", PAUSE);
    run(at, "run s.toml --trace all.txt");
    let filter = "--trace-node node-7 --trace-from 11s --trace-until 79s";
    run(at, &format!("run s.toml --trace some.txt {filter}"));
    let (all, some) = (read(at, "all.txt"), read(at, "some.txt"));
    let wanted = all.lines().skip(1).filter(|line| {
        let time: f64 = line.split_whitespace().next().unwrap().parse().unwrap();
        (11.0..=79.0).contains(&time) && line.contains("node-7")
    });
    assert!(some.lines().skip(1).eq(wanted), "{some}");
    assert!(some.contains("failed") && some.len() < all.len());
    let (_, errors) = run(at, "run s.toml --trace some.txt --trace-node 8");
    assert!(errors.contains("expected less than 8"), "{errors}");
}

#[test]
fn a_fault_that_extends_the_run_is_reported() {
    let dir = directory();
    write(dir.path(), "s.toml", PAUSE);
    let (_, errors) = run(dir.path(), "run s.toml --set lasts=30s");
    assert!(errors.starts_with("warning: lasts is 30s, but"), "{errors}");
}

const EXPORT: &str = "# Written by `serf scenario`. Not carried over:\n# - <packet> loss
lasts = '2m'
cluster.joined = true
config.compress_packets = true
hosts.per_input = '10us'
deployment.seeds = ['web-9']
member = [
    { name = 'web', count = 9, tags = { zone = 'b' } },
    { name = 'pg', count = 3, tags = { zone = 'a', rack = '1', role = 'db' } },
]
fault = [{ pause.nodes = 'role=db', recur = { every = '20s', lasts = '20s' } }]
expect.taken_for_failed = 0";

#[test]
fn a_page_has_the_words_of_the_file_the_messages_and_the_moment_of_failure() {
    let dir = directory();
    write(dir.path(), "s.toml", EXPORT);
    let (_, errors) = run(dir.path(), "run s.toml --report r.html");
    let page = read(dir.path(), "r.html");
    for text in [&errors, &page] {
        assert!(
            text.contains("role=db (3 nodes)") && !text.contains("rack=1"),
            "{errors}"
        );
        assert!(text.contains("delayed: the receiver is paused"), "{errors}");
    }
    for wanted in [
        "<li>&lt;packet&gt; loss",
        "class=\"moment\"",
        "data-names=\"[&quot;pg-1",
    ] {
        assert!(page.contains(wanted), "{wanted}");
    }
}

#[test]
fn shrinking_leaves_only_the_cause_and_ends_soon_after_it() {
    let dir = directory();
    write(dir.path(), "s.toml", EXPORT);
    let (said, _) = run(dir.path(), "shrink s.toml --seed 0 --out small.toml");
    assert!(!said.contains("kept"), "{said}");
    let (json, errors) = run(dir.path(), "run small.toml --json");
    let report: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert!(errors.starts_with("FAILED"), "{errors}");
    assert!(
        report["nodes"].as_u64() <= Some(3) && report["simulated"].as_f64() < Some(30.0),
        "{said}"
    );
}
