//! Helpers for tests that run the `serf-sim` command.

use std::path::Path;
use std::process::{Command, Output};

pub(crate) fn serf_sim(directory: &Path, args: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_serf-sim"))
        .args(args)
        .current_dir(directory)
        .output()
        .expect("the program was built")
}

pub(crate) fn text(bytes: &[u8]) -> String {
    String::from_utf8_lossy(bytes).into_owned()
}

pub(crate) fn directory() -> tempfile::TempDir {
    tempfile::tempdir().expect("there is room for temporary files")
}

/// Returns a scenario that passes or fails depending on `detected_within`.
pub(crate) fn scenario(detected_within: &str) -> String {
    format!(
        "lasts = \"60s\"\ncluster.nodes = 6\n[[fault]]\nat = \"1s\"\ncrash.nodes = [2, 3]\n\
         [[fault]]\nat = \"2s\"\nfor = \"1s\"\npause.nodes = [4]\n\
         [expect]\ndetected_within = \"{detected_within}\"\n"
    )
}

pub(crate) fn write(directory: &Path, name: &str, content: &str) {
    std::fs::write(directory.join(name), content).expect("the directory is writable");
}

pub(crate) fn read(directory: &Path, name: &str) -> String {
    std::fs::read_to_string(directory.join(name)).expect("the file was written")
}

/// Runs a command whose arguments have no spaces. Returns its exit code, its output and its errors.
pub(crate) fn command(directory: &Path, line: &str) -> (Option<i32>, String, String) {
    let output = serf_sim(directory, &Vec::from_iter(line.split_whitespace()));
    (
        output.status.code(),
        text(&output.stdout),
        text(&output.stderr),
    )
}
