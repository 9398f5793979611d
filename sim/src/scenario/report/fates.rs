//! Measures what becomes of queries, writes and direct messages, whatever the faults and expectations.

use std::time::Duration;

use super::{Report, quantile};
use crate::check::{Book, Books, Check, Observation, Stated, Verdict, WorkKind, describe};
use crate::node_set::NodeSet;
use crate::world::World;

/// Work that takes longer counts as lost. By default a run goes on for this long after its work.
const TIMEOUT: Duration = Duration::from_secs(30);

/// The table of a report's counters that holds the latencies, in microseconds. Sweeps keep the highest.
const LATENCIES: &str = "the latencies of work, in microseconds";

/// The names of the counters for one kind of work.
pub(super) struct Names {
    kind: WorkKind,
    pub(super) lost: &'static str,
    pub(super) refused: &'static str,
    pub(super) median: &'static str,
    pub(super) longest: &'static str,
}

pub(super) const QUERIES: Names = Names {
    kind: WorkKind::Response,
    lost: "responses that did not arrive",
    refused: "queries refused",
    median: "most for the median query",
    longest: "most for a query",
};

pub(super) const WRITES: Names = Names {
    kind: WorkKind::Write,
    lost: "writes that did not reach everybody",
    refused: "writes refused",
    median: "most for the median write",
    longest: "most for a write",
};

pub(super) const MESSAGES: Names = Names {
    kind: WorkKind::Message,
    lost: "messages that were not acknowledged",
    refused: "messages refused",
    median: "most for the median message",
    longest: "most for a message",
};

const ALL: [Names; 3] = [QUERIES, WRITES, MESSAGES];

/// Follows that work to the nodes that a [stated deadline](Stated) would bind. It never fails.
#[derive(Debug)]
pub(in crate::scenario) struct Fates(Books<Stated>);

impl Default for Fates {
    fn default() -> Self {
        Self(Books {
            terms: Stated::new(TIMEOUT, NodeSet::default()),
            books: ALL.map(|names| Book::new(names.kind, TIMEOUT, None)).into(),
        })
    }
}

impl Check for Fates {
    describe!(
        "the fate of work",
        SENT | QUERIES | OTHER_EVENTS | OPERATIONS
    );

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        self.0.observe(seen);
        Ok(())
    }

    fn sample(&mut self, world: &World) {
        self.0.sample(world);
    }
}

impl Report {
    /// Adds the losses, refusals and latencies of each kind of work that was offered.
    pub(in crate::scenario) fn add_fates(&mut self, world: &World) {
        let Some(fates) = world.find_check::<Fates>() else {
            return;
        };
        let books = ALL.iter().zip(fates.0.close(world));
        for (names, book) in books.filter(|(_, book)| book.sent + book.refused > 0) {
            let seconds = Vec::from_iter(book.latencies.iter().map(Duration::as_secs_f64));
            for (name, share) in [(names.median, 0.5), (names.longest, 1.0)] {
                if let Some(time) = quantile(&seconds, share) {
                    self.set(LATENCIES, name, (time * 1e6).round() as u64);
                }
            }
            self.set(fates.name(), names.refused, book.refused);
            if book.kind == WorkKind::Response {
                self.set(fates.name(), names.lost, book.missed_at_nodes);
                self.answered_after = seconds;
            } else {
                self.set(fates.name(), names.lost, book.missed);
            }
        }
    }

    /// Returns one of those latencies, in seconds.
    pub(super) fn latency(&self, name: &str) -> Option<f64> {
        Some(*self.checks.get(LATENCIES)?.get(name)? as f64 / 1e6)
    }
}
