//! Refuses systems that the agent does not support, and records the git commit for `serf version`.

use std::path::Path;
use std::process::Command;

fn main() {
    println!("cargo::rerun-if-changed=build.rs");
    // Unlike `compile_error!`, this keeps the compiler from listing every missing import as well.
    if std::env::var_os("CARGO_CFG_UNIX").is_none() {
        println!(
            "cargo::error=the agent needs a Unix system. On Windows, run it under WSL, or embed a \
             node with serf-tokio or serf-smol"
        );
    }
    let commit = commit().unwrap_or_else(|| "unknown".to_owned());
    println!("cargo::rustc-env=SERF_COMMIT={commit}");
}

fn commit() -> Option<String> {
    // Sources unpacked or vendored inside another repository must not report its commit.
    if git(&["rev-parse", "--show-prefix"])? != "agent/" {
        return None;
    }
    // The reflog changes whenever HEAD moves. Cargo would treat a missing file as always changed.
    let reflog = git(&["rev-parse", "--git-path", "logs/HEAD"])?;
    if Path::new(&reflog).exists() {
        println!("cargo::rerun-if-changed={reflog}");
    }
    git(&["rev-parse", "--short=12", "HEAD"])
}

fn git(args: &[&str]) -> Option<String> {
    let output = Command::new("git").args(args).output().ok()?;
    let text = String::from_utf8(output.stdout).ok()?;
    output.status.success().then(|| text.trim().to_owned())
}
