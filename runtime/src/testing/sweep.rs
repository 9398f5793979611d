//! Runs a test with many seeds.

use std::error::Error;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::{env, fmt, thread};

use super::panics::{self, Watch};

/// The environment variable that replaces the seeds of a sweep.
const SEEDS: &str = "SERF_SEEDS";

/// Runs `test` with each of `seeds`, until it returns an error or anything in it panics.
///
/// A panic in any task of any host fails the seed, even if it is caught. To see those, this installs a
/// panic hook that calls the previous one. It does not see other threads, such as `spawn_blocking`'s.
///
/// The environment variable `SERF_SEEDS` replaces the range: `7` runs one seed, and `0..1000` a thousand.
///
/// # Errors
/// Returns the first failure, whose text includes the command that repeats it.
///
/// # Panics
/// Panics if `SERF_SEEDS` is malformed, or the range is empty.
pub fn sweep(
    seeds: Range<u64>,
    mut test: impl FnMut(u64) -> Result<(), Box<dyn Error>>,
) -> Result<(), SeedError> {
    let seeds = env::var(SEEDS).map_or(seeds, |text| {
        parse(&text).unwrap_or_else(|| {
            panic!("{SEEDS} is '{text}', expected a seed or a range such as 0..100")
        })
    });
    assert!(!seeds.is_empty(), "there is no seed in {seeds:?}");
    for seed in seeds {
        println!("seed {seed}");
        let Some(reason) = failure(|| test(seed)) else {
            continue;
        };
        let command = command(seed);
        return Err(SeedError {
            seed,
            reason,
            command,
        });
    }
    Ok(())
}

/// Runs one seed, and returns why it failed. An earlier panic is the likely cause of whatever follows.
fn failure(test: impl FnOnce() -> Result<(), Box<dyn Error>>) -> Option<String> {
    let watch = Watch::start();
    let reason = match catch_unwind(AssertUnwindSafe(test)) {
        Ok(Ok(())) => None,
        Ok(Err(error)) => Some(error.to_string()),
        Err(payload) => Some(panics::text(&*payload).to_owned()),
    };
    match watch.first() {
        Some(panic) if !reason.as_ref().is_some_and(|it| it.contains(&panic.text)) => {
            Some(panic.to_string())
        }
        _ => reason,
    }
}

fn parse(text: &str) -> Option<Range<u64>> {
    match text.split_once("..") {
        Some((first, end)) => Some(first.parse().ok()?..end.parse().ok()?),
        None => text
            .parse()
            .ok()
            .and_then(|seed: u64| Some(seed..seed.checked_add(1)?)),
    }
}

/// Returns the shell command that runs the current test with this seed alone.
///
/// Cargo names the package in the environment, and the test harness names the thread after the test.
#[must_use]
pub fn command(seed: u64) -> String {
    let package = env::var("CARGO_PKG_NAME").map_or(String::new(), |it| format!(" -p {it}"));
    let thread = thread::current();
    let test = thread.name().filter(|name| *name != "main");
    let test = test.map_or(String::new(), |name| format!(" --exact {name}"));
    format!("{SEEDS}={seed} cargo test{package} -- --include-ignored --nocapture{test}")
}

/// The first failure of a [`sweep()`]. `Debug` prints the same as `Display`, so a test can return it.
#[derive(Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct SeedError {
    /// The seed.
    pub seed: u64,
    /// The text of the error or the panic.
    pub reason: String,
    /// The shell command that runs the test with this seed alone. It lacks cargo's `--features`, if any.
    pub command: String,
}

impl fmt::Display for SeedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        describe(f, self.seed, &self.reason, &self.command)
    }
}

/// Writes the text of a [`SeedError`].
///
/// # Errors
/// Fails if the formatter does.
pub fn describe(f: &mut fmt::Formatter<'_>, seed: u64, reason: &str, command: &str) -> fmt::Result {
    write!(f, "seed {seed} failed: {reason}\nrepeat it with: {command}")
}

impl fmt::Debug for SeedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl Error for SeedError {}
