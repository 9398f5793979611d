//! Lists of seeds, and sweeps that are cut short, resumed and merged.

use std::path::Path;

use serde_json::{Value, json};

use crate::support::{command, directory, read, write};

const CALM: &str = "lasts = '5s'\ncluster = { nodes = 3, joined = true }";

fn sweep(at: &Path, options: &str) -> Value {
    serde_json::from_str(&command(at, &format!("explore s.toml --json {options}")).1).unwrap()
}

/// Writes the results of a shard of `0..20` that was interrupted after the seeds below 8.
fn write_interrupted(at: &Path, file: &str, nth: u64, of: u64) {
    let mut results = sweep(at, &format!("--seeds 0..8 --shard {nth}/{of}"));
    let parts = json!([{ "first": 0, "end": 20, "of": of, "nth": nth }]);
    results["unfinished"] = parts.clone();
    results["parts"] = parts;
    results["wanted"] = json!(20 / of);
    write(at, file, &results.to_string());
}

#[test]
fn a_list_runs_each_of_its_seeds_once_and_results_name_their_version() {
    let dir = directory();
    let at = dir.path();
    write(at, "s.toml", CALM);
    let results = sweep(at, "--seeds 9,2..4,3,70 --save-baseline base.json");
    assert_eq!(
        (&results["seeds"], &results["wanted"]),
        (&json!([2, 3, 9, 70]), &json!(4))
    );
    let version = format!("\"{}+", env!("CARGO_PKG_VERSION"));
    let run = command(at, "run s.toml --json").1;
    for file in [results.to_string(), read(at, "base.json"), run] {
        assert!(file.contains(&version), "{file}");
    }
    assert_eq!(sweep(at, "--seeds 3"), sweep(at, "--seeds 0..3"));
}

#[test]
fn the_rest_of_an_interrupted_shard_completes_it_in_a_merge() {
    let dir = directory();
    let at = dir.path();
    write(at, "s.toml", CALM);
    write_interrupted(at, "first.json", 1, 2);
    for (file, options) in [
        ("other.json", "--seeds 0..20 --shard 0/2"),
        ("some.json", "--seeds 8..18 --shard 1/2"),
        ("last.json", "--seeds 19,"),
    ] {
        write(at, file, &sweep(at, options).to_string());
    }
    let merge = "merge --save-baseline base.json first.json other.json some.json";
    let (code, printed, _) = command(at, merge);
    assert_eq!(code, Some(1));
    assert!(printed.starts_with("19 of 20 seeds run"), "{printed}");
    let (code, printed, errors) = command(at, &format!("{merge} last.json"));
    assert_eq!(code, Some(0), "{errors}");
    assert!(printed.starts_with("20 of 20 seeds run"), "{printed}");
}

#[test]
fn a_resumed_sweep_has_the_results_of_one_that_was_never_interrupted() {
    let dir = directory();
    let at = dir.path();
    write(at, "s.toml", CALM);
    write_interrupted(at, "r.json", 0, 1);
    for (options, wanted) in [
        ("--seeds 0..5", "seeds that this sweep lacks"),
        ("--seeds 0..20 --nodes 4", "has results for"),
    ] {
        let (code, _, errors) = command(at, &format!("explore s.toml --resume r.json {options}"));
        assert_eq!(code, Some(2));
        assert!(errors.contains(wanted), "{errors}");
    }
    let whole = sweep(at, "--seeds 0..20");
    for file in ["r.json", "r.json", "new.json"] {
        let resumed = sweep(at, &format!("--seeds 0..20 --resume {file}"));
        for key in [
            "verdict",
            "parts",
            "wanted",
            "seeds",
            "node_seconds",
            "checks",
        ] {
            assert_eq!(resumed[key], whole[key], "{key}");
        }
        assert_eq!(
            serde_json::from_str::<Value>(&read(at, file)).unwrap(),
            resumed
        );
    }
    write(
        at,
        "r.json",
        &read(at, "r.json").replace(env!("CARGO_PKG_VERSION"), "0.0.1"),
    );
    let (_, _, errors) = command(at, "explore s.toml --seeds 0..20 --resume r.json");
    assert!(errors.contains("another version"), "{errors}");
}

#[test]
fn the_rest_of_an_interrupted_shard_of_a_list_completes_it_in_a_merge() {
    let dir = directory();
    let at = dir.path();
    write(at, "s.toml", CALM);
    // Shard 1 has none of the seed 4, and was interrupted before 9.
    let mut first = sweep(at, "--seeds 1,4 --shard 1/2");
    let parts = sweep(at, "--seeds 1,4,9 --shard 1/2")["parts"].clone();
    first["unfinished"] = parts.clone();
    first["parts"] = parts;
    first["wanted"] = json!(2);
    write(at, "first.json", &first.to_string());
    for (file, options) in [
        ("other.json", "--seeds 1,4,9 --shard 0/2"),
        ("rest.json", "--seeds 9, --shard 1/2"),
    ] {
        write(at, file, &sweep(at, options).to_string());
    }
    for (files, wanted) in [
        ("first.json other.json", 1),
        ("first.json rest.json", 1),
        ("first.json other.json rest.json", 0),
    ] {
        let (code, _, errors) = command(at, &format!("merge {files}"));
        assert_eq!(code, Some(wanted), "{files}: {errors}");
    }
}

#[test]
fn a_merge_fails_while_a_budget_has_left_seeds_to_resume() {
    let dir = directory();
    let at = dir.path();
    write(at, "s.toml", CALM);
    command(at, "explore s.toml --seeds 0..1 --resume r.json");
    let cut_short = "explore s.toml --seeds 0..100000000 --budget 100ms --resume r.json --json";
    let (code, printed, errors) = command(at, cut_short);
    assert_eq!(code, Some(0), "{errors}");
    let (code, _, errors) = command(at, "merge r.json");
    assert_eq!(code, Some(1), "{errors}");
    assert!(errors.contains("was interrupted"), "{errors}");

    // Without a file to resume, the budget is the intended end.
    write(at, "printed.json", &printed);
    let (code, _, errors) = command(at, "merge printed.json");
    assert_eq!(code, Some(0), "{errors}");
    assert!(errors.contains("stopped early"), "{errors}");
}
