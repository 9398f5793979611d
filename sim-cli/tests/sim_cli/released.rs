//! The version number, and the files of released versions.

use std::path::Path;
use std::process::Output;

use crate::support::{serf_sim, text};

const VERSION_0_1_3: &str = "f966fa3";
const VERSION_0_1_4: &str = "3cefc55";
const VERSION_0_1_5: &str = "3e7a644";
const VERSION_0_1_6: &str = "05021b1";

/// Runs a command in the directory of the files that a release wrote.
fn beside_the_files(release: &str, command: &str) -> Output {
    let files = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/released");
    serf_sim(
        &Path::new(files).join(release),
        &command.split(' ').collect::<Vec<_>>(),
    )
}

#[test]
fn the_version_begins_with_the_release_number() {
    let version = text(&beside_the_files(VERSION_0_1_4, "--version").stdout);
    let expected = concat!("serf-sim ", env!("CARGO_PKG_VERSION"));
    assert!(version.starts_with(expected), "{version}");
}

#[test]
fn a_released_result_keeps_its_values() {
    for (release, bytes, stalled) in [
        (VERSION_0_1_3, "139.8", "193"),
        (VERSION_0_1_4, "139.8", "193"),
        (VERSION_0_1_5, "140.8", "138"),
        (VERSION_0_1_6, "141.0", "255"),
    ] {
        let output = beside_the_files(release, "compare run.json run.json");
        assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
        let table = text(&output.stdout);
        for (statistic, value) in [
            ("bytes per node and second", bytes),
            ("converged after", "8.060"),
            ("crash noticed first after", "8.056"),
            ("typical detection time", "8.059"),
            ("stalled_segments", stalled),
        ] {
            let is_its_row = |row: &str| row.starts_with(statistic) && row.contains(value);
            assert!(table.lines().any(is_its_row), "{statistic}: {table}");
        }
    }
}

#[test]
fn a_released_baseline_catches_slower_detection() {
    for release in [VERSION_0_1_3, VERSION_0_1_4, VERSION_0_1_5, VERSION_0_1_6] {
        let output = beside_the_files(
            release,
            "explore scenario.toml --seeds 0..20 --set config.suspicion_mult=10 --baseline baseline.json",
        );
        let errors = text(&output.stderr);
        assert_eq!(output.status.code(), Some(1), "{errors}");
        assert!(errors.contains("typical detection time"), "{errors}");
    }
}

#[test]
fn a_cluster_that_a_release_exported_runs_with_its_tags() {
    for release in [VERSION_0_1_4, VERSION_0_1_5, VERSION_0_1_6] {
        let output = beside_the_files(release, "run exported.toml --fault lost-zone:zone=b");
        assert_eq!(output.status.code(), Some(0), "{}", text(&output.stderr));
        let summary = text(&output.stdout);
        assert!(summary.contains("2 nodes"), "{summary}");
    }
}
