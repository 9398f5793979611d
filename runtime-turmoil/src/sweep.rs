//! Runs a test with many seeds.

use std::fmt;
use std::ops::Range;

use serf_runtime::testing;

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
pub fn sweep(seeds: Range<u64>, test: impl FnMut(u64) -> turmoil::Result) -> Result<(), SeedError> {
    testing::sweep(seeds, test).map_err(|failure| SeedError {
        seed: failure.seed,
        reason: failure.reason,
        command: failure.command,
    })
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
        testing::describe(f, self.seed, &self.reason, &self.command)
    }
}

impl fmt::Debug for SeedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for SeedError {}
