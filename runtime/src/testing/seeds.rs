//! Which seeds a sweep runs, according to its range and the environment, and how far it has got.

use std::env;
use std::io::{self, Write as _};
use std::iter::{Flatten, StepBy};
use std::num::NonZeroUsize;
use std::ops::Range;
use std::thread;
use std::time::{Duration, Instant};
use std::vec;

pub(super) const SEEDS: &str = "SERF_SEEDS";
const SHARD: &str = "SERF_SHARD";
const TIME_BUDGET: &str = "SERF_TIME_BUDGET";
const THREADS: &str = "SERF_THREADS";

const PROGRESS_INTERVAL: Duration = Duration::from_secs(5);

/// The seeds that are left, in ascending order.
#[derive(Debug)]
pub(super) struct Seeds {
    remaining: Flatten<vec::IntoIter<StepBy<Range<u64>>>>,
    pub(super) first: u64,
    total: u64,
    passed: u64,
    budget: Option<Duration>,
    began: Instant,
    reported: Instant,
}

impl Seeds {
    /// Applies the environment to a range. Panics if a variable is malformed, or no seed is left.
    pub(super) fn select(range: Range<u64>) -> Self {
        let expected = "a seed, a range such as 0..100, or a list such as 3,17,100..200";
        let ranges = variable(SEEDS, expected, parse_list).unwrap_or_else(|| Vec::from([range]));
        for range in &ranges {
            assert!(!range.is_empty(), "there is no seed in {range:?}");
        }
        // The command that repeats a seed must work in the environment of any shard.
        let shard = variable(SHARD, "I/N with I less than N, such as 0/4", parse_shard)
            .filter(|_| !repeats_one_seed());
        let (shard, shards) = shard.unwrap_or((0, 1));
        let mut remaining = Vec::new();
        let mut total = 0;
        // Overlapping ranges have each seed once.
        let mut covered = 0;
        for range in &ranges {
            let start = range.start.max(covered);
            let first = start.saturating_add((shard + shards - start % shards) % shards);
            remaining.push((first..range.end).step_by(shards as usize));
            total += range.end.saturating_sub(first).div_ceil(shards);
            covered = covered.max(range.end);
        }
        let remaining = remaining.into_iter().flatten();
        let Some(first) = remaining.clone().next() else {
            let listed = Vec::from_iter(ranges.iter().map(|range| format!("{range:?}"))).join(",");
            panic!(
                "shard {shard}/{shards} has no seed of {listed}: use more seeds or fewer shards"
            );
        };
        Self {
            remaining,
            first,
            total,
            passed: 0,
            budget: variable(TIME_BUDGET, "a time such as 90s, 10m or 2h", parse_time),
            began: Instant::now(),
            reported: Instant::now(),
        }
    }

    /// Returns the next seed, unless the time is up. The first one runs in any case.
    pub(super) fn take(&mut self) -> Option<u64> {
        let seed = self.remaining.next()?;
        let has_time = self
            .budget
            .is_none_or(|budget| self.began.elapsed() < budget);
        (has_time || seed == self.first).then_some(seed)
    }

    pub(super) fn count_pass(&mut self) {
        self.passed += 1;
        if self.reported.elapsed() >= PROGRESS_INTERVAL {
            self.reported = Instant::now();
            show_progress(&self.summary());
        }
    }

    /// Reports a sweep in which no seed has failed.
    pub(super) fn finish(&self) {
        if self.passed < self.total {
            show_progress(&format!("{}; {TIME_BUDGET} is used up", self.summary()));
        } else {
            println!("{}", self.summary());
        }
    }

    fn summary(&self) -> String {
        let seconds = self.began.elapsed().as_secs_f64();
        format!(
            "{} of {} seeds passed in {seconds:.1}s",
            self.passed, self.total
        )
    }
}

/// Prints a line at once, although the test harness captures the output of `eprintln`.
pub fn show_progress(line: &str) {
    let thread = thread::current();
    let test = thread.name().unwrap_or("sweep");
    // A closed pipe is no reason to fail a test.
    let _ = writeln!(io::stderr(), "{test}: {line}");
}

/// Returns `true` if the environment selects a single seed, as the command of a failure does.
#[must_use]
pub fn repeats_one_seed() -> bool {
    env::var(SEEDS).is_ok_and(|text| text.parse::<u64>().is_ok())
}

/// Returns the number of threads that the environment asks for.
pub(super) fn threads() -> Option<NonZeroUsize> {
    variable(THREADS, "a number above 0", |text| text.parse().ok())
}

fn variable<T>(name: &str, expected: &str, parse: fn(&str) -> Option<T>) -> Option<T> {
    let text = env::var_os(name)?;
    let text = text.to_string_lossy();
    Some(parse(&text).unwrap_or_else(|| panic!("{name} is '{text}', expected {expected}")))
}

/// Returns the ranges of a list, in the order of their starts.
fn parse_list(text: &str) -> Option<Vec<Range<u64>>> {
    let items = text.trim_end_matches(',').split(',');
    let mut ranges = items
        .map(|item| parse_range(item.trim()))
        .collect::<Option<Vec<_>>>()?;
    ranges.sort_by_key(|range| range.start);
    Some(ranges)
}

fn parse_range(text: &str) -> Option<Range<u64>> {
    if let Some((first, end)) = text.split_once("..") {
        return Some(first.parse().ok()?..end.parse().ok()?);
    }
    let seed: u64 = text.parse().ok()?;
    Some(seed..seed.checked_add(1)?)
}

fn parse_shard(text: &str) -> Option<(u64, u64)> {
    let (shard, shards) = text.split_once('/')?;
    let shard = shard.parse().ok()?;
    let shards = u64::from(shards.parse::<u32>().ok()?);
    (shard < shards).then_some((shard, shards))
}

fn parse_time(text: &str) -> Option<Duration> {
    let (number, unit) = text.split_at(text.find(char::is_alphabetic)?);
    let seconds = match unit {
        "ms" => 0.001,
        "s" => 1.0,
        "m" => 60.0,
        "h" => 3600.0,
        _ => return None,
    };
    Duration::try_from_secs_f64(number.parse::<f64>().ok()? * seconds).ok()
}
