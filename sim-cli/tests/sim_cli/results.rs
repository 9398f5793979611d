//! Tests of printed and stored results, including files from earlier releases.

use std::path::Path;
use std::process::{Command, Output};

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

/// Runs a command that must succeed, and returns its output.
fn said(directory: &Path, args: &[&str]) -> String {
    let output = serf_sim(directory, args);
    let errors = text(&output.stderr);
    assert_eq!(output.status.code(), Some(0), "{args:?}: {errors}");
    text(&output.stdout)
}

fn directory() -> tempfile::TempDir {
    tempfile::tempdir().expect("there is room for temporary files")
}

fn write(directory: &Path, name: &str, content: impl AsRef<[u8]>) {
    std::fs::write(directory.join(name), content).expect("the directory is writable");
}

/// Returns the words of the line that starts with `start`.
fn line<'a>(text: &'a str, start: &str) -> Vec<&'a str> {
    let line = text.lines().find_map(|line| line.strip_prefix(start));
    let line = line.unwrap_or_else(|| panic!("no {start:?} in {text}"));
    line.split_whitespace().collect()
}

/// Returns a result file from an earlier release.
fn released(name: &str) -> String {
    format!("{}/tests/released/{name}.json", env!("CARGO_MANIFEST_DIR"))
}

const BUSY: &str = "lasts = \"80s\"\ncluster.nodes = 12\nnetwork.loss = 0.02\n\
                    [[fault]]\nat = \"5s\"\nfor = \"20s\"\ncrash.nodes = [2, 3]\n\
                    [[work]]\nevery = \"2s\"\nevent.payload = 8\n\
                    [expect]\nconverged_within = \"30s\"\n";

#[test]
fn a_successful_run_prints_requirements_and_latencies() {
    let place = directory();
    let at = place.path();
    write(at, "busy.toml", BUSY);
    let short = said(at, &["run", "busy.toml", "--report", "page.html"]);
    let required = "all views agree within 30s of the last fault: after ";
    assert!(short.contains(required), "{short}");
    assert_eq!(
        line(&short, "event delivered after [s]").len(),
        6,
        "{short}"
    );
    assert!(short.contains("99.9 %"), "{short}");
    assert!(!short.contains("check counters"), "{short}");
    let long = said(at, &["run", "busy.toml", "--checks"]);
    assert!(long.contains("check counters"), "{long}");
    let page = std::fs::read_to_string(at.join("page.html")).expect("it was written");
    for wanted in [
        required.split_once(':').expect("it has one").0,
        "99.9 %",
        "<summary>Check counters",
    ] {
        assert!(page.contains(wanted), "no {wanted:?}");
    }
    let json = said(at, &["run", "busy.toml", "--json"]);
    let json: serde_json::Value = serde_json::from_str(&json).expect("it is JSON");
    let required = json["required"]
        .as_object()
        .expect("the JSON lists the requirements");
    assert!(
        required
            .keys()
            .any(|it| it.starts_with("all views agree within 30s"))
    );
}

#[test]
fn sweeps_and_comparisons_show_the_tail_and_how_often_something_happened() {
    let place = directory();
    let at = place.path();
    write(at, "busy.toml", BUSY);
    let sweep = ["explore", "busy.toml", "--seeds", "0..6"];
    let short = said(at, &sweep);
    for detail in ["coverage:", "excused", "\ncrashes ", "never"] {
        assert!(!short.contains(detail), "{short}");
    }
    let found = said(at, &[&sweep[..], &["--checks"]].concat());
    assert!(
        found.contains("\n  all views agree within 30s of the last fault\n"),
        "{found}"
    );
    assert_eq!(
        line(&found, "crashes ")[..4],
        ["100", "%", "2", "-"],
        "{found}"
    );
    assert_eq!(
        line(&found, "event delivered after [s]").len(),
        7,
        "{found}"
    );
    write(at, "a.json", said(at, &[&sweep[..], &["--json"]].concat()));
    let more = ["--set-b", "fault.0.crash.nodes=2", "--seeds", "0..6"];
    for (a, b, more) in [
        ("busy.toml", "busy.toml", &more[..]),
        ("a.json", "busy.toml", &more[..]),
    ] {
        let both = said(at, &[&["compare", a, b], more].concat());
        assert_eq!(line(&both, "crashes "), ["2", "1", "-50.0", "%"], "{both}");
        let (_, tail) = both
            .split_once("event delivered after [s], median")
            .expect("events");
        for label in [
            "90 %",
            "99 %",
            "99.9 %",
            "most",
            "seeds in which it happened",
        ] {
            assert!(tail.contains(&format!("\n  {label}")), "no {label}: {both}");
        }
    }
}

#[test]
fn results_of_later_releases_open() {
    for name in ["run-faf300c", "run-da044f1"] {
        let run = released(name);
        let same = said(directory().path(), &["compare", &run, &run]);
        assert!(same.lines().any(|line| line.ends_with(" =")), "{same}");
    }
}

#[test]
fn results_of_the_released_version_open_and_compare() {
    let place = directory();
    let at = place.path();
    let (run, zero, one) = (released("run"), released("sweep-0"), released("sweep-1"));
    let merged = said(at, &["merge", &zero, &one]);
    assert!(merged.contains("4 of 4 seeds run, 0 failed"), "{merged}");
    assert!(
        merged.contains("an earlier version ran 4 seeds"),
        "{merged}"
    );
    let json = said(at, &["merge", "--json", &zero, &one]);
    write(at, "merged.json", &json);
    assert_eq!(
        said(at, &["merge", "--json", "merged.json"]),
        json,
        "it is of today now"
    );

    let same = said(at, &["compare", &run, &run]);
    assert_eq!(line(&same, "cut_datagrams"), ["639", "639", "="], "{same}");
    // That release defined false positives differently.
    assert!(!same.contains("healthy, reachable"), "{same}");
    write(
        at,
        "new.json",
        said(at, &["run", "s41-few-nodes", "--json"]),
    );
    let both = said(at, &["compare", &run, "new.json"]);
    let false_failures = "healthy, reachable nodes marked as failed ";
    assert_eq!(line(&both, false_failures), ["-", "0"], "{both}");
    let sweeps = said(at, &["compare", &zero, &one]);
    assert!(sweeps.contains("lost_datagrams, mean per seed"), "{sweeps}");
    assert!(sweeps.contains("0 of 2"), "{sweeps}");
}

#[test]
fn files_from_editors_are_read_or_refused_with_the_cause() {
    let place = directory();
    let at = place.path();
    write(
        at,
        "marked.toml",
        format!("\u{feff}{}", BUSY.replace('\n', "\r\n")),
    );
    said(at, &["run", "marked.toml"]);
    let wide: Vec<u8> = BUSY.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let latin = [b"about = \"caf\xe9\"\n", BUSY.as_bytes()].concat();
    for (name, content, wanted) in [
        ("wide.toml", wide, "is UTF-16: save it as UTF-8"),
        (
            "latin.toml",
            latin,
            "at line 1, which suggests a legacy code page",
        ),
        (
            "fence.toml",
            format!("```toml\n{BUSY}```\n").into(),
            "a Markdown fence at line 1",
        ),
        ("empty.toml", Vec::new(), "the scenario is empty"),
        (
            "empty.json",
            Vec::new(),
            "is empty, expected the output of `run --json`",
        ),
        (
            "newer.json",
            b"{\"format\": 99}".to_vec(),
            "a newer serf-sim wrote it",
        ),
    ] {
        write(at, name, content);
        let output = serf_sim(at, &["compare", name, name]);
        let errors = text(&output.stderr);
        assert_eq!(output.status.code(), Some(2), "{name}: {errors}");
        assert!(
            errors.contains(name) && errors.contains(wanted),
            "{name}: {errors}"
        );
    }
}

#[test]
fn a_sweep_reports_what_it_judged_and_what_it_never_exercised() {
    let directory = directory();
    write(directory.path(), "busy.toml", BUSY);
    let text = said(
        directory.path(),
        &["explore", "busy.toml", "--seeds", "0..2", "--checks"],
    );
    assert_eq!(line(&text, "  events judged:")[..2], ["100.0", "%"]);
    assert!(!text.contains("writes judged"), "{text}");
    for (kind, absent, present) in [
        ("features", "cluster keys", "user events"),
        ("faults", "pauses", "crashes"),
    ] {
        let never = line(&text, &format!("  {kind} never exercised:")).join(" ");
        assert!(
            never.contains(absent) && !never.contains(present),
            "{never}"
        );
    }
}
