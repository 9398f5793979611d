//! The version number, and the files of version 0.1.3.

use std::path::Path;
use std::process::Output;

use crate::support::{serf_sim, text};

/// Runs a command in the directory of the files that version 0.1.3 wrote.
fn beside_the_files(command: &str) -> Output {
    let files = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released/f966fa3");
    serf_sim(Path::new(files), &command.split(' ').collect::<Vec<_>>())
}

#[test]
fn the_version_begins_with_the_release_number() {
    let version = text(&beside_the_files("--version").stdout);
    let expected = concat!("serf-sim ", env!("CARGO_PKG_VERSION"));
    assert!(version.starts_with(expected), "{version}");
}

#[test]
fn a_result_of_0_1_3_keeps_its_values() {
    let output = beside_the_files("compare run.json run.json");
    assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
    let table = text(&output.stdout);
    for (statistic, value) in [
        ("bytes per node and second", "139.8"),
        ("converged after", "8.060"),
        ("crash noticed first after", "8.056"),
        ("typical detection time", "8.059"),
        ("stalled_segments", "193"),
    ] {
        let is_its_row = |row: &str| row.starts_with(statistic) && row.contains(value);
        assert!(table.lines().any(is_its_row), "{statistic}: {table}");
    }
}

#[test]
fn a_baseline_of_0_1_3_catches_slower_detection() {
    let output = beside_the_files(
        "explore scenario.toml --seeds 0..20 --set config.suspicion_mult=10 --baseline baseline.json",
    );
    let errors = text(&output.stderr);
    assert_eq!(output.status.code(), Some(1), "{errors}");
    assert!(errors.contains("typical detection time"), "{errors}");
}
