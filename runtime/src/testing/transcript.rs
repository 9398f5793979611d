//! Records what the nodes of a simulation do, so that two runs of a seed can be compared.
//!
//! A simulation runs on one thread, so each thread has its own transcript.

use std::borrow::Cow;
use std::cell::RefCell;
use std::fmt;
use std::time::Duration;

use serf_core::Name;
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// The number of steps that are kept, which take about 50 MB. Later ones are only hashed.
const MAX_STEPS: usize = 500_000;

thread_local! {
    static CURRENT: RefCell<Option<Transcript>> = const { RefCell::new(None) };
}

/// Why a sweep runs a seed.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
#[non_exhaustive]
pub enum Purpose {
    /// The first run, which prints its log and its panics, and writes its report.
    First,
    /// A run that checks or shrinks the first. It has no output.
    Rerun,
    /// The last run of a failure, which only writes its report.
    Report,
}

/// Something that a node did.
#[derive(Debug, PartialEq, Eq)]
struct Step {
    at: Duration,
    node: Name,
    what: Cow<'static, str>,
    digest: u64,
}

impl fmt::Display for Step {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let seconds = self.at.as_secs_f64();
        write!(f, "at {seconds:.6}s, {} {}", self.node, self.what)
    }
}

#[derive(Debug)]
pub(super) struct Transcript {
    purpose: Purpose,
    steps: Vec<Step>,
    /// The hash of all steps.
    digest: u64,
    /// What the simulator knows about a failure, beyond its reason.
    pub(super) details: String,
}

/// Returns the purpose of the current run, or `None` outside of a sweep.
#[must_use]
pub fn purpose() -> Option<Purpose> {
    CURRENT.with_borrow(|current| Some(current.as_ref()?.purpose))
}

/// Records a step, if a sweep is running. `what` continues a sentence that begins with the node's name, and
/// `data` is everything else that must be equal in two runs.
pub fn record_step(at: Duration, node: &Name, what: impl Into<Cow<'static, str>>, data: &[u8]) {
    CURRENT.with_borrow_mut(|current| {
        let Some(transcript) = current else {
            return;
        };
        let earlier = transcript.digest ^ at.as_nanos() as u64;
        transcript.digest = xxh3_64_with_seed(data, earlier);
        if transcript.steps.len() < MAX_STEPS {
            transcript.steps.push(Step {
                at,
                node: node.clone(),
                what: what.into(),
                digest: transcript.digest,
            });
        }
    });
}

/// Adds details to the error of the current seed. Outside of a sweep, prints them.
pub fn explain(details: String) {
    CURRENT.with_borrow_mut(|current| match current {
        Some(transcript) => transcript.details = details,
        None => eprintln!("{details}"),
    });
}

impl Transcript {
    /// Records the steps of `run`, which must not unwind.
    pub(super) fn of<T>(purpose: Purpose, run: impl FnOnce() -> T) -> (T, Self) {
        let outer = CURRENT.replace(Some(Self {
            purpose,
            steps: Vec::new(),
            digest: 0,
            details: String::new(),
        }));
        let output = run();
        let transcript = CURRENT.replace(outer);
        (output, transcript.expect("nested runs restore it"))
    }

    /// Replaces that of the current thread.
    pub(super) fn swap(new: Option<Self>) -> Option<Self> {
        CURRENT.replace(new)
    }

    pub(super) fn is_empty(&self) -> bool {
        self.steps.is_empty()
    }

    /// Describes the first step in which two runs differ.
    pub(super) fn first_difference(&self, other: &Self) -> Option<String> {
        let pairs = self.steps.iter().zip(&other.steps);
        let common = pairs.take_while(|(ours, theirs)| ours == theirs).count();
        let describe = |transcript: &Self| transcript.steps.get(common).map(Step::to_string);
        match (describe(self), describe(other)) {
            (None, None) if self.digest == other.digest => None,
            (None, None) => Some(format!(
                "  after the last step that was kept: {}",
                self.steps.last()?
            )),
            (Some(ours), Some(theirs)) if ours == theirs => {
                Some(format!("  {ours}, but not alike in both runs"))
            }
            (ours, theirs) => Some(contrast(
                ours.as_deref().unwrap_or("had ended"),
                theirs.as_deref().unwrap_or("had ended"),
            )),
        }
    }
}

/// Shows what two runs did at the same point.
pub(super) fn contrast(first: &str, later: &str) -> String {
    format!("  first run: {first}\n  later run: {later}")
}
