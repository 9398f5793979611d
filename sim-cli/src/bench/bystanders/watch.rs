//! Measures what the healthy nodes of `bench bystanders` see of each other.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use serf_core::{Event, Instant, MemberEvent, MemberEventKind};
use serf_sim::check::{Check, Observation, Operation, Wants, What};

use super::cases::{MEASURED, Roles};

/// A query counts at the nodes that receive it within this time.
const PROMPT: Duration = Duration::from_secs(1);

/// An event, a query or a crash, and the bystanders that know of it.
#[derive(Debug)]
struct News {
    at: Instant,
    known_to: BTreeSet<usize>,
    last: Instant,
}

impl News {
    fn new(at: Instant) -> Self {
        Self {
            at,
            known_to: BTreeSet::new(),
            last: at,
        }
    }

    fn reach(&mut self, seen: &Observation<'_>) {
        if self.known_to.insert(seen.node) {
            self.last = seen.at;
        }
    }
}

/// A check that never fails. Times are in seconds, and infinite if something never happened.
#[derive(Debug)]
pub(super) struct Watch {
    bystanders: BTreeSet<usize>,
    sick: BTreeSet<usize>,
    /// By name, which is unique in these scenarios.
    events: BTreeMap<String, News>,
    refused_events: usize,
    queries: BTreeMap<String, News>,
    crashes: BTreeMap<usize, Option<News>>,
    /// The times that a bystander has marked another as failed.
    pub(super) false_failures: u64,
    /// The times that a sick member has returned at a bystander.
    returns: u64,
}

impl Watch {
    pub(super) fn new(roles: &Roles) -> Self {
        Self {
            bystanders: roles.bystanders.iter().copied().collect(),
            sick: roles.sick.iter().copied().collect(),
            events: BTreeMap::new(),
            refused_events: 0,
            queries: BTreeMap::new(),
            crashes: roles.killed.iter().map(|&node| (node, None)).collect(),
            false_failures: 0,
            returns: 0,
        }
    }

    /// Returns the time until all bystanders had each event, in ascending order.
    pub(super) fn latencies(&self) -> Vec<f64> {
        let refused = std::iter::repeat_n(None, self.refused_events);
        self.times(self.events.values().map(Some).chain(refused))
    }

    /// Returns the time until all bystanders had noticed each crash, in ascending order.
    pub(super) fn detections(&self) -> Vec<f64> {
        self.times(self.crashes.values().map(Option::as_ref))
    }

    fn times<'a>(&self, all: impl Iterator<Item = Option<&'a News>>) -> Vec<f64> {
        let time = |news: Option<&News>| {
            let known = news.filter(|news| news.known_to.len() == self.bystanders.len());
            known.map_or(f64::INFINITY, |news| news.last.since(news.at).as_secs_f64())
        };
        let mut times = Vec::from_iter(all.map(time));
        times.sort_by(f64::total_cmp);
        times
    }

    /// Returns the share of bystanders that have received a query promptly.
    pub(super) fn asked(&self) -> f64 {
        let asked: usize = self.queries.values().map(|it| it.known_to.len()).sum();
        asked as f64 / (self.queries.len() * self.bystanders.len()).max(1) as f64
    }

    /// Returns how often a sick member has returned at a bystander, per minute.
    pub(super) fn flaps(&self) -> f64 {
        let minutes = (MEASURED.end - MEASURED.start) as f64 / 60.0;
        self.returns as f64 / (self.bystanders.len() * self.sick.len()) as f64 / minutes
    }

    fn on_member(&mut self, seen: &Observation<'_>, change: &MemberEvent) {
        let Some(member) = seen.world.index_of(change.member.name()) else {
            return;
        };
        match (change.kind, self.crashes.get_mut(&member)) {
            (MemberEventKind::Failed, Some(Some(crash))) => crash.reach(seen),
            (MemberEventKind::Failed, _) if !self.sick.contains(&member) => {
                self.false_failures += 1;
            }
            (MemberEventKind::Join, _) if self.sick.contains(&member) && is_measured(seen) => {
                self.returns += 1;
            }
            _ => {}
        }
    }
}

fn is_measured(seen: &Observation<'_>) -> bool {
    MEASURED.contains(&seen.at.since(Instant::ZERO).as_secs())
}

impl Check for Watch {
    fn name(&self) -> &'static str {
        "the bystanders are measured"
    }

    fn wants(&self) -> Wants {
        Wants::EVENTS | Wants::SENT | Wants::QUERIES | Wants::OPERATIONS
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        match seen.what {
            What::Done(Operation::Crash) => {
                if let Some(crash) = self.crashes.get_mut(&seen.node) {
                    *crash = Some(News::new(seen.at));
                }
            }
            _ if !self.bystanders.contains(&seen.node) => {}
            What::Sent { name, .. } if is_measured(seen) => {
                self.events.insert(name.to_owned(), News::new(seen.at));
            }
            What::Refused if is_measured(seen) => self.refused_events += 1,
            What::Asked { name, .. } if is_measured(seen) => {
                self.queries.insert(name.to_owned(), News::new(seen.at));
            }
            What::Event(Event::User(event)) => {
                if let Some(news) = self.events.get_mut(&*event.name) {
                    news.reach(seen);
                }
            }
            What::Event(Event::Query(query)) => {
                let news = self.queries.get_mut(&*query.name);
                if let Some(news) = news.filter(|news| seen.at <= news.at + PROMPT) {
                    news.reach(seen);
                }
            }
            What::Event(Event::Member(change)) => self.on_member(seen, change),
            _ => {}
        }
        Ok(())
    }
}
