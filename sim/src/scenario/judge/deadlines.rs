//! The deadlines that a scenario states for events, queries and writes: an obligation for each at each node.

use std::time::Duration;

use super::evidence::Evidence;
use crate::check::{
    Book, Books, Check, Freshness, Observation, Stated, Verdict, WorkKind, describe,
};
use crate::scenario::format::model::Model;
use crate::scenario::format::tables::expect::Standard;
use crate::scenario::report::Report;
use crate::world::record::Content;
use crate::world::{Duty, World};

/// How a report names one kind of work and its counters.
pub(super) struct Names {
    pub(super) key: &'static str,
    subjects: &'static str,
    /// The pieces that were met.
    pub(super) judged: &'static str,
    /// Those that were met only because a node was excused.
    pub(super) excused: &'static str,
    /// Those that bound no peer, as the pieces of an isolated sender.
    pub(super) exempt: &'static str,
    /// Those that were given to a paused node.
    pub(super) dropped: &'static str,
}

pub(super) const EVENTS: Names = Names {
    key: "delivered_to_all_within",
    subjects: "user events that must reach all nodes",
    judged: "events held to the deadline",
    excused: "events that were late at an excused node",
    exempt: "events that no peer was owed",
    dropped: "events that a paused node never sent",
};

pub(super) const QUERIES: Names = Names {
    key: "answered_by_all_within",
    subjects: "queries that all nodes must answer",
    judged: "queries judged",
    excused: "queries that were late at an excused node",
    exempt: "queries that no peer was owed",
    dropped: "queries that a paused node never sent",
};

pub(super) const WRITES: Names = Names {
    key: "state_visible_within",
    subjects: "key-value writes",
    judged: Freshness::JUDGED,
    excused: "writes that were late at an excused node",
    exempt: "writes that no peer was owed",
    dropped: "writes that a paused node never sent",
};

/// Keeps the obligations of a run. The run goes on after a violation, so that its report is complete.
#[derive(Debug)]
pub(super) struct Deadlines(Books<Stated>);

impl Check for Deadlines {
    describe!("stated deadlines are met", WORK);

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        self.0.observe(seen);
        Ok(())
    }

    fn sample(&mut self, world: &World) {
        self.0.sample(world);
    }
}

impl Model {
    /// Returns the check, if the expectations need it. In a lenient scenario, the standard checks hold events and
    /// queries to their deadlines.
    pub(super) fn deadlines(&self) -> Option<Deadlines> {
        let expect = &self.expect;
        let bounds = [
            (
                WorkKind::Event,
                expect.delivered_to_all_within.filter(|_| !expect.lenient),
            ),
            (
                WorkKind::Response,
                expect.answered_by_all_within.filter(|_| !expect.lenient),
            ),
            (WorkKind::Write, expect.state_visible_within),
        ];
        let bounds = bounds
            .into_iter()
            .filter_map(|(kind, bound)| Some((kind, bound?.0)));
        let longest = bounds.clone().map(|(_, bound)| bound).max()?;
        let books = bounds.map(|(kind, bound)| Book::new(kind, bound, Some(Duty::StatedDeadline)));
        Some(Deadlines(Books {
            terms: Stated::new(longest, self.excepted()).with_outages_ending_queries(),
            books: books.collect(),
        }))
    }

    /// Returns the evidence for each of these deadlines, and adds their counters to the report.
    pub(super) fn deadline_evidence(&self, world: &World, report: &mut Report) -> Vec<Evidence> {
        let expect = &self.expect;
        let books = world
            .find_check::<Deadlines>()
            .map(|check| check.0.close(world));
        let mut books = books.unwrap_or_default();
        let mut all = Vec::new();
        for (kind, names, check, bound) in [
            (
                WorkKind::Event,
                EVENTS,
                Standard::Delivery.name(),
                expect.delivered_to_all_within,
            ),
            (
                WorkKind::Response,
                QUERIES,
                Standard::Queries.name(),
                expect.answered_by_all_within,
            ),
            (
                WorkKind::Write,
                WRITES,
                Freshness::NAME,
                expect.state_visible_within,
            ),
        ] {
            if bound.is_none() {
                continue;
            }
            let mut evidence = Evidence::new(names.key, check.to_owned(), names.subjects);
            match books.iter_mut().find(|book| book.kind == kind) {
                Some(book) => {
                    report.add_book(check, &names, book);
                    self.add_remedies(world, book);
                    evidence.account = book.account.clone();
                }
                None => evidence.account.met = report.tally(names.judged).unwrap_or(0),
            }
            all.push(evidence);
        }
        all
    }

    /// Counts a refusal as a violation, and says with each violation how a scenario accepts it.
    fn add_remedies(&self, world: &World, book: &mut Book) {
        if let Some(violation) = &mut book.account.violation {
            violation.found += EXCEPT;
        }
        if let Some(first) = book.refused.first().map(|&id| &world.record[id])
            && let Content::Refused(_, why) = &first.content
            && !self.expect.allow_refusals
        {
            let found = format!(
                "node {} refused it: {why}; {} were refused in the whole run. `expect.allow_refusals = true` accepts that",
                first.sender,
                book.refused.len()
            );
            book.account.add_unmet(first.at, first.at, found, None);
        }
    }
}

/// Ends the description of a violation that `expect.except` would accept.
pub(super) const EXCEPT: &str = ". `expect.except` names the nodes that need not keep this";

impl Report {
    fn add_book(&mut self, check: &str, names: &Names, book: &Book) {
        self.set(check, names.judged, book.account.met);
        self.set(check, names.excused, book.excused);
        self.set(check, names.exempt, book.exempt);
        self.set(check, names.dropped, book.dropped);
        if book.kind == WorkKind::Response {
            self.answered_after = book.latencies.iter().map(Duration::as_secs_f64).collect();
        }
    }
}
