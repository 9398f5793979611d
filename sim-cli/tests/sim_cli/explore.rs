//! End-to-end tests of the commands that run many seeds, and of those that process their results.

use crate::support::{command, directory, scenario, serf_sim, text, write};

#[test]
fn shards_merge_into_what_one_sweep_finds_whatever_the_number_of_jobs() {
    let dir = directory();
    let at = dir.path();
    write(at, "bad.toml", &scenario("7s"));
    let sweep = |file: &str, more: &[&str]| {
        let args = ["explore", "bad.toml", "--seeds", "0..12", "--json"];
        let output = serf_sim(at, &[&args[..], more].concat());
        write(at, file, &text(&output.stdout));
    };
    sweep("all.json", &["--jobs", "1"]);
    sweep("even.json", &["--shard", "0/2", "--jobs", "2"]);
    sweep("odd.json", &["--shard", "1/2"]);
    let merge = |files: &[&str]| serf_sim(at, &[&["merge", "--json"], files].concat());
    let merged = merge(&["odd.json", "even.json"]);
    let all = merge(&["all.json"]);
    assert_eq!(text(&merged.stdout), text(&all.stdout));
    assert_eq!(merged.status.code(), Some(1), "some seeds take longer");
    assert!(text(&all.stdout).contains("\"wanted\": 12"));
    let twice = merge(&["odd.json", "all.json"]);
    assert_eq!(twice.status.code(), Some(2));
    assert!(text(&twice.stderr).contains("twice in the files"));
    write(at, "bad.toml", &scenario("30s"));
    sweep("even.json", &["--shard", "0/3"]);
    sweep("odd.json", &["--shard", "1/3"]);
    let lacking = merge(&["odd.json", "even.json"]);
    assert_eq!(lacking.status.code(), Some(1), "nothing failed");
    let printed = text(&lacking.stderr);
    let wanted = "part 2/3 of seeds 0..12 is in none of the files";
    assert!(printed.contains(wanted), "{printed}");
    sweep("more.json", &["--shard", "2/3"]);
    let complete = merge(&["odd.json", "more.json", "even.json"]);
    assert_eq!(
        complete.status.code(),
        Some(0),
        "{}",
        text(&complete.stderr)
    );

    let junit = ["--junit", "out.xml"];
    serf_sim(at, &[&["merge", "all.json"], &junit[..]].concat());
    let xml = std::fs::read_to_string(at.join("out.xml")).expect("it was written");
    assert_eq!(xml.matches("<test").count(), xml.matches(" time=").count());
    assert!(xml.contains("tests=\"12\""), "{xml}");
    assert_eq!(
        xml.matches("<failure").count(),
        xml.matches("</failure>").count()
    );
}

#[test]
fn unfinished_shards_do_not_pass() {
    let dir = directory();
    let at = dir.path();
    write(at, "good.toml", &scenario("30s"));
    let args = ["explore", "good.toml", "--seeds", "0..5", "--json"];
    let none = serf_sim(at, &[&args[..], &["--budget", "0s"]].concat());
    assert_eq!(none.status.code(), Some(1), "{}", text(&none.stderr));
    write(at, "none.json", &text(&none.stdout));
    let merged = serf_sim(at, &["merge", "none.json"]);
    assert_eq!(merged.status.code(), Some(1), "{}", text(&merged.stdout));
    let printed = text(&merged.stderr);
    assert!(
        printed.contains("part 0/1 of seeds 0..5 was interrupted"),
        "{printed}"
    );
}

#[test]
fn a_failing_seed_shrinks_to_a_file_that_fails_on_its_own() {
    let dir = directory();
    let at = dir.path();
    write(at, "bad.toml", &scenario("1ms"));
    let shrunk = serf_sim(at, &["shrink", "bad.toml", "--seed", "4", "--tries", "200"]);
    assert_eq!(shrunk.status.code(), Some(1), "{}", text(&shrunk.stderr));
    let small = std::fs::read_to_string(at.join("shrunk-4.toml")).expect("it was written");
    assert!(!small.contains("pause"), "{small}");
    assert!(small.contains("crash"), "the same failure: {small}");
    let again = serf_sim(at, &["run", "shrunk-4.toml"]);
    assert_eq!(again.status.code(), Some(1));
    let args = ["shrink", "bad.toml", "--seed", "4", "--tries", "1"];
    let spaced = serf_sim(at, &[&args[..], &["--out", "my small.toml"]].concat());
    let printed = text(&spaced.stdout);
    assert!(
        printed.contains("serf-sim run 'my small.toml'"),
        "{printed}"
    );
}

#[test]
fn a_sweep_has_a_column_for_each_value() {
    let dir = directory();
    let sweep = |more: &str| {
        let args = "sweep calm --nodes 10 --vary network.loss=0,0.3 --seeds 0..2 ";
        let args = format!("{args}{more}");
        serf_sim(dir.path(), &args.split_whitespace().collect::<Vec<_>>())
    };
    let output = sweep("--plot p.html");
    let printed = text(&output.stdout);
    assert_eq!(output.status.code(), Some(0), "{printed}");
    assert_eq!(printed.matches("2 of 2").count(), 2, "{printed}");
    let bytes = printed
        .lines()
        .filter(|line| line.starts_with("bytes per node"));
    assert!(
        bytes.count() == 1 && printed.lines().count() < 24,
        "{printed}"
    );
    let page = std::fs::read_to_string(dir.path().join("p.html")).expect("it was written");
    assert!(page.contains("bytes per node and second"), "{page}");
    assert_eq!(
        text(&sweep("").stdout),
        printed,
        "the output is deterministic"
    );

    let lost = text(&sweep("--json --show lost_datagrams").stdout);
    let lost: serde_json::Value = serde_json::from_str(&lost).expect("it is JSON");
    let most = |nth: usize| lost[nth]["numbers"]["lost_datagrams"]["most"].as_f64();
    assert_eq!(most(0), Some(0.0), "{lost}");
    assert!(most(1) > Some(0.0), "{lost}");
    assert_eq!(lost[1]["values"]["network.loss"], "0.3");

    for name in ["marked", "taken"] {
        let shown = text(&sweep(&format!("--show {name}")).stdout);
        assert!(shown.contains("running nodes marked as failed"), "{shown}");
    }

    let unknown = sweep("--show nonsense");
    assert_eq!(unknown.status.code(), Some(2));
    let printed = text(&unknown.stderr);
    assert!(printed.contains("matches none of: "), "{printed}");
}

#[test]
fn two_configurations_can_be_compared() {
    let dir = directory();
    write(dir.path(), "a.toml", &scenario("30s"));
    let args = ["compare", "a.toml", "a.toml", "--seeds", "0..2"];
    let more = ["--set-b", "config.probe_interval=\"2s\""];
    let output = serf_sim(dir.path(), &[&args[..], &more[..]].concat());
    let printed = text(&output.stdout);
    assert_eq!(output.status.code(), Some(0), "{printed}");
    let line = printed
        .lines()
        .find(|line| line.starts_with("crash noticed first"));
    assert!(line.is_some_and(|line| line.ends_with('%')), "{printed}");
}

#[test]
fn stored_results_can_be_compared() {
    let dir = directory();
    let at = dir.path();
    write(at, "a.toml", &scenario("30s"));
    let calm = "lasts = \"60s\"\ncluster.nodes = 6\n";
    write(at, "calm.toml", calm);
    for (scenario, result) in [("a.toml", "a.json"), ("calm.toml", "b.json")] {
        write(
            at,
            result,
            &text(&serf_sim(at, &["run", scenario, "--json"]).stdout),
        );
    }
    let compare = |more: &[&str]| serf_sim(at, &[&["compare", "a.json", "b.json"], more].concat());
    let printed = text(&compare(&[]).stdout);
    let crashes = printed.lines().find(|line| line.starts_with("crashes "));
    let numbers: Option<Vec<&str>> = crashes.map(|line| line.split_whitespace().collect());
    assert_eq!(
        numbers,
        Some(vec!["crashes", "2", "0", "-100.0", "%"]),
        "{printed}"
    );
    for change in [["--set-a", "network.loss=0.1"], ["--nodes", "7"]] {
        let refused = compare(&change);
        assert_eq!(refused.status.code(), Some(2));
        let printed = text(&refused.stderr);
        assert!(
            printed.contains(&format!("{} applies to scenarios", change[0])),
            "{printed}"
        );
    }
}

#[test]
fn a_sweep_prints_each_distinct_failure_once_and_fits_on_a_screen() {
    let dir = directory();
    let at = dir.path();
    let pause = "lasts = '40s'\ncluster = { nodes = 6, joined = true }\nexpect.taken_for_failed = 0\n\
                 fault = [{ at = '1s', for = '30s', pause.nodes = 5 }]";
    write(at, "s.toml", pause);
    for line in ["explore s.toml", "sweep s.toml --vary lasts=40s,45s"] {
        let (code, output, errors) = command(at, &format!("{line} --seeds 12"));
        let all = output + &errors;
        assert_eq!(code, Some(1), "{all}");
        assert!(
            all.contains("too many running nodes were marked as failed"),
            "{all}"
        );
        assert_eq!(all.matches("repeat it").count(), 1, "{all}");
        assert!(all.lines().count() <= 40, "{all}");
    }

    let (_, json, _) = command(at, "explore s.toml --seeds 4 --json");
    let mut results: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert_eq!(results["failures"].as_array().map(Vec::len), Some(4));
    results["failures"][2]["expected"] = "crashes are noticed within 5s".into();
    write(at, "r.json", &results.to_string());
    let (_, merged, _) = command(at, "merge r.json");
    for wanted in [
        "FAILED in 3 seeds: too many running nodes",
        "also seeds 1, 3\n",
        "FAILED in 1 seed: a crash was not noticed in time",
    ] {
        assert!(merged.contains(wanted), "{merged}");
    }
}
