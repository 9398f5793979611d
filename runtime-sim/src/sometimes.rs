//! What must happen in some seed of a sweep, and in which seeds it did.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};

use crate::log::timeline::is_crashing;

pub(crate) type Events = BTreeSet<String>;

thread_local! {
    /// Those of the current run, if a sweep records them.
    static EVENTS: RefCell<Option<Events>> = const { RefCell::new(None) };
}

/// Notes that something has happened in this run, for [`Sweep::sometimes`](crate::Sweep::sometimes).
///
/// A check or a service can call it. Outside of a [`Sweep`](crate::Sweep) it has no effect.
pub fn happened(event: &str) {
    EVENTS.with_borrow_mut(|events| {
        if let Some(events) = events
            && !is_crashing()
            && !events.contains(event)
        {
            events.insert(event.to_owned());
        }
    });
}

/// Returns the result of `run`, and what has happened in it.
pub(crate) fn record<T>(run: impl FnOnce() -> T) -> (T, Events) {
    let outer = EVENTS.replace(Some(Events::new()));
    let output = run();
    (output, EVENTS.replace(outer).unwrap_or_default())
}

/// The seeds that have passed, and those in which each event has happened. A seed may be added twice.
#[derive(Debug, Default)]
pub(crate) struct Tally {
    pub(crate) seeds: BTreeSet<u64>,
    by_event: BTreeMap<String, BTreeSet<u64>>,
}

impl Tally {
    pub(crate) fn add(&mut self, seed: u64, events: Events) {
        self.seeds.insert(seed);
        for event in events {
            self.by_event.entry(event).or_default().insert(seed);
        }
    }

    /// Prints how often each wanted event has happened. Fails with those that never have.
    pub(crate) fn judge(&self, wanted: &[String]) -> Result<(), String> {
        let total = self.seeds.len();
        let mut missing = Vec::new();
        for event in wanted {
            match self.by_event.get(event) {
                Some(seeds) => println!("'{event}' happened in {} of {total} seeds", seeds.len()),
                None => missing.push(format!("'{event}'")),
            }
        }
        if missing.is_empty() {
            return Ok(());
        }
        let others = self.by_event.keys().filter(|it| !wanted.contains(it));
        let others = Vec::from_iter(others.map(|event| format!("'{event}'")));
        let hint = match others.is_empty() {
            true => String::new(),
            false => format!(". These happened instead: {}", others.join(", ")),
        };
        Err(format!(
            "{} happened in none of the {total} seeds that ran, so the sweep has not tested it: run \
             more seeds, or aim the faults at it{hint}",
            missing.join(" and ")
        ))
    }
}
