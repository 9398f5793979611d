//! One run of a seed, and the check that further runs are equal to it.

use std::error::Error;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

use super::panics::{self, Watch};
use super::transcript::{Purpose, Transcript, contrast};

/// A failure can repeat once by chance. So a quick simulation is run again up to this often, and for this long.
const MAX_RERUNS: u32 = 8;
const RERUN_TIME: Duration = Duration::from_millis(500);

const USUAL_CAUSES: &str = "\
The usual causes are:
  the order of a `HashMap` or `HashSet`, or `rand`: call `Simulation::simulate_std`, or use `BTreeMap` or `BTreeSet`
  `tokio::select!` without `biased;`, or another random choice: use `Handle::random`, or on tokio build with `--cfg tokio_unstable`
  `Instant::now` or `SystemTime::now`: call `Simulation::simulate_std`, or use `Handle::uptime` or `Handle::wall_time`
  a thread, or a static or a file that outlives a run";

pub(super) type TestResult = Result<(), Box<dyn Error>>;

/// The outcome of one run.
#[derive(Debug)]
pub struct Attempt {
    pub(super) failure: Option<String>,
    pub(super) transcript: Transcript,
}

impl Attempt {
    /// Runs a test, and catches its panics.
    pub fn run(purpose: Purpose, test: impl FnOnce() -> TestResult) -> Self {
        let (failure, transcript) = Transcript::of(purpose, || match purpose {
            Purpose::First => failure(test),
            Purpose::Rerun | Purpose::Report => panics::hidden(|| failure(test)),
        });
        Self {
            failure,
            transcript,
        }
    }

    /// Returns why the run failed.
    #[must_use]
    pub fn failure(&self) -> Option<&str> {
        self.failure.as_deref()
    }

    /// Returns what the simulator knows about the failure.
    #[must_use]
    pub fn details(&self) -> &str {
        &self.transcript.details
    }

    /// Runs the test again. If that differs from this run, returns where, and the usual causes.
    pub(super) fn divergence(&self, mut test: impl FnMut() -> TestResult) -> Option<String> {
        let began = Instant::now();
        for _ in 0..MAX_RERUNS {
            let again = Self::run(Purpose::Rerun, &mut test);
            if let Some(difference) = self.first_difference(&again) {
                return Some(format!(
                    "This seed does not repeat, so the test is not deterministic. The first \
                     difference:\n{difference}\n{USUAL_CAUSES}"
                ));
            }
            let is_failed_simulation = self.failure.is_some() && !self.transcript.is_empty();
            if !is_failed_simulation || began.elapsed() >= RERUN_TIME {
                break;
            }
        }
        None
    }

    /// The texts of two failures may differ, for example in the order in which they print a set.
    fn first_difference(&self, other: &Self) -> Option<String> {
        let in_steps = self.transcript.first_difference(&other.transcript);
        in_steps.or_else(|| match (self.failure(), other.failure()) {
            (Some(reason), None) => Some(contrast(reason, "passed")),
            (None, Some(reason)) => Some(contrast("passed", reason)),
            _ => None,
        })
    }
}

/// Runs one seed, and returns why it failed. An earlier panic is the likely cause of whatever follows.
fn failure(test: impl FnOnce() -> TestResult) -> Option<String> {
    let watch = Watch::start();
    let reason = match catch_unwind(AssertUnwindSafe(test)) {
        Ok(Ok(())) => None,
        Ok(Err(error)) => Some(error.to_string()),
        Err(payload) => Some(panics::text(&*payload).to_owned()),
    };
    match watch.first() {
        Some(panic)
            if !reason
                .as_ref()
                .is_some_and(|text| text.contains(&panic.text)) =>
        {
            Some(panic.to_string())
        }
        _ => reason,
    }
}
