//! Compares the direct messages that arrive with those that were sent.

use std::collections::BTreeMap;
use std::time::Duration;

use serf_core::{CommandId, Event, Instant, MemberEventKind};

use crate::check::{Check, Observation, Tally, Verdict, What};
use crate::world::World;

/// How long a message may stay in flight after its sender has reported that the receiver is gone.
const GRACE: Duration = Duration::from_secs(1);

/// Checks that a direct message is delivered before it is acknowledged, only to its receiver, and no
/// more often than it was sent. A restarted receiver may get a message again.
///
/// A sender that reports a member as failed or left does not keep waiting for its acknowledgements.
///
/// Scenarios with `message` work enable this check.
#[derive(Debug, Clone, Default)]
pub struct Messages {
    by_content: BTreeMap<Content, Counts>,
    /// By sending node and its start count, and by command.
    in_flight: BTreeMap<(usize, u64), BTreeMap<CommandId, Flight>>,
}

#[derive(Debug, Clone)]
struct Flight {
    content: Content,
    /// When its sender has reported that the receiver is gone.
    hopeless_since: Option<Instant>,
}

/// The sender's name, the receiver's name and the payload.
type Content = (String, String, Vec<u8>);

#[derive(Debug, Clone, Default)]
struct Counts {
    sent: u64,
    acknowledged: u64,
    /// By receiving node and its start count.
    delivered: BTreeMap<(usize, u64), u64>,
}

impl Check for Messages {
    describe!("acknowledged messages are delivered once", SENT | EVENTS);

    fn observe(&mut self, seen: &Observation<'_>) -> Verdict {
        let world = seen.world;
        let node = seen.node;
        let own_name = || world.name(node).to_string();
        let process = (node, world.hosts[node].starts);
        match seen.what {
            What::MessageSent { id, to, payload } => {
                let content = (own_name(), to.to_owned(), payload.to_vec());
                self.by_content.entry(content.clone()).or_default().sent += 1;
                let flight = Flight {
                    content,
                    hopeless_since: None,
                };
                self.in_flight
                    .entry(process)
                    .or_default()
                    .insert(id, flight);
            }
            What::Event(Event::Member(change))
                if matches!(
                    change.kind,
                    MemberEventKind::Failed | MemberEventKind::Leave
                ) =>
            {
                let flights = self.in_flight.entry(process).or_default().values_mut();
                for flight in flights.filter(|it| it.content.1 == change.member.name().as_str()) {
                    flight.hopeless_since.get_or_insert(seen.at);
                }
            }
            What::Event(Event::Message { from, payload }) => {
                let content = (from.to_string(), own_name(), payload.to_vec());
                let counts = self.by_content.entry(content).or_default();
                let delivered = counts.delivered.entry(process).or_default();
                *delivered += 1;
                if *delivered > counts.sent {
                    bail!("received a message more often than {from} sent it");
                }
            }
            What::MessageEnded { id, result } => {
                if let Some(flights) = self.in_flight.get_mut(&process)
                    && let Some(Flight { content, .. }) = flights.remove(&id)
                    && let Some(counts) = self.by_content.get_mut(&content)
                {
                    counts.acknowledged += u64::from(result.is_ok());
                    if counts.acknowledged > counts.delivered.values().sum::<u64>() {
                        bail!("{} acknowledged a message it lacks", content.1);
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    fn verify(&mut self, world: &World) -> Verdict {
        for (&(node, starts), flights) in &self.in_flight {
            let host = &world.hosts[node];
            let is_overdue = |since| world.now().since(since) > GRACE;
            if host.is_up()
                && host.starts == starts
                && let Some(flight) = flights
                    .values()
                    .find(|it| it.hopeless_since.is_some_and(is_overdue))
            {
                let receiver = &flight.content.1;
                bail!("node {node} still waits for {receiver}, which it has reported as gone");
            }
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        let sum = |count: fn(&Counts) -> u64| self.by_content.values().map(count).sum();
        vec![
            ("sent", sum(|it| it.sent)),
            ("acknowledged", sum(|it| it.acknowledged)),
        ]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_early_ack_and_a_second_delivery_fail() {
        let mut world = World::builder(1).nodes(2).joined().build();
        let to = "node-1";
        let payload = &b"job"[..];
        let id = world.send(0, to, payload).expect("running");
        let message = Event::Message {
            from: world.name(0).clone(),
            payload: payload.into(),
        };
        let mut check = Messages::default();
        let mut passes = |node, what| {
            check
                .observe(&Observation {
                    at: world.now(),
                    node,
                    what,
                    world: &world,
                })
                .is_ok()
        };
        assert!(passes(0, What::MessageSent { id, to, payload }));
        assert!(!passes(0, What::MessageEnded { id, result: Ok(()) }));
        assert!(passes(1, What::Event(&message)));
        assert!(!passes(1, What::Event(&message)));
    }

    #[test]
    fn a_message_that_stays_in_flight_to_a_failed_member_fails() {
        for is_sabotaged in [false, true] {
            let builder = World::builder(1).nodes(3).joined();
            let mut world = builder.check(Messages::default()).build();
            let (to, payload) = ("node-1", &b"job"[..]);
            // The sabotage reports this message as sent again after it has ended, so the check waits in vain for its outcome.
            let id = world.send(0, to, payload).expect("running");
            world.run_for(Duration::from_secs(1)).unwrap();
            if is_sabotaged {
                world.observe(0, What::MessageSent { id, to, payload });
            }
            world.power_off(1);
            world.send(0, to, payload).expect("running");
            match world.run_for(Duration::from_secs(60)) {
                Ok(()) => assert!(!is_sabotaged),
                Err(failure) => assert!(is_sabotaged && failure.found.contains("still waits")),
            }
        }
    }
}
