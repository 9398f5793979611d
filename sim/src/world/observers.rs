//! The observers of a world: its checks, the first failure, and the event log.

use std::cell::Cell;
use std::collections::VecDeque;
use std::time::Duration;

use serf_core::{Event, Instant};

use super::observation::Subject;
use super::{Checks, What};
use super::{Failure, Symptom};

/// How often checks [sample](crate::check::Check::sample) the whole world.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

/// The number of samples between two [full checks](crate::check::Check::verify).
const SAMPLES_PER_FULL_CHECK: u64 = 5;

/// An event that a node gave to its application.
#[derive(Debug, Clone, PartialEq)]
pub struct Logged {
    /// The simulated time.
    pub at: Instant,
    /// The node's index.
    pub node: usize,
    /// The event.
    pub event: Event,
}

pub(super) struct Observers {
    /// `None` while the checks run, because they borrow the world.
    pub(super) checks: Option<Box<Checks>>,
    /// The first violation. The world cannot continue after it.
    pub(super) failure: Option<Failure>,
    /// What it is about. Checks set it, and have only a shared reference.
    pub(super) symptom: Cell<Option<Symptom>>,
    /// Whether a member list may have changed since the views were last compared.
    pub(super) views_changed: bool,
    /// Whether a node or the network may have changed since the ground truth was last computed.
    pub(super) truth_changed: bool,
    /// Set while the checks observe an event about a member.
    pub(super) subject: Option<Subject>,
    next_sample: Instant,
    samples: u64,
    log: Option<Vec<Logged>>,
    /// Events that were moved out of the log, for [`Observers::pop_event`].
    unread: VecDeque<Logged>,
}

impl Observers {
    pub(super) fn new(checks: Checks) -> Self {
        Self {
            checks: Some(Box::new(checks)),
            failure: None,
            symptom: Cell::new(None),
            views_changed: true,
            truth_changed: false,
            subject: None,
            next_sample: Instant::ZERO + SAMPLE_INTERVAL,
            samples: 0,
            log: None,
            unread: VecDeque::new(),
        }
    }

    /// Returns `false` if the observation can be skipped. The kind is a constant at each call site,
    /// so this compiles to a few comparisons.
    #[inline(always)]
    pub(super) fn want(&self, what: &What<'_>) -> bool {
        self.checks.as_ref().is_some_and(|it| it.want(what)) || self.log.is_some()
    }

    pub(super) fn follow_work(&self) -> bool {
        self.checks.as_deref().is_some_and(Checks::follow_work)
    }

    pub(super) fn next_sample(&self) -> Instant {
        self.next_sample
    }

    /// Counts the sample that is due. Returns `true` if a full check is due as well.
    pub(super) fn count_sample(&mut self) -> bool {
        self.next_sample = self.next_sample + SAMPLE_INTERVAL;
        self.samples += 1;
        self.samples.is_multiple_of(SAMPLES_PER_FULL_CHECK)
    }

    pub(super) fn enable_log(&mut self) {
        self.log.get_or_insert_default();
    }

    /// Appends an event to the log, if that is enabled.
    pub(super) fn log(&mut self, at: Instant, node: usize, event: &Event) {
        if let Some(log) = &mut self.log {
            let event = event.clone();
            log.push(Logged { at, node, event });
        }
    }

    pub(super) fn events(&self) -> &[Logged] {
        self.log.as_deref().unwrap_or_default()
    }

    /// Removes and returns the oldest event.
    pub(super) fn pop_event(&mut self) -> Option<Logged> {
        let logged = self.log.iter_mut().flat_map(|log| log.drain(..));
        self.unread.extend(logged);
        self.unread.pop_front()
    }
}
