//! End-to-end tests of the commands: output, files and exit codes.

use std::path::Path;
use std::process::{Command, Output, Stdio};

fn serf_sim(directory: &Path, args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_serf-sim"))
        .args(args)
        .current_dir(directory)
        .output()
        .expect("the program was built")
}

fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

fn directory() -> tempfile::TempDir {
    tempfile::tempdir().expect("there is room for temporary files")
}

/// Returns a scenario that passes or fails depending on `detected_within`.
fn scenario(detected_within: &str) -> String {
    format!(
        "lasts = \"60s\"\ncluster.nodes = 6\n[[fault]]\nat = \"1s\"\ncrash.nodes = [2, 3]\n\
         [[fault]]\nat = \"2s\"\nfor = \"1s\"\npause.nodes = [4]\n\
         [expect]\ndetected_within = \"{detected_within}\"\n"
    )
}

fn write(directory: &Path, name: &str, content: &str) {
    std::fs::write(directory.join(name), content).expect("the directory is writable");
}

#[test]
fn exit_codes_distinguish_success_failure_and_bad_input() {
    let dir = directory();
    let at = dir.path();
    write(at, "good.toml", &scenario("30s"));
    write(at, "bad.toml", &scenario("1ms"));
    let run = |args: &[&str]| serf_sim(at, args).status.code();
    assert_eq!(run(&["run", "good.toml"]), Some(0));
    assert_eq!(run(&["run", "bad.toml"]), Some(1));
    assert_eq!(run(&["run", "missing.toml"]), Some(2));
    assert_eq!(run(&["explore", "good.toml", "--seeds", "3..3"]), Some(2));
    let wrong = serf_sim(at, &["run", "good.toml", "--set", "cluster.nodes=0"]);
    assert_eq!(wrong.status.code(), Some(2));
    let printed = text(&wrong.stderr);
    assert!(
        printed.contains("cluster.nodes is 0, expected 1 to"),
        "{printed}"
    );
}

#[test]
fn bench_load_compares_with_gossip_counts_crossings_and_plots() {
    let dir = directory();
    let args = "bench load --nodes 6 --rates 5,20 --duration 1s --regions 2 --json --plot load.svg";
    let output = serf_sim(dir.path(), &args.split(' ').collect::<Vec<_>>());
    let rows: Vec<serde_json::Value> = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(rows[2]["variant"], "plain gossip");
    for row in &rows {
        assert_eq!(row["accepted"], row["rate"]);
        assert!(row["p50_ms"].as_f64() > Some(150.0), "{row}");
        assert!(row["crossings_per_event"].as_f64() >= Some(1.0), "{row}");
    }
    let plot = std::fs::read_to_string(dir.path().join("load.svg")).expect("written");
    assert_eq!(plot.matches("<circle").count(), 8);
}

#[test]
fn errors_name_the_invalid_value_and_the_expected_one() {
    let dir = directory();
    write(dir.path(), "good.toml", &scenario("30s"));
    for (args, wanted) in [
        ("run good.toml --seed -1", "a whole number from 0 to"),
        ("run good.toml --set network.loss", "KEY=VALUE, such as"),
        (
            "run good.toml --set cluster.nodes=x",
            "expected a whole number",
        ),
        ("run --nodes 1", "2 to 100000 for a random scenario"),
        (
            "explore good.toml --seeds 0..2 --jobs 0",
            "a positive integer",
        ),
        (
            "explore good.toml --seeds 0..2 --budget soon",
            "such as 90s or 10m",
        ),
        ("bench detection --seeds 0", "expected a positive integer"),
        ("bench detection --nodes 5,1", "expected 2 to 100000"),
        ("replay good.toml --until soon", "such as 90s or 10m"),
    ] {
        let args: Vec<&str> = args.split(' ').collect();
        let output = serf_sim(dir.path(), &args);
        let printed = text(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{args:?}: {printed}");
        assert!(printed.contains(wanted), "{args:?}: {printed}");
    }
}

#[test]
fn random_scenarios_have_the_requested_size() {
    let dir = directory();
    let args = ["run", "--seed", "3", "--nodes", "5", "--json"];
    let output = serf_sim(dir.path(), &args);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    assert!(text(&output.stdout).contains("\"nodes\": 5,"));
}

#[test]
fn a_closed_stdout_does_not_change_the_result() {
    use std::process::Stdio;

    let dir = directory();
    write(dir.path(), "bad.toml", &scenario("1ms"));
    let mut child = Command::new(env!("CARGO_BIN_EXE_serf-sim"))
        .args(["explore", "bad.toml", "--seeds", "0..2"])
        .args(["--junit", "out.xml"])
        .current_dir(dir.path())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program was built");
    drop(child.stdout.take());
    let output = child.wait_with_output().expect("it ends");
    let printed = text(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{printed}");
    assert!(!printed.contains("panicked"), "{printed}");
    assert!(dir.path().join("out.xml").exists());
}

#[test]
fn a_closed_stderr_does_not_change_the_result() {
    let dir = directory();
    write(dir.path(), "bad.toml", &scenario("1ms"));
    for args in [
        "explore bad.toml --seeds 0..4 --junit out.xml",
        "run bad.toml --report out.html",
        "bench lifeguard --seeds 1 --nodes 4 --concurrent 1 --stops 1s --runs 1s --plot out.svg",
    ] {
        let mut child = Command::new(env!("CARGO_BIN_EXE_serf-sim"))
            .args(args.split(' '))
            .current_dir(dir.path())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .expect("the program was built");
        drop((child.stdout.take(), child.stderr.take()));
        let code = child.wait().expect("it ends").code();
        let bench = args.starts_with("bench");
        assert_eq!(code, Some(if bench { 0 } else { 1 }), "{args}");
        let file = args.rsplit(' ').next().expect("it has words");
        let written = std::fs::read(dir.path().join(file)).expect("it was written");
        assert!(!written.is_empty(), "{args}");
    }
}

#[test]
fn a_file_that_cannot_be_written_is_named_before_anything_runs() {
    let dir = directory();
    let at = dir.path();
    write(at, "bad.toml", &scenario("1ms"));
    for args in [
        "run bad.toml --report no/such/place",
        "explore bad.toml --seeds 0..2 --junit no/such/place",
        "shrink bad.toml --seed 1 --out no/such/place",
        "bench detection --nodes 5 --seeds 1 --plot no/such/place",
    ] {
        let args: Vec<&str> = args.split(' ').collect();
        let output = serf_sim(at, &args);
        assert_eq!(output.status.code(), Some(2), "{args:?}");
        let printed = text(&output.stderr);
        assert!(
            printed.starts_with("error: no/such/place: "),
            "{args:?}: {printed}"
        );
        assert!(output.stdout.is_empty(), "{args:?}");
    }
    write(at, "good.toml", &scenario("30s"));
    write(at, "old.toml", "what is in it");
    let held = serf_sim(
        at,
        &["shrink", "good.toml", "--seed", "1", "--out", "old.toml"],
    );
    assert_eq!(held.status.code(), Some(2), "there is nothing to shrink");
    let old = std::fs::read_to_string(at.join("old.toml")).expect("it is there");
    assert_eq!(old, "what is in it");
    serf_sim(
        at,
        &["shrink", "good.toml", "--seed", "1", "--out", "new.toml"],
    );
    assert!(!at.join("new.toml").exists());
}

#[test]
fn a_failure_prints_the_command_that_repeats_it() {
    let dir = directory();
    write(dir.path(), "bad.toml", &scenario("1ms"));
    let args = ["run", "bad.toml", "--seed", "9", "--nodes", "7"];
    let output = serf_sim(dir.path(), &args);
    let printed = text(&output.stderr);
    let repeat = "repeat it: serf-sim run bad.toml --nodes 7 --seed 9";
    assert!(printed.contains(repeat), "{printed}");
}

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
    // An empty shard finishes immediately.
    let args = ["explore", "good.toml", "--seeds", "0..2", "--shard", "2/3"];
    assert_eq!(serf_sim(at, &args).status.code(), Some(0));
}

/// The range is so large that the signal arrives while scenarios are still being generated.
#[cfg(target_os = "linux")]
#[test]
fn an_interrupt_while_scenarios_are_generated_ends_with_a_result() {
    let mut sweep = Command::new(env!("CARGO_BIN_EXE_serf-sim"))
        .args([
            "explore",
            "--seeds",
            "0..1000000000",
            "--shard",
            "1/4",
            "--json",
        ])
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("the program was built");
    let pid = sweep.id();
    while !catches_interrupts(pid) {
        assert!(sweep.try_wait().expect("it can be waited for").is_none());
        std::thread::yield_now();
    }
    let killed = Command::new("kill")
        .args(["-INT", &pid.to_string()])
        .status();
    assert!(killed.expect("there is such a program").success());
    let output = sweep.wait_with_output().expect("it can be waited for");
    assert_eq!(output.status.code(), Some(130), "{}", text(&output.stderr));
    let result = text(&output.stdout);
    assert!(result.contains("\"wanted\": 250000000"), "{result}");
    assert!(result.contains("\"seeds\": []"), "{result}");
    let printed = text(&output.stderr);
    assert!(
        printed.contains("stopped early: 0 of 250000000"),
        "{printed}"
    );
    let dir = directory();
    write(dir.path(), "stopped.json", &result);
    let merged = serf_sim(dir.path(), &["merge", "stopped.json"]);
    let printed = text(&merged.stderr);
    assert!(
        printed.contains("part 1/4 of seeds 0..1000000000 was interrupted"),
        "{printed}"
    );
}

/// Returns `true` if the process has installed a SIGINT handler.
#[cfg(target_os = "linux")]
fn catches_interrupts(pid: u32) -> bool {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
    let caught = caught.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    // SIGINT is signal 2.
    caught.is_some_and(|mask| mask & 0b10 != 0)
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
fn all_built_in_scenarios_are_listed_and_printed() {
    let dir = directory();
    let list = text(&serf_sim(dir.path(), &["list"]).stdout);
    assert!(list.lines().count() > 20, "{list}");
    let one = serf_sim(dir.path(), &["list", "s01-alone"]);
    assert!(text(&one.stdout).contains("[[fault]]"));
    assert_eq!(
        serf_sim(dir.path(), &["list", "s99"]).status.code(),
        Some(2)
    );
}

#[test]
fn a_sweep_shows_what_changes_with_a_value_and_what_does_not() {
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
    let (differ, alike) = printed
        .split_once("the same with all values")
        .expect("the statistic is listed as constant");
    assert!(
        differ.contains("\nbytes per node and second\n"),
        "{printed}"
    );
    assert!(alike.contains("\njoined after [s]"), "{printed}");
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
fn benchmarks_have_the_sizes_that_they_name() {
    let dir = directory();
    let args = [
        "bench",
        "detection",
        "--nodes",
        "5",
        "--seeds",
        "1",
        "--json",
    ];
    let run = |more: &[&str]| text(&serf_sim(dir.path(), &[&args[..], more].concat()).stdout);
    assert_eq!(run(&["--set", "cluster.nodes=9"]), run(&[]));
}

#[test]
fn benchmarks_print_percentiles() {
    let dir = directory();
    for what in ["convergence", "detection", "partition"] {
        let args = [
            "bench", what, "--nodes", "5,8", "--seeds", "2", "--plot", "p.html",
        ];
        let output = serf_sim(dir.path(), &args);
        let printed = text(&output.stdout);
        assert_eq!(output.status.code(), Some(0), "{printed}");
        assert!(
            printed.contains("99 %") && !printed.contains(" - "),
            "{printed}"
        );
        let page = std::fs::read_to_string(dir.path().join("p.html")).expect("it was written");
        assert!(page.contains("8 nodes") && page.contains("class=\"line a\""));
    }
}

#[test]
fn bench_membership_measures_every_case_at_every_size() {
    let dir = directory();
    let args = "bench membership --nodes 10,20 --json --plot m.svg";
    let output = serf_sim(dir.path(), &args.split(' ').collect::<Vec<_>>());
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    assert!(text(&output.stderr).contains("16 of 16: churn-events, 20 nodes"));
    let rows: Vec<serde_json::Value> = serde_json::from_slice(&output.stdout).expect("JSON");
    assert_eq!(rows.len(), 16);
    for row in &rows {
        let positive = |key: &str| row[key].as_f64() > Some(0.0);
        assert!(row["agreed_after"].is_number(), "{row}");
        assert_eq!(positive("peak_memory_bytes"), cfg!(target_os = "linux"));
        if row["case"] == "idle" || row["case"] == "split" {
            assert_eq!(positive("bytes_per_change"), row["case"] == "split");
        }
    }
    let plot = std::fs::read_to_string(dir.path().join("m.svg")).expect("written");
    assert!(plot.contains("<title>churn-events: ") && plot.contains("Peak memory"));
}

#[test]
#[cfg(target_os = "linux")]
fn a_run_that_outgrows_the_memory_stops_with_advice_and_keeps_earlier_results() {
    let dir = directory();
    for (args, rows) in [
        ("run calm --nodes 100000", 0),
        ("explore calm --nodes 100000 --seeds 0..2", 0),
        ("bench membership --nodes 10,100000 --cases idle", 2),
    ] {
        let args = format!("{args} --max-memory 150");
        let output = serf_sim(dir.path(), &args.split(' ').collect::<Vec<_>>());
        let printed = text(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{args}: {printed}");
        assert!(printed.contains("does not fit in memory"), "{printed}");
        assert!(printed.contains("fewer --nodes"), "{printed}");
        assert_eq!(text(&output.stdout).lines().count(), rows, "{args}");
    }
}

#[test]
fn benchmarks_compare_settings() {
    let dir = directory();
    let args = [
        "bench",
        "convergence",
        "--nodes",
        "8",
        "--seeds",
        "1",
        "--beside",
        "config.gossip_burst=0",
        "--json",
    ];
    let printed = text(&serf_sim(dir.path(), &args).stdout);
    let rows: Vec<serde_json::Value> = serde_json::from_str(&printed).expect("it is JSON");
    let median = |row: &serde_json::Value| row["percentiles"]["p50"].as_f64();
    assert_eq!(rows[1]["beside"], "config.gossip_burst=0");
    assert!(median(&rows[0]) < median(&rows[1]), "{printed}");
}

#[test]
fn the_lifeguard_experiment_prints_its_tables_and_rejects_invalid_options() {
    let dir = directory();
    let bench = |more: &[&str]| {
        let args = ["bench", "lifeguard", "--seeds", "1", "--nodes", "8"];
        serf_sim(dir.path(), &[&args, more].concat())
    };
    let small = ["--concurrent", "2", "--stops", "9s", "--runs", "1s"];
    let printed = bench(&small);
    assert_eq!(printed.status.code(), Some(0), "{}", text(&printed.stderr));
    let table = text(&printed.stdout);
    assert!(
        table.contains("100.00 %") && table.contains("99.9 %"),
        "{table}"
    );
    let printed = bench(&[&small[..], &["--json", "--plot", "p.html"]].concat());
    let rows: serde_json::Value = serde_json::from_slice(&printed.stdout).expect("it is JSON");
    assert_eq!(rows[4]["variant"], "Lifeguard");
    assert!(rows[0]["messages"].as_u64() > Some(1_000), "{rows}");
    let page = std::fs::read_to_string(dir.path().join("p.html")).expect("it was written");
    assert!(page.contains("LHA-Probe"));
    for wrong in [
        ["--concurrent", "8"],
        ["--stops", "0s"],
        ["--set", "network.loss=0.1"],
        ["--nodes", "9,10"],
    ] {
        let printed = bench(&wrong);
        assert_eq!(printed.status.code(), Some(2), "{wrong:?}");
        assert!(text(&printed.stderr).starts_with("error: "), "{wrong:?}");
    }
}

#[test]
fn a_report_stands_alone_and_has_the_numbers_of_the_terminal() {
    let dir = directory();
    let at = dir.path();
    write(
        at,
        "cut.toml",
        &format!(
            "{}\n[[fault]]\nat = \"20s\"\nfor = \"15s\"\npartition.side = [1]\n[[work]]\nevery = \"5s\"\nevent.payload = 8\n",
            "lasts = \"60s\"\ncluster.nodes = 6\n[[fault]]\nat = \"1s\"\ncrash.nodes = [2, 3]"
        ),
    );
    let output = serf_sim(at, &["run", "cut.toml", "--report", "out.html"]);
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    let page = std::fs::read_to_string(at.join("out.html")).expect("it was written");
    let summary = text(&output.stdout);
    let bytes = summary
        .lines()
        .find_map(|line| line.strip_prefix("bytes per node and second"))
        .expect("the terminal shows it");
    assert!(page.contains(&format!("<dd>{}<", bytes.trim())), "{bytes}");
    for title in [
        "Agreement",
        "How events spread",
        "Crash detection",
        "Nodes marked as failed",
    ] {
        assert!(page.contains(title), "no {title:?}");
    }
    assert!(page.contains("class=\"shade\"") && page.contains("class=\"rightly\""));
    for outside in ["http:", "https:", " src=", "@import", "url("] {
        assert!(!page.contains(outside), "{outside:?} is not of this page");
    }
}

#[test]
fn a_trace_has_a_line_for_each_change_with_its_cause() {
    let dir = directory();
    let at = dir.path();
    write(at, "good.toml", &scenario("30s"));
    let output = serf_sim(at, &["run", "good.toml", "--trace", "out.txt"]);
    assert_eq!(output.status.code(), Some(0));
    let trace = std::fs::read_to_string(at.join("out.txt")).expect("it was written");
    assert!(trace.contains("* Crash"), "{trace}");
    let failed = trace.lines().find(|line| line.contains("  failed  "));
    assert!(failed.is_some_and(|line| line.contains("node-2 ") || line.contains("node-3 ")));
    let nowhere = serf_sim(at, &["run", "good.toml", "--trace", "no/such/place"]);
    assert_eq!(nowhere.status.code(), Some(2));
}

#[test]
fn a_check_can_be_switched_off_by_its_name() {
    let dir = directory();
    let at = dir.path();
    write(at, "good.toml", &scenario("30s"));
    let off = "expect.unchecked=[\"traffic\"]";
    let output = serf_sim(at, &["run", "good.toml", "--set", off]);
    assert_eq!(output.status.code(), Some(0));
    assert!(!text(&output.stdout).contains("traffic stays within"));
    let wrong = serf_sim(
        at,
        &["run", "good.toml", "--set", "expect.unchecked=[\"luck\"]"],
    );
    assert_eq!(wrong.status.code(), Some(2));
    assert!(text(&wrong.stderr).contains("false-failures"));
}
