//! The evidence for an expectation, and the one rule that turns it into a verdict.

use serf_core::Instant;

use crate::world::Symptom;

/// The obligations of one expectation, such as one for each event, when a run ends.
#[derive(Debug, Clone, Default)]
pub(crate) struct Account {
    /// The number that were met.
    pub(crate) met: u64,
    /// The first that was violated.
    pub(crate) violation: Option<Violation>,
    /// A description of the first that is still open.
    pub(crate) open: Option<String>,
}

/// An obligation that was not met.
#[derive(Debug, Clone)]
pub(crate) struct Violation {
    pub(crate) at: Instant,
    pub(crate) found: String,
    pub(crate) symptom: Option<Symptom>,
}

/// What a run has shown about an expectation. Only `Met` passes.
#[derive(Debug)]
pub(crate) enum Finding<'a> {
    Met,
    Violated,
    /// The run ended before this obligation was decided.
    Open(&'a str),
    /// There was no obligation.
    Untested,
}

impl Account {
    pub(crate) fn finding(&self) -> Finding<'_> {
        match (&self.violation, &self.open) {
            (Some(_), _) => Finding::Violated,
            (None, Some(open)) => Finding::Open(open),
            (None, None) if self.met == 0 => Finding::Untested,
            (None, None) => Finding::Met,
        }
    }

    /// Returns `true` if [`add_unmet`](Self::add_unmet) would keep the description of such an obligation.
    pub(crate) fn would_keep(&self, due: Instant, now: Instant) -> bool {
        if due > now {
            self.open.is_none()
        } else {
            self.violation.as_ref().is_none_or(|first| due < first.at)
        }
    }

    /// Adds the obligations of another account.
    pub(crate) fn merge(&mut self, other: Self) {
        self.met += other.met;
        self.open = self.open.take().or(other.open);
        let both = self.violation.take().into_iter().chain(other.violation);
        self.violation = both.min_by_key(|violation| violation.at);
    }

    /// Records an obligation that is not met yet: as violated if it was `due` by `now`, or else as open.
    pub(crate) fn add_unmet(
        &mut self,
        due: Instant,
        now: Instant,
        found: String,
        symptom: Option<Symptom>,
    ) {
        if due > now {
            self.open.get_or_insert(found);
        } else if self.would_keep(due, now) {
            self.violation = Some(Violation {
                at: due,
                found,
                symptom,
            });
        }
    }
}
