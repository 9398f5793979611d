//! Runs a test with many seeds.

use std::fmt;
use std::ops::Range;

use serf_runtime::testing;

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
pub fn sweep(seeds: Range<u64>, test: impl FnMut(u64) -> turmoil::Result) -> Result<(), SeedError> {
    testing::sweep(seeds, test).map_err(SeedError::new)
}

/// Like [`sweep()`], on all cores, or on as many threads as `SERF_THREADS` says.
///
/// It also runs the first seed and every eleventh twice, and fails if the nodes send other datagrams.
///
/// # Errors
/// Returns the failure of the lowest seed, whatever the number of threads.
///
/// # Panics
/// See [`sweep()`].
pub fn sweep_in_parallel(
    seeds: Range<u64>,
    test: impl Fn(u64) -> turmoil::Result + Sync,
) -> Result<(), SeedError> {
    testing::sweep_in_parallel(seeds, None, test).map_err(SeedError::new)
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

impl SeedError {
    fn new(failure: testing::SeedError) -> Self {
        Self {
            seed: failure.seed,
            reason: failure.reason,
            command: failure.command,
            repeats: failure.repeats,
            details: failure.details,
        }
    }
}

impl fmt::Display for SeedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        testing::describe(f, self.seed, &self.reason, &self.command)?;
        if !self.details.is_empty() {
            write!(f, "\n\n{}", self.details)?;
        }
        Ok(())
    }
}

impl fmt::Debug for SeedError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for SeedError {}
