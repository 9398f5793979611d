//! End-to-end tests of `run` and `list`, and of the errors and exit codes that all commands share.

use std::process::{Command, Stdio};

use crate::support::{directory, scenario, serf_sim, text, write};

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
