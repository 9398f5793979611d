//! Runs the seeds of a sweep on several threads.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};
use std::sync::Mutex;
use std::thread;

use super::attempt::TestResult;
use super::panics::Record;
use super::seeds::{self, Seeds};
use super::sweep::{SeedError, judge};
use super::transcript::Transcript;
use crate::threads::lock;

/// One passing seed in this many is run twice. It is a prime, so that the usual shards all get their part.
const REPEAT_EVERY: u64 = 11;

/// That of a main thread. Futures are large in builds without optimisation.
const STACK_SIZE: usize = 8 << 20;

/// Like [`sweep`](super::sweep()), on `threads` threads or else on all cores. It also runs the first seed
/// twice, and every eleventh.
///
/// # Errors
/// Returns the failure of the lowest seed, whatever the number of threads.
pub fn sweep_in_parallel(
    range: Range<u64>,
    threads: Option<NonZeroUsize>,
    test: impl Fn(u64) -> TestResult + Sync,
) -> Result<(), SeedError> {
    let seeds = Seeds::select(range);
    let first = seeds.first;
    let seeds = Mutex::new(seeds);
    let failures = Mutex::new(BTreeMap::new());
    // Seeds are taken in order and always finished, so no seed below a failure is skipped.
    on_threads(thread_count(threads), || {
        while lock(&failures).is_empty() {
            let Some(seed) = lock(&seeds).take() else {
                return;
            };
            let repeats_a_pass = seed == first || seed.is_multiple_of(REPEAT_EVERY);
            match judge(seed, repeats_a_pass, || test(seed)) {
                Ok(()) => lock(&seeds).count_pass(),
                Err(failure) => drop(lock(&failures).insert(seed, failure)),
            }
        }
    });
    if let Some((_, failure)) = lock(&failures).pop_first() {
        return Err(failure);
    }
    lock(&seeds).finish();
    Ok(())
}

/// Returns the number of threads that the test asks for, or else the environment, or else one for each core.
#[must_use]
pub fn thread_count(wanted: Option<NonZeroUsize>) -> usize {
    let threads = wanted.or_else(seeds::threads);
    let threads = threads.or_else(|| thread::available_parallelism().ok());
    threads.map_or(1, NonZeroUsize::get)
}

/// Calls `work` on each of `count` new threads. They have the caller's name, which is that of its test.
pub fn on_threads<T: Send>(count: usize, work: impl Fn() -> T + Sync) -> Vec<T> {
    let name = thread::current().name().unwrap_or("main").to_owned();
    thread::scope(|scope| {
        let spawn = |_| {
            let builder = thread::Builder::new()
                .name(name.clone())
                .stack_size(STACK_SIZE);
            let spawned = builder.spawn_scoped(scope, &work);
            spawned.unwrap_or_else(|error| panic!("cannot start a thread for the sweep: {error}"))
        };
        let threads: Vec<_> = (0..count).map(spawn).collect();
        threads
            .into_iter()
            .map(|thread| thread.join().unwrap_or_else(|panic| resume_unwind(panic)))
            .collect()
    })
}

/// Calls `work` on one new thread, whose steps and panics count as those of the caller's run.
pub fn on_new_thread<T: Send>(work: impl Fn() -> T + Sync) -> T {
    let lent = Mutex::new((Transcript::swap(None), Record::swap(Record::default())));
    // This hands both to the new thread, later back, and then to the caller.
    let exchange = || {
        let mut lent = lock(&lent);
        let (transcript, panics) = std::mem::take(&mut *lent);
        *lent = (Transcript::swap(transcript), Record::swap(panics));
    };
    let mut results = on_threads(1, || {
        exchange();
        let result = catch_unwind(AssertUnwindSafe(&work));
        exchange();
        result
    });
    exchange();
    results
        .swap_remove(0)
        .unwrap_or_else(|panic| resume_unwind(panic))
}
