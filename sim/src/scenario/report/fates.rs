//! Measures what becomes of work, whatever the faults and expectations.
//!
//! Work that was refused or lost counts as taking until the end of the run, which is longer than it could have
//! taken otherwise. Leaving it out would make a cluster look faster the more it fails.

use std::collections::BTreeSet;
use std::time::Duration;

use super::{ANSWERED, DELIVERED, Report, quantile};
use crate::check::{Book, Books, Check, Observation, Stated, Verdict, WorkKind, describe};
use crate::node_set::NodeSet;
use crate::world::World;
use crate::world::record::WorkId;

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

/// Follows work to the nodes that a [stated deadline](Stated) would bind. It never fails.
#[derive(Debug)]
pub(in crate::scenario) struct Fates(Books<Stated>);

impl Default for Fates {
    fn default() -> Self {
        let kinds = [QUERIES.kind, WRITES.kind, MESSAGES.kind, WorkKind::Event];
        Self(Books {
            terms: Stated::new(TIMEOUT, NodeSet::default()),
            books: kinds.map(|kind| Book::new(kind, TIMEOUT, None)).into(),
        })
    }
}

impl Check for Fates {
    describe!("the fate of work", WORK);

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
        for book in fates.0.close(world) {
            match ALL.iter().find(|names| names.kind == book.kind) {
                _ if book.sent == 0 && book.refused.is_empty() => {}
                Some(names) => self.add_fate(world, fates.name(), names, &book),
                None => self.add_fate_of_events(world, &book),
            }
        }
    }

    fn add_fate(&mut self, world: &World, table: &str, names: &Names, book: &Book) {
        let arrived = Vec::from_iter(book.latencies.iter().map(Duration::as_secs_f64));
        let unfinished = waits(world, book.missed.iter().chain(&book.refused));
        let all = [&arrived[..], &unfinished].concat();
        for (name, share) in [(names.median, 0.5), (names.longest, 1.0)] {
            self.set_latency(name, quantile(&all, share));
        }
        self.set(table, names.refused, book.refused.len() as u64);
        if book.kind == WorkKind::Response {
            self.set(table, names.lost, book.missed_at_nodes);
            self.answered_after = arrived;
            self.add_unfinished(ANSWERED, &unfinished);
        } else {
            self.set(table, names.lost, book.missed.len() as u64);
        }
    }

    fn add_fate_of_events(&mut self, world: &World, book: &Book) {
        // An event that arrived after the timeout has its time among the samples.
        let events = world.record.ledger.events.iter();
        let lacking = events.filter(|event| event.lacking(world).next().is_some());
        let missed = BTreeSet::from_iter(&book.missed);
        let lost = lacking
            .flat_map(|event| &event.items)
            .filter(|id| missed.contains(id));
        self.add_unfinished(DELIVERED, &waits(world, lost.chain(&book.refused)));
    }

    pub(super) fn set_latency(&mut self, name: &str, seconds: Option<f64>) {
        if let Some(seconds) = seconds {
            self.set(LATENCIES, name, (seconds * 1e6).round() as u64);
        }
    }

    /// Returns one of those latencies, in seconds.
    pub(super) fn latency(&self, name: &str) -> Option<f64> {
        Some(*self.checks.get(LATENCIES)?.get(name)? as f64 / 1e6)
    }
}

/// Returns the seconds from when each item was offered until now.
fn waits<'a>(world: &World, items: impl Iterator<Item = &'a WorkId>) -> Vec<f64> {
    let wait = |&id: &WorkId| world.now().since(world.record[id].at).as_secs_f64();
    items.map(wait).collect()
}
