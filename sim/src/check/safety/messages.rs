//! Compares the direct messages that arrive with those that were sent.

use serf_core::sorted::SortedMap;
use serf_core::{CommandId, Event};

use crate::check::{Check, Observation, Tally, Verdict, What};

/// Checks that a direct message is delivered before it is acknowledged, only to its receiver, and no
/// more often than it was sent. A restarted receiver may get a message again.
///
/// Scenarios with `message` work enable this check.
#[derive(Debug, Clone, Default)]
pub struct Messages {
    by_content: SortedMap<Content, Counts>,
    /// By sending node, its start count and command.
    in_flight: SortedMap<((usize, u64), CommandId), Content>,
}

/// The sender's name, the receiver's name and the payload.
type Content = (String, String, Vec<u8>);

#[derive(Debug, Clone, Default)]
struct Counts {
    sent: u64,
    acknowledged: u64,
    /// By receiving node and its start count.
    delivered: SortedMap<(usize, u64), u64>,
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
                self.in_flight.insert((process, id), content);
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
                if let Some(content) = self.in_flight.remove(&(process, id))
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
    use crate::World;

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
}
