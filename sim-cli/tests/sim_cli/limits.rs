//! Large ranges, signals and inputs beyond the limits.

use crate::support::{directory, serf_sim, text, write};

#[test]
fn a_budget_ends_any_range_of_seeds_in_little_memory() {
    let dir = directory();
    let line = "explore calm --nodes 2 --seeds 0..18446744073709551615 --budget 3s --jobs 1 \
                --max-memory 100 --junit r.xml";
    let output = serf_sim(dir.path(), &Vec::from_iter(line.split_whitespace()));
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
}

#[test]
fn only_the_first_thousand_failures_are_kept_and_all_are_counted() {
    let dir = directory();
    let at = dir.path();
    let scenario = "lasts = '1ms'\ncluster.nodes = 1\nexpect.down_at_end = 1";
    write(at, "s.toml", scenario);
    let output = serf_sim(at, &["explore", "s.toml", "--seeds", "0..1200", "--json"]);
    write(at, "r.json", &text(&output.stdout));
    let merged = serf_sim(at, &["merge", "r.json", "--junit", "r.xml"]);
    assert!(text(&merged.stdout).starts_with("1200 of 1200 seeds run, 1200 failed"));
    let xml = std::fs::read_to_string(at.join("r.xml")).unwrap();
    assert!(xml.contains("failures=\"1001\"") && xml.contains("200 more seeds failed"));
    assert!(!xml.contains("name=\"seed 1100\""));
}

#[test]
fn inputs_beyond_a_limit_are_refused_with_it() {
    let dir = directory();
    let large = std::fs::File::create(dir.path().join("large.toml")).unwrap();
    large.set_len(17 << 20).unwrap();
    for (line, wanted) in [
        (
            "run calm --max-memory 100 --set lasts=1h --set work.0={every='1ms',event={}}",
            "repeat them less often",
        ),
        ("run large.toml", "more than 16 MiB"),
        ("explore calm --seeds 0..9 --jobs 99999", "up to 1024"),
        ("bench detection --seeds 9999999999", "up to 100000"),
        ("bench lifeguard --seeds 100000", "fewer --seeds"),
        ("bench lifeguard --nodes 999999999999", "2 to 100000"),
        ("bench load --rates 1000000 --duration 1h", "lower --rates"),
    ] {
        let output = serf_sim(dir.path(), &Vec::from_iter(line.split(' ')));
        let errors = text(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{line}: {errors}");
        assert!(errors.contains(wanted), "{line}: {errors}");
    }
}

#[cfg(target_os = "linux")]
#[test]
fn both_signals_end_each_kind_of_sweep_with_partial_results() {
    use std::process::{Command, Stdio};

    let seeds = "--seeds 0..1000000000000";
    for (signal, line) in [
        ("-INT", format!("explore --shard 1/4 {seeds}")),
        (
            "-TERM",
            format!("explore calm {seeds} --save-baseline base.json"),
        ),
        ("-TERM", format!("compare calm calm {seeds}")),
        (
            "-TERM",
            "bench membership --nodes 10 --seeds 100000".to_owned(),
        ),
    ] {
        let dir = directory();
        let mut child = Command::new(env!("CARGO_BIN_EXE_serf-sim"))
            .args(line.split(' ').chain(["--json", "--junit", "r.xml"]))
            .current_dir(dir.path())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        while !catches_interrupts(child.id()) {
            assert!(child.try_wait().unwrap().is_none());
            std::thread::yield_now();
        }
        let pid = child.id().to_string();
        assert!(
            Command::new("kill")
                .args([signal, &pid])
                .status()
                .unwrap()
                .success()
        );
        let output = child.wait_with_output().unwrap();
        assert_eq!(output.status.code(), Some(130), "{}", text(&output.stderr));
        let json: serde_json::Value = serde_json::from_slice(&output.stdout).unwrap();
        assert!(
            json.is_array() || json["verdict"] == "interrupted",
            "{json}"
        );
        let xml = std::fs::read_to_string(dir.path().join("r.xml")).unwrap();
        assert!(xml.contains("failures=\"1\""), "{xml}");
        assert!(!dir.path().join("base.json").exists());
        if line.starts_with("explore") {
            write(dir.path(), "stopped.json", &text(&output.stdout));
            let merged = serf_sim(dir.path(), &["merge", "stopped.json"]);
            assert_eq!(merged.status.code(), Some(1));
            assert!(text(&merged.stderr).contains("was interrupted"));
        }
    }
}

/// Returns `true` if the process has installed a SIGINT handler, which comes after that of SIGTERM.
#[cfg(target_os = "linux")]
fn catches_interrupts(pid: u32) -> bool {
    let status = std::fs::read_to_string(format!("/proc/{pid}/status")).unwrap_or_default();
    let caught = status.lines().find_map(|line| line.strip_prefix("SigCgt:"));
    let caught = caught.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok());
    // SIGINT is signal 2.
    caught.is_some_and(|mask| mask & 0b10 != 0)
}
