//! The error type of a failed run.

use std::fmt;

use serf_core::{Instant, LamportTime, QueryKey};

use crate::engine::trace::TraceHash;

/// A violated invariant or expectation.
///
/// Its message includes the seed and the simulated time. The trace hash shows whether a rerun took
/// the same path.
#[derive(Clone, PartialEq, Eq)]
pub struct Failure {
    /// The seed of the world.
    pub seed: u64,
    /// The simulated time.
    pub at: Instant,
    /// The check or condition that failed.
    pub expected: String,
    /// What was found instead.
    pub found: String,
    /// The trace hash at the time of the failure.
    pub trace: TraceHash,
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self {
            seed,
            at,
            expected,
            found,
            trace,
        } = self;
        write!(
            f,
            "seed {seed}, at {at:?}: {expected}: {found} (trace {trace})"
        )
    }
}

/// The same as [`Display`](fmt::Display): a test that returns a failure prints it with `Debug`.
impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for Failure {}

/// What a failure is about, so that a second run can record the messages behind it.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Symptom {
    /// `node` delivered an event late, or never.
    Event {
        sender: usize,
        at: Instant,
        ltime: LamportTime,
        node: usize,
    },
    /// The response of `node` came late, or never.
    Response {
        requester: usize,
        query: QueryKey,
        node: usize,
    },
    /// `observer` marked a running member as failed.
    FalseFailure {
        observer: usize,
        at: Instant,
        member: usize,
    },
}
