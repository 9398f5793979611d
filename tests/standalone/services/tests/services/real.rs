//! The same services as processes on the loopback.

use std::io::{BufRead as _, BufReader, Lines};
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Stdio};

/// A process that is killed when this is dropped.
struct Instance {
    child: Child,
    lines: Lines<BufReader<ChildStdout>>,
}

impl Instance {
    fn start(program: &str, directory: &Path, name: &str, seed: Option<String>) -> Self {
        let mut command = Command::new(program);
        command
            .args([name, "127.0.0.1:0"])
            .args(seed)
            .current_dir(directory);
        let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
        let lines = BufReader::new(child.stdout.take().unwrap()).lines();
        Self { child, lines }
    }

    /// Returns one of its next hundred lines, of which it prints one a second.
    fn line_with(&mut self, part: &str) -> String {
        let mut lines = self.lines.by_ref().take(100).map(Result::unwrap);
        lines
            .find(|line| line.contains(part))
            .expect("the line comes")
    }
}

impl Drop for Instance {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Starts two instances, and returns a line of the second with these words.
fn line_of_two(program: &str, directory: &Path, words: &str) -> String {
    let mut first = Instance::start(program, directory, "first", None);
    let seed = first.line_with("127.0.0.1:");
    Instance::start(program, directory, "second", Some(seed)).line_with(words)
}

#[test]
fn one_store_writes_to_the_file_of_another() {
    let directory = tempfile::tempdir().unwrap();
    let line = line_of_two(env!("CARGO_BIN_EXE_store"), directory.path(), "is at first");
    let file = std::fs::read_to_string(directory.path().join("first.log")).unwrap();
    assert!(file.contains(line.split(' ').next().unwrap()));
}

#[test]
fn one_feed_follows_another() {
    let directory = tempfile::tempdir().unwrap();
    line_of_two(
        env!("CARGO_BIN_EXE_feed"),
        directory.path(),
        "update 2 of first",
    );
}
