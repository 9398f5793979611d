//! A node's counters agree with what the simulator saw it do.

use serf_core::{Counters, Event};

use super::{Check, Observation, Tally, Wants, What};
use crate::hosts::Usage;
use crate::world::World;

/// Checks each node's [`Counters`] against its traffic and its events since it started.
///
/// It also checks that no node counts invalid input, unless the network has damaged a packet.
#[derive(Debug, Clone, Default)]
pub struct Metrics {
    /// By node. Only the counters that are compared are filled in.
    expected: Vec<(Usage, Counters)>,
    comparisons: u64,
}

/// Counters that only damaged input can raise.
fn invalid_input(counters: &Counters) -> [(&'static str, u64); 6] {
    [
        ("dropped_corrupt", counters.dropped_corrupt),
        ("dropped_malformed", counters.dropped_malformed),
        ("dropped_truncated", counters.dropped_truncated),
        ("dropped_compressed", counters.dropped_compressed),
        ("dropped_invalid_member", counters.dropped_invalid_member),
        ("skipped_unknown", counters.skipped_unknown),
    ]
}

impl Check for Metrics {
    fn name(&self) -> &'static str {
        "counters match what happened"
    }

    fn wants(&self) -> Wants {
        Wants::STARTED | Wants::EVENTS
    }

    fn is_local(&self) -> bool {
        true
    }

    fn observe(&mut self, seen: &Observation<'_>) -> Result<(), String> {
        self.expected
            .resize_with(seen.world.len(), Default::default);
        let (at_start, count) = &mut self.expected[seen.node];
        match seen.what {
            What::Started { .. } => {
                (*at_start, *count) = (seen.world.usage(seen.node), Counters::default());
            }
            What::Event(Event::User(_)) => count.user_events += 1,
            What::Event(Event::EventsMissed { .. }) => count.events_missed += 1,
            What::Event(Event::Message { .. }) => count.messages += 1,
            What::Event(Event::Suspected { .. }) => count.suspicions += 1,
            What::Event(Event::NameConflict { .. }) => count.name_conflicts += 1,
            What::Event(Event::DatagramsLost { .. }) => count.probes_saved_by_stream += 1,
            _ => {}
        }
        Ok(())
    }

    fn look(&mut self, world: &World) -> Result<(), String> {
        let faults = world.faults();
        // Ciphertext looks like damage to a node that has no key.
        let intact = faults.flipped_datagrams + faults.truncated_datagrams == 0
            && world.hosts.iter().all(|host| host.keyring.is_none());
        for (index, (before, seen)) in self.expected.iter().enumerate() {
            let Some(node) = world.node(index) else {
                continue;
            };
            let (counters, usage) = (node.counters(), world.usage(index));
            macro_rules! compare {
                (traffic: $($traffic:ident),*; events: $($event:ident),*) => {[
                    $((stringify!($traffic), counters.$traffic, usage.$traffic - before.$traffic),)*
                    $((stringify!($event), counters.$event, seen.$event),)*
                ]};
            }
            let compared = compare!(
                traffic: datagrams_sent, datagram_bytes_sent, datagrams_received,
                    datagram_bytes_received, stream_bytes_sent;
                events: user_events, events_missed, messages, suspicions, name_conflicts,
                    probes_saved_by_stream
            );
            let invalid = invalid_input(counters).map(|(name, count)| (name, count, 0));
            let invalid = invalid.into_iter().filter(|_| intact);
            for (name, counted, expected) in compared.into_iter().chain(invalid) {
                self.comparisons += 1;
                if counted != expected {
                    return Err(format!(
                        "node {index} reports {name} = {counted}, expected {expected}"
                    ));
                }
            }
        }
        Ok(())
    }

    fn tally(&self) -> Tally {
        vec![("counters compared", self.comparisons)]
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_datagram_that_the_node_did_not_count_fails() {
        let builder = World::builder(1).nodes(3).joined();
        let mut world = builder.check(Metrics::default()).build();
        assert_eq!(world.run_for(Duration::from_secs(10)), Ok(()));
        world.hosts[1].usage.datagrams_sent += 1;
        let failure = world.run_for(Duration::from_secs(10)).unwrap_err();
        assert!(failure.found.starts_with("node 1 reports datagrams_sent"));
    }
}
