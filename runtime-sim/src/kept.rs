//! The directory in which a sweep keeps its failures, as shrunk scenarios.

use std::fs;
use std::io::{self, ErrorKind};
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use serf_runtime::testing::{self, SeedError};
use serf_sim::scenario::Trial;
use serf_sim::scenario::model::{Model, Rate};

/// The most fresh seeds that measure a rate. A scenario whose rate is unknown or too low is rerun with as many.
const MAX_SEEDS: u64 = 200;

/// The seeds that run at once. It is fixed, so that results do not depend on the threads.
const BATCH: u64 = 16;

/// A directory of scenario files.
pub(crate) struct Kept<'a> {
    pub(crate) directory: &'a Path,
    pub(crate) threads: usize,
}

impl Kept<'_> {
    /// Runs each scenario with its own seed, and with enough fresh ones to show that its failure is gone.
    ///
    /// Returns the first failure, with its scenario. Panics if a file cannot be read.
    pub(crate) fn rerun(
        &self,
        run: impl Fn(&Trial, u64) -> crate::Result + Sync,
    ) -> Option<(SeedError, Trial)> {
        let files = self.files();
        let files = files.unwrap_or_else(|error| panic!("{}: {error}", self.directory.display()));
        for path in files {
            let name = path.display();
            let text = fs::read_to_string(&path).unwrap_or_else(|error| panic!("{name}: {error}"));
            let trial = Trial::parse(&text).unwrap_or_else(|error| panic!("{name}: {error}"));
            let rate = Rate::of_file(&text);
            let needed = rate.and_then(Rate::seeds_to_show_a_fix);
            let seeds = 1 + needed.unwrap_or(MAX_SEEDS);
            let own = trial.seed;
            let failure = self.in_order(seeds, |nth| {
                let seed = nth
                    .checked_sub(1)
                    .map_or(own, |nth| Rate::fresh_seed(own, nth));
                testing::judge(seed, false, || run(&trial, seed)).err()
            });
            let before = rate.map_or_else(String::new, |rate| {
                format!("; when it was kept, {rate} failed")
            });
            if let Some(mut failure) = failure.flatten().next() {
                // The seed alone would select a drawn scenario.
                failure.command = testing::command_of_test();
                failure.details = format!("{name} still fails{before}.\n{}", failure.details);
                return Some((failure, trial.clone()));
            }
            match needed {
                Some(_) => println!("{name} is fixed: {seeds} seeds passed{before}"),
                None => println!("{name}: {seeds} seeds passed, which may be luck{before}"),
            }
        }
        None
    }

    /// Measures how often a scenario `fails`, and writes it to a file. Returns a sentence about the outcome.
    pub(crate) fn keep(
        &self,
        model: &Model,
        seed: u64,
        fails: impl Fn(u64) -> bool + Sync,
    ) -> String {
        let mut rate = Rate::default();
        for has_failed in self.in_order(MAX_SEEDS, |nth| fails(Rate::fresh_seed(model.seed, nth))) {
            rate.add(has_failed);
            if rate.is_known() {
                break;
            }
        }
        match self.create(seed, &(rate.header() + &model.to_toml())) {
            Ok(path) => format!("Kept as {}: it fails with {rate}.", path.display()),
            Err(error) => format!(
                "It could not be kept in {}: {error}",
                self.directory.display()
            ),
        }
    }

    fn files(&self) -> io::Result<Vec<PathBuf>> {
        let entries = match fs::read_dir(self.directory) {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(Vec::new()),
            entries => entries?,
        };
        let paths = entries.map(|entry| Ok(entry?.path()));
        let mut paths = paths.collect::<io::Result<Vec<_>>>()?;
        paths.retain(|path| {
            path.extension()
                .is_some_and(|extension| extension == "toml")
        });
        paths.sort();
        Ok(paths)
    }

    /// Writes a file whole or not at all, under a name that no other failure has.
    fn create(&self, seed: u64, text: &str) -> io::Result<PathBuf> {
        fs::create_dir_all(self.directory)?;
        let mut path = self.directory.join(format!("seed-{seed}.toml"));
        let mut nth = 1;
        while fs::read_to_string(&path).is_ok_and(|earlier| earlier != text) {
            nth += 1;
            path.set_file_name(format!("seed-{seed}-{nth}.toml"));
        }
        let partial = path.with_extension("partial");
        fs::write(&partial, text)?;
        fs::rename(&partial, &path)?;
        Ok(path)
    }

    /// Returns the results of `count` jobs in order. A batch runs only when its first result is needed.
    fn in_order<T: Send>(
        &self,
        count: u64,
        job: impl Fn(u64) -> T + Sync,
    ) -> impl Iterator<Item = T> {
        let firsts = (0..count).step_by(BATCH as usize);
        firsts.flat_map(move |first| self.in_parallel(first..count.min(first + BATCH), &job))
    }

    fn in_parallel<T: Send>(&self, jobs: Range<u64>, job: &(impl Fn(u64) -> T + Sync)) -> Vec<T> {
        let next = AtomicU64::new(jobs.start);
        let by_thread = testing::on_threads(self.threads, || {
            let taken = std::iter::repeat_with(|| next.fetch_add(1, Ordering::Relaxed));
            Vec::from_iter(
                taken
                    .take_while(|nth| *nth < jobs.end)
                    .map(|nth| (nth, job(nth))),
            )
        });
        let mut results = Vec::from_iter(by_thread.into_iter().flatten());
        results.sort_by_key(|(nth, _)| *nth);
        results.into_iter().map(|(_, result)| result).collect()
    }
}
