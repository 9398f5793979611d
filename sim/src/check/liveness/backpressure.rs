//! A receiver with a full queue makes senders wait or fail, and loses nothing.

use std::collections::BTreeMap;

use serf_core::{CommandId, Event, Instant, StreamFailure};

use crate::check::{Check, Observation, Phase, Tally, Verdict, What};
use crate::world::World;

/// Checks direct messages to nodes whose [queue is full](World::set_queue_full).
///
/// - A node delivers no message while its queue is full. Together with
///   [`Messages`](crate::check::Messages), this means that it acknowledges none either.
/// - A message fails with [`StreamFailure::QueueFull`] only if some queue was full while it was in
///   flight.
/// - Once the world has converged, no message is older than the
///   [settling time](crate::check::settling_time).
///
/// Scenarios with a `full_queue` fault enable this check.
#[derive(Debug, Clone, Default)]
pub struct Backpressure {
    /// When each message was sent, by sending node and command.
    in_flight: BTreeMap<(usize, CommandId), Instant>,
    refused: u64,
}

impl Check for Backpressure {
    describe! { "a full queue delays or refuses messages", STARTED | SENT | EVENTS }

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        let world = seen.world;
        let node = seen.node;
        match seen.what {
            What::Started { .. } => self.in_flight.retain(|(sender, _), _| *sender != node),
            What::MessageSent { id, .. } => {
                self.in_flight.insert((node, id), seen.at);
            }
            What::Event(Event::Message { from, .. }) if world.hosts[node].is_queue_full() => {
                bail!("node {node} delivered a message from {from} with a full queue");
            }
            What::MessageEnded { id, result } => {
                if let Some(sent) = self.in_flight.remove(&(node, id))
                    && result == Err(StreamFailure::QueueFull)
                {
                    self.refused += 1;
                    let mut queues = world.hosts.iter().map(|host| host.queue_full_until);
                    if !queues.any(|until| until >= Some(sent)) {
                        bail!("a message of node {node} was refused although no queue was full");
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn verify(&mut self, world: &World) -> Verdict {
        let converged = world.phase() >= Phase::Converged;
        let bound = world.settling_time().filter(|_| converged);
        for (&(node, _), &sent) in &self.in_flight {
            if world.hosts[node].is_up() && bound.is_some_and(|it| sent + it < world.now()) {
                bail!("a message that node {node} sent at {sent:?} has not ended");
            }
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![("messages refused by a full queue", self.refused)]
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn passes(check: &mut Backpressure, world: &World, node: usize, what: What<'_>) -> bool {
        let at = world.now();
        let seen = Observation {
            at,
            node,
            what,
            world,
        };
        check.observe(&seen).is_ok()
    }

    #[test]
    fn a_needless_refusal_a_delivery_without_room_and_an_endless_message_fail() {
        let mut world = World::builder(1).nodes(2).joined().build();
        let to = "node-1";
        let payload = &b"job"[..];
        let id = world.send(0, to, payload).expect("running");
        let sent = What::MessageSent { id, to, payload };
        let result = Err(StreamFailure::QueueFull);
        let check = &mut Backpressure::default();
        assert!(passes(check, &world, 0, sent));
        assert!(!passes(check, &world, 0, What::MessageEnded { id, result }));

        world.set_queue_full(1, true);
        let message = Event::Message {
            from: world.name(0).clone(),
            payload: payload.into(),
        };
        assert!(!passes(check, &world, 1, What::Event(&message)));

        world.set_queue_full(1, false);
        assert!(passes(check, &world, 0, sent));
        assert_eq!(check.verify(&world), Ok(()));
        world.run_for(Duration::from_secs(200)).expect("no fault");
        assert!(check.verify(&world).is_err());
    }
}
