//! An attribute that skips tests whose prerequisites are missing.
//!
//! Rust's test harness cannot skip a test at run time: one that returns early counts as passed. So the
//! machine is probed when the tests are compiled. After installing a prerequisite, run
//! `cargo clean -p serf-test-macros`.

use std::process::Command;
use std::sync::LazyLock;

use proc_macro::TokenStream;
use serf_test_support::{find_reference, python_with_serfclient, succeeds};

/// The name, description and availability of each prerequisite.
static PREREQUISITES: [(&str, &str, LazyLock<bool>); 6] = [
    (
        "reference",
        "HashiCorp's serf on PATH",
        LazyLock::new(|| find_reference().is_some()),
    ),
    (
        "namespaces",
        "user namespaces (unshare --map-root-user), ip and iptables",
        LazyLock::new(has_namespaces),
    ),
    (
        "browser",
        "chromedriver",
        LazyLock::new(|| shell_succeeds("chromedriver --version")),
    ),
    (
        "tls_tools",
        "curl and openssl",
        LazyLock::new(|| shell_succeeds("curl --version && openssl version")),
    ),
    (
        "serfclient",
        "the Python package serfclient",
        LazyLock::new(|| python_with_serfclient().is_some()),
    ),
    (
        "io_uring",
        "io_uring and 512 KiB of lockable memory",
        LazyLock::new(has_io_uring),
    ),
];

/// Marks a test as ignored, with the reason, unless this machine has every listed prerequisite:
/// `reference`, `namespaces`, `browser`, `tls_tools`, `serfclient` or `io_uring`. Place it above `#[test]`.
///
/// With `CI=true` nothing is ignored, so a missing prerequisite fails the test.
#[proc_macro_attribute]
pub fn needs(names: TokenStream, test: TokenStream) -> TokenStream {
    // Unlike `env::var`, this makes cargo recompile the tests when the variable changes.
    let ci = option_env!("CI") == Some("true");
    let mut missing = Vec::new();
    for name in names.into_iter().map(|token| token.to_string()) {
        match PREREQUISITES.iter().find(|(known, ..)| *known == name) {
            Some((_, description, available)) if !ci && !**available => missing.push(*description),
            Some(_) => {}
            None => assert!(name == ",", "unknown prerequisite `{name}`"),
        }
    }
    // A second `#[ignore]` would be a warning.
    if missing.is_empty() || test.to_string().contains("#[ignore") {
        return test;
    }
    let ignore = format!("#[ignore = \"needs {}\"]", missing.join("; "));
    let mut ignored: TokenStream = ignore.parse().expect("descriptions contain no quotes");
    ignored.extend(test);
    ignored
}

fn shell_succeeds(script: &str) -> bool {
    succeeds(Command::new("sh").args(["-c", script]))
}

fn has_namespaces() -> bool {
    shell_succeeds("iptables -V && unshare --map-root-user --net --pid --fork --mount-proc ip link")
}

#[cfg(target_os = "linux")]
fn has_io_uring() -> bool {
    io_uring::IoUring::new(8).is_ok()
        && shell_succeeds("[ $(ulimit -l) = unlimited ] || [ $(ulimit -l) -ge 512 ]")
}

#[cfg(not(target_os = "linux"))]
fn has_io_uring() -> bool {
    false
}
