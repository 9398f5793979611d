//! Runs a test with many seeds.

use std::error::Error;
use std::ops::Range;
use std::{env, fmt, thread};

use super::attempt::{Attempt, TestResult};
use super::seeds::{SEEDS, Seeds};
use super::transcript::Purpose;

/// Runs `test` with each of `seeds`, until it returns an error or anything in it panics.
///
/// A panic in any task of any host fails the seed, even if it is caught. To see those, this installs a
/// panic hook that calls the previous one. It does not see other threads, such as `spawn_blocking`'s.
///
/// A passing seed runs once. A failing seed runs again, and the error says if the runs differ.
///
/// | Environment variable | Effect |
/// |---|---|
/// | `SERF_SEEDS` | Replaces the range: `7` runs one seed, `0..1000` a thousand, and `3,17,100..200` a list |
/// | `SERF_SHARD` | `0/4` to `3/4` each run every fourth seed |
/// | `SERF_TIME_BUDGET` | `10m` starts no further seed after ten minutes |
///
/// # Errors
/// Returns the first failure, whose text includes the command that repeats it.
///
/// # Panics
/// Panics if a variable is malformed, or there is no seed to run.
pub fn sweep(
    seeds: Range<u64>,
    mut test: impl FnMut(u64) -> Result<(), Box<dyn Error>>,
) -> Result<(), SeedError> {
    let mut seeds = Seeds::select(seeds);
    while let Some(seed) = seeds.take() {
        println!("seed {seed}");
        judge(seed, false, || test(seed))?;
        seeds.count_pass();
    }
    seeds.finish();
    Ok(())
}

/// Runs a seed. If it fails, or with `repeats_a_pass`, also checks that it repeats.
///
/// # Errors
/// Returns why the seed failed.
pub fn judge(
    seed: u64,
    repeats_a_pass: bool,
    mut test: impl FnMut() -> TestResult,
) -> Result<(), SeedError> {
    let first = Attempt::run(Purpose::First, &mut test);
    if first.failure.is_none() && !repeats_a_pass {
        return Ok(());
    }
    let divergence = first.divergence(test);
    if first.failure.is_none() && divergence.is_none() {
        return Ok(());
    }
    let details = [divergence.as_deref().unwrap_or_default(), first.details()];
    Err(SeedError {
        seed,
        reason: first
            .failure()
            .unwrap_or("it passed once, but does not repeat")
            .to_owned(),
        command: command(seed),
        repeats: divergence.is_none(),
        details: details.join("\n\n").trim().to_owned(),
    })
}

/// Returns the error of a sweep that fails although each of its seeds, from `first` on, has passed.
#[must_use]
pub fn of_whole_sweep(first: u64, reason: String) -> SeedError {
    SeedError {
        seed: first,
        reason,
        command: command_of_test(),
        repeats: true,
        details: String::new(),
    }
}

/// Returns the shell command that runs the current test with this seed alone.
///
/// Cargo names the package in the environment, and the test harness names the thread after the test.
#[must_use]
pub fn command(seed: u64) -> String {
    format!("{SEEDS}={seed} {}", command_of_test())
}

/// Returns the shell command that runs the current test with all its seeds.
#[must_use]
pub fn command_of_test() -> String {
    let package = env::var("CARGO_PKG_NAME").map_or(String::new(), |it| format!(" -p {it}"));
    let thread = thread::current();
    let test = thread.name().filter(|name| *name != "main");
    let test = test.map_or(String::new(), |name| format!(" --exact {name}"));
    format!("cargo test{package} -- --include-ignored --nocapture{test}")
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
    /// Whether another run of the seed was equal to the first.
    pub repeats: bool,
    /// Further paragraphs about the failure, such as how two runs differ. It may be empty.
    pub details: String,
}

impl fmt::Display for SeedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        describe(f, self.seed, &self.reason, &self.command)?;
        if !self.details.is_empty() {
            write!(f, "\n\n{}", self.details)?;
        }
        Ok(())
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
