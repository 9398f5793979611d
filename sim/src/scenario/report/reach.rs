//! Measures how user events spread.

use std::time::Duration;

use serf_core::Event;

use crate::check::{Check, Ledger, Observation, Receipt, Tally, What, describe};
use crate::world::World;

/// Times each user event to the last node of the sender's cluster that stayed up. It never fails.
#[derive(Debug, Default)]
pub(in crate::scenario) struct Reach {
    pub(in crate::scenario) ledger: Ledger,
    pub(in crate::scenario) refused: u64,
    pub(in crate::scenario) out_of_order: u64,
    pub(in crate::scenario) duplicates: u64,
}

impl Reach {
    /// Returns the latencies of the events that reached all nodes, and the number of other events.
    pub(in crate::scenario) fn times(&self, world: &World) -> (Vec<Duration>, u64) {
        let events = &self.ledger.events;
        let complete = events
            .iter()
            .filter(|event| event.lacking(world).next().is_none());
        let times: Vec<Duration> = complete.map(|event| event.latency()).collect();
        let incomplete = (events.len() - times.len()) as u64;
        (times, incomplete)
    }
}

impl Check for Reach {
    describe!("user events reach everybody", STARTED | SENT | OTHER_EVENTS);

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        match seen.what {
            What::Started { .. } => self.ledger.restart(seen.node, None),
            What::Sent {
                ltime,
                name,
                payload,
            } => {
                self.ledger.send(seen, ltime, name, payload);
            }
            What::Refused => self.refused += 1,
            What::Event(Event::User(event)) => match self.ledger.deliver(seen, event) {
                Receipt::Late(..) => self.out_of_order += 1,
                Receipt::Duplicate(_) => self.duplicates += 1,
                Receipt::InOrder(_) | Receipt::NeverSent => {}
            },
            _ => {}
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        let mut tally = vec![("events", self.ledger.events.len() as u64)];
        tally.extend((self.refused > 0).then_some(("events refused", self.refused)));
        tally
    }
}
