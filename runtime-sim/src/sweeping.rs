//! Runs a simulation with many seeds, and shrinks the first failure.

use std::collections::BTreeMap;
use std::fmt;
use std::num::NonZeroUsize;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use serf_runtime::testing::{self, Attempt, Purpose, SeedError};
use serf_sim::Failure;
use serf_sim::scenario::model::Model;
use serf_sim::scenario::{Report, Trial};

use crate::checks::CONCLUSIVE;
use crate::kept::Kept;
use crate::runner::Runner;
use crate::shrink::{shrink, signature};
use crate::simulation::Simulation;
use crate::sometimes::Tally;

const SHRINK_RUNS: usize = 200;

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// Runs a [`Simulation`] with many seeds on all cores, and shrinks the first failure.
///
/// It checks that runs repeat: those of a failing seed, of the first seed and of every eleventh. The result does
/// not depend on the number of threads. The [crate's documentation](crate) has an example.
///
/// | Environment variable | Effect |
/// |---|---|
/// | `SERF_SEEDS` | Replaces the range: `7` runs one seed, `0..1000` a thousand, and `3,17,100..200` a list |
/// | `SERF_SHARD` | `0/4` to `3/4` each run every fourth seed |
/// | `SERF_TIME_BUDGET` | `10m` starts no further seed after ten minutes |
/// | `SERF_THREADS` | The number of threads, unless the test sets it |
#[derive(Debug, Clone)]
#[must_use]
pub struct Sweep {
    seeds: Range<u64>,
    threads: Option<NonZeroUsize>,
    shrink_runs: usize,
    failures: Option<PathBuf>,
    sometimes: Vec<String>,
}

impl Sweep {
    /// Creates a sweep of these seeds.
    pub fn new(seeds: Range<u64>) -> Self {
        Self {
            seeds,
            threads: None,
            shrink_runs: SHRINK_RUNS,
            failures: None,
            sometimes: Vec::new(),
        }
    }

    /// Sets the number of threads, each of which holds one cluster in memory. Zero restores the default.
    pub fn threads(mut self, threads: usize) -> Self {
        self.threads = NonZeroUsize::new(threads);
        self
    }

    /// Sets how many runs shrinking may take. The default is 200.
    pub fn shrink_runs(mut self, runs: usize) -> Self {
        self.shrink_runs = runs;
        self
    }

    /// Keeps a failure in this directory, as a shrunk scenario with the rate at which up to 200 fresh seeds fail.
    ///
    /// The sweep first runs each scenario of the directory, with enough seeds to show that its failure is gone,
    /// unless `SERF_SEEDS` is a single seed. Give each test a directory of its own, and commit it.
    pub fn failures(mut self, directory: impl Into<PathBuf>) -> Self {
        self.failures = Some(directory.into());
        self
    }

    /// Requires that some seed calls [`happened`](crate::happened) with this event, such as `"a failover"`.
    ///
    /// A sweep whose faults never cause it has not tested it, and so fails. Otherwise it prints in how many seeds
    /// the event happened. Each shard is judged by itself, and nothing is required if `SERF_SEEDS` is a single seed.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # use serf_sim_runtime::*;
    /// # async fn start(node: Handle) -> Result<View> { Ok(node.view().await?) }
    /// # async fn run(_: &View) -> Result { Ok(()) }
    /// let simulation = || {
    ///     Simulation::new(start, run).every(Duration::from_secs(1), |cluster| {
    ///         if cluster.iter().any(|(_, view)| view.alive().len() == 1) {
    ///             happened("a node is alone");
    ///         }
    ///         Ok(())
    ///     })
    /// };
    /// let faults = |seed| faults_of(&[FaultKind::Partition], seed, 3, Duration::from_secs(60));
    /// Sweep::new(0..5).sometimes("a node is alone").run(faults, simulation)?;
    /// # Ok::<(), SweepError>(())
    /// ```
    pub fn sometimes(mut self, event: &str) -> Self {
        self.sometimes.push(event.to_owned());
        self
    }

    /// Runs one scenario with one seed, as a sweep would.
    ///
    /// Unlike [`Simulation::run`], this gives a simulation that [simulates `std`](Simulation::simulate_std) a new
    /// thread, so that its hash maps and `rand` repeat too.
    ///
    /// # Errors
    /// Fails as [`Simulation::run`] does.
    pub fn replay<S: 'static>(
        scenario: &Trial,
        seed: u64,
        simulation: impl Fn() -> Simulation<S> + Sync,
    ) -> Result<Report, Failure> {
        let (report, _) = Runner::new(simulation).run(scenario, seed, None)?;
        Ok(report)
    }

    /// Runs each seed's `scenario` on a new `simulation`. Create all state of the test inside that function.
    ///
    /// # Errors
    /// Returns the failure of the lowest seed. A seed also fails if two of its runs differ, or if anything in it
    /// panics, even if that is caught. Unlike [`Simulation::run`], a sweep also fails if a handle outlives its run,
    /// a check looks only for nodes that are down, or a service has stopped its node unasked before the checks after
    /// healing. If all seeds pass, it fails for an event of [`sometimes`](Self::sometimes) that none of them had.
    ///
    /// # Panics
    /// Panics if an environment variable is malformed, there is no seed to run, or a file of the
    /// [failures](Self::failures) is no scenario.
    pub fn run<S: 'static>(
        self,
        scenario: impl Fn(u64) -> Trial + Sync,
        simulation: impl Fn() -> Simulation<S> + Sync,
    ) -> Result<(), SweepError> {
        let runner = Runner::new(simulation);
        let run = |trial: &Trial, seed, drawn_from| -> crate::Result {
            runner.run(trial, seed, Some(drawn_from))?;
            Ok(())
        };
        let directory = self
            .failures
            .as_deref()
            .filter(|_| !testing::repeats_one_seed());
        let threads = testing::thread_count(self.threads);
        let kept = directory.map(|directory| Kept { directory, threads });
        let rerun = |kept: &Kept<'_>| kept.rerun(|trial, seed| run(trial, seed, seed));
        if let Some((failure, trial)) = kept.as_ref().and_then(rerun) {
            let shrunk = Some((trial, failure.seed));
            return Err(SweepError::of_seed(failure, shrunk));
        }
        let tally = Mutex::new(Tally::default());
        let tally = || tally.lock().unwrap_or_else(PoisonError::into_inner);
        let test = |seed| -> crate::Result {
            let (_, events) = runner.run(&scenario(seed), seed, Some(seed))?;
            tally().add(seed, events);
            Ok(())
        };
        let Err(failure) = testing::sweep_in_parallel(self.seeds.clone(), self.threads, test)
        else {
            return self.require_events(&tally());
        };
        // As before, the runs are on another thread, which is outside of the caller's async runtime.
        let mut errors = testing::on_threads(1, || {
            let attempt = |purpose, model: &Model, seed| {
                Attempt::run(purpose, || run(&model.clone().into(), seed, failure.seed))
            };
            let original = scenario(failure.seed).model();
            self.investigate(
                failure.clone(),
                original,
                runner.uses_new_threads(),
                &attempt,
            )
        });
        let mut error = errors.swap_remove(0);
        if let Some((kept, (trial, _))) = kept.zip(error.shrunk()) {
            let names = trial.names();
            let wanted = signature(&failure.reason, &names);
            let outcome = kept.keep(&trial.model(), failure.seed, |seed| {
                let attempt = Attempt::run(Purpose::Rerun, || run(trial, seed, failure.seed));
                attempt
                    .failure()
                    .is_some_and(|reason| signature(reason, &names) == wanted)
            });
            error.0.failure.details += &format!("\n\n{outcome}");
        }
        Err(error)
    }

    fn require_events(&self, tally: &Tally) -> Result<(), SweepError> {
        // The command that repeats one seed must show that seed's result.
        if testing::repeats_one_seed() {
            return Ok(());
        }
        tally.judge(&self.sometimes).map_err(|reason| {
            let first = tally.seeds.first().copied().unwrap_or_default();
            SweepError(Box::new(Found {
                failure: testing::of_whole_sweep(first, reason),
                shrunk: None,
                is_of_seed: false,
            }))
        })
    }

    fn investigate(
        &self,
        mut failure: SeedError,
        original: Model,
        needs_new_thread: bool,
        attempt: &dyn Fn(Purpose, &Model, u64) -> Attempt,
    ) -> SweepError {
        let faults_before = original.faults.len();
        // Such a run passes outside of a sweep, so it would make no regression test.
        let is_inconclusive = failure.reason.contains(CONCLUSIVE);
        let can_shrink = failure.repeats && !is_inconclusive;
        let (mut model, seed) = if can_shrink {
            self.shrink(&failure, original, attempt)
        } else {
            (original, failure.seed)
        };
        model.seed = seed & i64::MAX as u64;
        // This also replaces the report of whichever seed ended last.
        let last = attempt(Purpose::Report, &model, seed);
        let mut shrunk = None;
        match last.failure() {
            _ if !can_shrink => {}
            Some(reason) => {
                let call = match needs_new_thread {
                    true => format!("Sweep::replay(&scenario, {seed}, simulation)"),
                    false => format!("simulation().run(&scenario, {seed})"),
                };
                failure.details = format!(
                    "Shrunk to {} of {faults_before} faults: {reason}\n{}\n\n\
                     To keep it as a regression test:\n\n\
                     let scenario = Trial::parse(r#\"\n{}\"#)?;\n\
                     {call}?;",
                    model.faults.len(),
                    last.details(),
                    model.to_toml().replace("\n\n", "\n"),
                );
                shrunk = Some((model.into(), seed));
            }
            None => {
                failure.repeats = false;
                failure.details +=
                    "\n\nA shrunk run does not repeat, so the test is not deterministic.";
            }
        }
        SweepError::of_seed(failure, shrunk)
    }

    fn shrink(
        &self,
        failure: &SeedError,
        original: Model,
        attempt: &dyn Fn(Purpose, &Model, u64) -> Attempt,
    ) -> (Model, u64) {
        let names = original.names();
        let wanted = signature(&failure.reason, &names);
        let mut tried = BTreeMap::new();
        let mut reported = Instant::now();
        shrink(original, failure.seed, |candidate, seed| {
            let runs = tried.len();
            if runs >= self.shrink_runs {
                return false;
            }
            if reported.elapsed() >= PROGRESS_INTERVAL {
                reported = Instant::now();
                testing::show_progress(&format!(
                    "seed {} failed; shrinking it, run {runs} of at most {}",
                    failure.seed, self.shrink_runs
                ));
            }
            *tried.entry((candidate.to_toml(), seed)).or_insert_with(|| {
                let rerun = attempt(Purpose::Rerun, candidate, seed);
                rerun
                    .failure()
                    .is_some_and(|reason| signature(reason, &names) == wanted)
            })
        })
    }
}

/// The first failure of a [`Sweep`]. `Debug` prints the same as `Display`, so a test can return it.
#[derive(Clone, PartialEq)]
pub struct SweepError(Box<Found>);

#[derive(Clone, PartialEq)]
struct Found {
    failure: SeedError,
    shrunk: Option<(Trial, u64)>,
    /// Whether one seed has failed, or else the sweep as a whole.
    is_of_seed: bool,
}

impl SweepError {
    fn of_seed(failure: SeedError, shrunk: Option<(Trial, u64)>) -> Self {
        Self(Box::new(Found {
            failure,
            shrunk,
            is_of_seed: true,
        }))
    }

    /// Returns the seed that failed, and why. If an event of [`Sweep::sometimes`] is missing, that is the first seed.
    #[must_use]
    pub fn failure(&self) -> &SeedError {
        &self.0.failure
    }

    /// Returns the smallest scenario that was found to fail alike, and its seed. Returns `None` if the failure
    /// does not repeat, or only a sweep counts it as one.
    #[must_use]
    pub fn shrunk(&self) -> Option<(&Trial, u64)> {
        self.0
            .shrunk
            .as_ref()
            .map(|(scenario, seed)| (scenario, *seed))
    }
}

impl fmt::Display for SweepError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.is_of_seed {
            true => self.0.failure.fmt(f),
            false => write!(f, "the sweep failed: {}", self.0.failure.reason),
        }
    }
}

impl fmt::Debug for SweepError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for SweepError {}
