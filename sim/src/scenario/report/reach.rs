//! Measures how user events spread.

use std::time::Duration;

use serf_core::Event;

use crate::check::{Check, Observation, Receipt, Sent, Tally, What, describe};
use crate::world::World;

/// Times each user event to the last node of the sender's cluster that stayed up. It never fails.
#[derive(Debug, Default)]
pub(in crate::scenario) struct Reach {
    /// The number of earlier events in the world's ledger, and of those that it measures.
    skipped: usize,
    count: usize,
    pub(in crate::scenario) refused: u64,
    pub(in crate::scenario) out_of_order: u64,
    pub(in crate::scenario) duplicates: u64,
}

impl Reach {
    /// Creates a check that measures only the events that are sent from now on.
    pub(in crate::scenario) fn from_now_on(world: &World) -> Self {
        Self {
            skipped: world.record.ledger.events.len(),
            ..Self::default()
        }
    }

    pub(in crate::scenario) fn events<'a>(&self, world: &'a World) -> &'a [Sent] {
        &world.record.ledger.events[self.skipped..]
    }

    /// Returns the latencies of the events that reached all nodes, and the number of other events.
    pub(in crate::scenario) fn times(&self, world: &World) -> (Vec<Duration>, u64) {
        let events = self.events(world).iter();
        let complete = events.filter(|event| event.lacking(world).next().is_none());
        let times: Vec<Duration> = complete.map(Sent::latency).collect();
        let incomplete = (self.count - times.len()) as u64;
        (times, incomplete)
    }
}

impl Check for Reach {
    describe!("user events reach everybody", STARTED | SENT | OTHER_EVENTS);

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        match (seen.what, seen.world.record.receipt) {
            (What::Sent { .. }, _) => self.count = self.events(seen.world).len(),
            (What::Refused, _) => self.refused += 1,
            (What::Event(Event::User(_)), Receipt::Late(..)) => self.out_of_order += 1,
            (What::Event(Event::User(_)), Receipt::Duplicate(_)) => self.duplicates += 1,
            _ => {}
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        let mut tally = vec![("events", self.count as u64)];
        tally.extend((self.refused > 0).then_some(("events refused", self.refused)));
        tally
    }
}
